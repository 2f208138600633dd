import type { CoveragePoint } from '../coverage.ts';
import { EXPIRY_COVERAGE_POINTS } from '../expiry-coverage.ts';
import { ORIGIN_SCENARIO_NAMES, runOriginScenario } from '../faults/origins.ts';
import { kvSystem } from '../kv-system.ts';
import { QUEUE_COVERAGE_POINTS } from '../queue-coverage.ts';
import { type CatalogEntry, SCENARIO_CYCLE } from '../run-scenario.ts';
import { generateSeedPlan } from '../seed-cycle.ts';
import * as focused from './focused.ts';
import { CheckedKvStateMachine } from './models/checked-state-machine.ts';
import { checkDueBacklog, checkOlderBacklog } from './models/due-backlog.ts';
import { checkLargePurge } from './models/large-purges.ts';
import { checkEveryStep, checkGroupModel, checkQueueModel } from './models/queue-model-run.ts';
import { checkAdmission, checkStoredBytes } from './models/quota/checks.ts';
import { checkStalledClients, STALL_SCENARIOS } from './models/stalled-clients.ts';
import { checkSteppedPurge } from './models/stepped-purges.ts';
import { checkBundleModel } from './models/watch/bundles.ts';
import { checkWatchModel } from './models/watch/check.ts';
import { checkReloads } from './reload/check.ts';
import { checkRestoredOffers, runRestored } from './restored.ts';
import type { Scenario } from './scenario.ts';
import { BACKLOG_SCENARIOS } from './scripted/backlog.ts';
import { BLOCKED_CALL_SCENARIOS } from './scripted/blocked-calls.ts';
import { CALL_ORDER_SCENARIOS } from './scripted/call-order.ts';
import { CLIENT_SCENARIOS } from './scripted/client.ts';
import { DATABASE_SCENARIOS } from './scripted/database.ts';
import { DIVERGENCE_SCENARIOS } from './scripted/divergence.ts';
import { FAILOVER_SCENARIOS } from './scripted/failover.ts';
import { FULL_QUEUE_SCENARIOS } from './scripted/full-queues.ts';
import { runWorkersAtQuota } from './scripted/full-workers.ts';
import { LINK_SCENARIOS } from './scripted/link.ts';
import { MEMBERSHIP_SCENARIOS } from './scripted/membership.ts';
import { OPERATOR_SCENARIOS } from './scripted/operator.ts';
import { PARKED_WAIT_SCENARIOS } from './scripted/parked-waits.ts';
import { PIPELINING_SCENARIOS } from './scripted/pipelining.ts';
import { POINTS_BY_TITLE } from './scripted/points.ts';
import { QUEUE_SCENARIOS } from './scripted/queue.ts';
import { QUEUE_CALL_ORDER_SCENARIOS } from './scripted/queue-call-order.ts';
import { QUEUE_LIMIT_SCENARIOS } from './scripted/queue-limits.ts';
import { QUEUE_RESULT_SCENARIOS } from './scripted/queue-results.ts';
import { QUORUM_READ_SCENARIOS } from './scripted/quorum-read.ts';
import { RAFT_SCENARIOS } from './scripted/raft.ts';
import { RECOVERY_SCENARIOS } from './scripted/recovery.ts';
import { REQUEST_SCENARIOS } from './scripted/request.ts';
import { SERVING_SCENARIOS } from './scripted/serving.ts';
import { SLOW_LEADER_SCENARIOS } from './scripted/slow-leader.ts';
import { SPACE_SCENARIOS } from './scripted/space.ts';
import { TIME_SCENARIOS } from './scripted/time.ts';
import { runSituation, SITUATIONS } from './situations.ts';
import { runCases } from './timeliness/cluster.ts';
import { GROUP_CASES } from './timeliness/groups.ts';
import { EXPIRY_CASES, WATCH_CASES } from './timeliness/keys.ts';
import { HANDOVER_CASES } from './timeliness/locks.ts';
import { runNoticeAtQuota } from './timeliness/notice-space.ts';
import { RESULT_CASES, TAKE_CASES } from './timeliness/queues.ts';

type Entry = Omit<CatalogEntry, 'name' | 'suite'>;

function define(
  title: string,
  run: Entry['run'],
  rounds: number = 1,
  reaches: readonly CoveragePoint[] = [],
): Entry {
  return { title, run, rounds, reaches };
}

function listScripted(scenarios: Readonly<Record<string, Scenario>>): readonly Entry[] {
  return Object.entries(scenarios).map(([title, run]) =>
    define(title, run, 1, POINTS_BY_TITLE[title]),
  );
}

const QUEUE_POINTS = Object.keys(QUEUE_COVERAGE_POINTS) as readonly CoveragePoint[];
const EXPIRY_POINTS = Object.keys(EXPIRY_COVERAGE_POINTS) as readonly CoveragePoint[];

/** These scenarios differ little between seeds. */
export const SCRIPTED_SUITES: Readonly<Record<string, readonly Entry[]>> = {
  scenarios: listScripted(RAFT_SCENARIOS),
  recovery: listScripted(RECOVERY_SCENARIOS),
  links: listScripted(LINK_SCENARIOS),
  'fast-failover': listScripted(FAILOVER_SCENARIOS),
  membership: listScripted(MEMBERSHIP_SCENARIOS),
  operator: listScripted(OPERATOR_SCENARIOS),
  requests: listScripted(REQUEST_SCENARIOS),
  'quorum-reads': listScripted(QUORUM_READ_SCENARIOS),
  client: listScripted(CLIENT_SCENARIOS),
  pipelining: listScripted(PIPELINING_SCENARIOS),
  database: listScripted({ ...DATABASE_SCENARIOS, ...QUEUE_SCENARIOS }),
  space: listScripted(SPACE_SCENARIOS),
  'full-workers': [define('lack of space costs a job no attempt', runWorkersAtQuota)],
  'stalled-clients': STALL_SCENARIOS.map((stall) =>
    define(`${stall.clients} clients do not read results of ${stall.bytes} bytes`, async () => {
      const violation = await checkStalledClients(stall);
      if (violation) throw violation;
    }),
  ),
};

const RANDOM_SUITES: Readonly<Record<string, Entry | readonly Entry[]>> = {
  situations: SITUATIONS.map((it) =>
    define(it.title, (seed) => runSituation(it, seed), it.rounds, it.reaches),
  ),
  origins: ORIGIN_SCENARIO_NAMES.map((name) =>
    define(name, (seed) => runOriginScenario(name, generateSeedPlan(seed), kvSystem)),
  ),
  calls: define('calls with slow and lost replies', focused.runCalls, 1, [
    'slowReply',
    'replyLost',
  ]),
  channels: define('channels on nodes that are killed in turn', focused.runChannels, 2, [
    'channelLoss',
    'channelMoved',
    'channelQueueFull',
    'channelCalm',
  ]),
  locks: define('locks on a healthy node', focused.runLockHolders, 1, [
    'overtaken',
    'holdEnded',
    'mirrorUpdated',
  ]),
  turns: define('locks under random faults', focused.runRecipes),
  workers: define('workers on a healthy node', focused.runWorkers, 1, [
    'takeWoken',
    'jobRedelivered',
    'jobLost',
    'deadLetterRetried',
    'publishesBatched',
    'keyedJobsDrained',
    'groupsDrained',
    'singleAttemptLackedSpace',
    'poisonJobRan',
  ]),
  queues: define('workers under random faults', focused.runQueues),
  drills: define('deployments and crashes of workers', focused.runDrills, 1, [
    'workersDeployed',
    'crashedDuringRetries',
  ]),
  'queue-requests': [
    define('raw queue requests next to workers', focused.runQueueRequests),
    define('every outcome of the queue operations', focused.runQueueCoverage, 1, QUEUE_POINTS),
  ],
  expiry: define('clock jumps of hours and days', focused.runLongExpiry, 1, EXPIRY_POINTS),
  deployments: define('deployments of a machine', focused.runDeployments, 2, ['machineCalled']),
  failover: define('partitions at the moment of a commit', focused.runFailover, 2),
  planned: define('planned operations under load', focused.runPlannedOperations, 2),
  service: define('latency and availability', focused.runLatencyBounds, 3),
  health: define('health signals during a fault', focused.runHealthSignals, 4, ['safeToStop']),
  'queue-model': define('queue operations against their model', checkQueueModel, 4),
  'stored-bytes': define('the stored total against a recount', checkStoredBytes, 2),
  admission: define('quota decisions against their model', checkAdmission, 2),
  watches: define('the watch protocol against a model cluster', checkWatchModel),
  'slow-leader': listScripted(SLOW_LEADER_SCENARIOS),
  serving: listScripted(SERVING_SCENARIOS),
  backlog: listScripted({ ...BACKLOG_SCENARIOS, ...FULL_QUEUE_SCENARIOS }),
  'watch-bundles': define('a bundle of watches whose members come and go', checkBundleModel),
  restored: [
    define('each leader of a restored cluster offers new sessions', checkRestoredOffers),
    define('random faults with the terms and revisions of a restore', runRestored),
  ],
  'stored-state': [
    define('queues in memory against their rows', (seed) =>
      checkQueueModel(seed, new CheckedKvStateMachine()),
    ),
    define('sessions, leases and counters in memory against their rows', focused.checkStoredLog),
  ],
  'call-order': listScripted(CALL_ORDER_SCENARIOS),
  'unawaited-calls': define(
    'calls that are not awaited, under random faults',
    focused.runOrderedCalls,
    2,
  ),
  'blocked-calls': listScripted(BLOCKED_CALL_SCENARIOS),
  'queue-limits': listScripted(QUEUE_LIMIT_SCENARIOS),
  'queue-results': listScripted(QUEUE_RESULT_SCENARIOS),
  reload: define('a database that is reloaded between any two entries', checkReloads),
  timeliness: [
    define('locks and elections are handed over on time', runCases(HANDOVER_CASES)),
    define('keys, leases and sessions expire on time', runCases(EXPIRY_CASES)),
    define('watches report changes on time', runCases(WATCH_CASES)),
    define('workers get their jobs on time', runCases(TAKE_CASES)),
    define('results arrive and old jobs are removed on time', runCases(RESULT_CASES)),
    define('groups continue and notices arrive on time', runCases(GROUP_CASES)),
    define('a notice that waits for space arrives on time', runNoticeAtQuota),
  ],
  'group-model': [
    define('groups and dead letter queues against their model', checkGroupModel, 3),
    define('groups and keys during a large purge', checkLargePurge, 3),
  ],
  divergence: listScripted(DIVERGENCE_SCENARIOS),
  'parked-waits': listScripted(PARKED_WAIT_SCENARIOS),
  'job-fields': define('every field of every job against the model', checkEveryStep, 4),
  'stepped-purges': define('purges that take several entries', checkSteppedPurge, 6),
  time: [
    ...listScripted(TIME_SCENARIOS),
    define('no job joins its group ahead of a backlog of due jobs', checkDueBacklog),
    define('the delayed jobs of the previous version keep their times', checkOlderBacklog),
  ],
  'queue-call-order': listScripted(QUEUE_CALL_ORDER_SCENARIOS),
};

/** The scenarios of `npm run simulate`. Each suite is also a detector of the mutation tests. */
export const CATALOG: readonly CatalogEntry[] = Object.entries({
  ...SCRIPTED_SUITES,
  ...RANDOM_SUITES,
}).flatMap(([suite, entries]) =>
  [entries].flat().map((entry, i, { length }) => ({
    ...entry,
    suite,
    name: length > 1 ? `${suite}/${i + 1}` : suite,
  })),
);

export function getScenariosOfSeed(seed: number): readonly CatalogEntry[] {
  return CATALOG.filter((_, i) => i % SCENARIO_CYCLE === seed % SCENARIO_CYCLE);
}

/** @param selector the name of a scenario or of a suite, or `all`. */
export function findScenarios(selector: string): readonly CatalogEntry[] {
  return CATALOG.filter(({ name, suite }) => [name, suite, 'all'].includes(selector));
}
