import type { Mutation } from './inject.ts';
import { BLOCKED_CALLS, CALL_ORDER, QUEUE_CALL_ORDER } from './mutants/call-rules.ts';
import { CHANNELS } from './mutants/channels.ts';
import { CLIENT_CALLS, CLIENT_WORKERS, PARKED_WAITS } from './mutants/client.ts';
import { DEPLOYMENTS } from './mutants/deployments.ts';
import { DIVERGENCE } from './mutants/divergence.ts';
import { GROUP_GATES } from './mutants/group-gates.ts';
import { GROUP_INDEX } from './mutants/group-index.ts';
import { HEALTH } from './mutants/health.ts';
import { JOB_CONTROL, JOB_DELIVERY } from './mutants/job-control.ts';
import { JOB_FIELDS } from './mutants/job-fields.ts';
import { JOB_GROUPS, LATE_NOTICES } from './mutants/job-groups.ts';
import { JOB_HISTORY, RESULT_WAITS } from './mutants/job-history.ts';
import { JOB_KEYS, JOB_LIFE_CYCLE } from './mutants/job-keys.ts';
import { JOB_RUNS, LATE_ABORTS } from './mutants/job-runs.ts';
import { FAST_FAILOVER, LINKS, SLOW_LEADER } from './mutants/links.ts';
import { MEMORY } from './mutants/memory.ts';
import {
  BATCHING,
  CLIENTS,
  DATABASE,
  DISK,
  FAILOVER,
  NODES,
  RECIPES,
  SERVICE,
  WATCH,
  WATCH_PROGRESS,
  WIRE,
} from './mutants/node.ts';
import { NODE_CHOICE } from './mutants/node-choice.ts';
import { KV_OPERATIONS } from './mutants/operations.ts';
import { ORIGINS } from './mutants/origins.ts';
import { MACHINE_PROMISES, QUEUE_PROMISES, RECIPE_PROMISES } from './mutants/promises.ts';
import { LIMITED_TAKES, QUEUE_LIMITS } from './mutants/queue-limits.ts';
import { EXPIRY, QUEUE_OPERATIONS, QUEUES } from './mutants/queues.ts';
import { QUORUM_READS } from './mutants/quorum-reads.ts';
import { ADMISSION, DRAINING, SPARED_ATTEMPTS, STORED_BYTES } from './mutants/quota.ts';
import { ELECTIONS, LOG, MEMBERSHIP, READS, REPLICATION, SNAPSHOTS } from './mutants/raft.ts';
import { LOCK_LIFE_CYCLE } from './mutants/recipes.ts';
import { RELOADS } from './mutants/reloads.ts';
import { SPACE } from './mutants/space.ts';
import { LARGE_NUMBERS, UNSTORED_CHANGES } from './mutants/state.ts';
import { CLUSTER_TIME } from './mutants/time.ts';
import { LATE_EVENTS } from './mutants/timeliness.ts';
import { KEY_WATCHES, WATCH_BUNDLES } from './mutants/watches.ts';

/** A named mutation, with its group and its detectors in the order in which they are tried. */
export type Mutant = Mutation & {
  readonly name: string;
  readonly group: string;
  readonly detectors: readonly string[];
};

const GROUPS: readonly (readonly [
  group: string,
  detectors: string,
  mutations: Readonly<Record<string, Mutation>>,
])[] = [
  ['elections', 'scenarios steps sim explore', ELECTIONS],
  ['replication', 'scenarios steps sim explore', REPLICATION],
  ['log', 'scenarios steps sim explore', LOG],
  ['reads', 'fast-failover sim', READS],
  ['quorum-reads', 'quorum-reads', QUORUM_READS],
  ['links', 'links sim', LINKS],
  ['slow-leader', 'slow-leader', SLOW_LEADER],
  ['fast-failover', 'fast-failover sim', FAST_FAILOVER],
  ['membership', 'scenarios membership sim', MEMBERSHIP],
  ['snapshots', 'scenarios membership sim', SNAPSHOTS],
  ['disk', 'crash-states sim', DISK],
  ['nodes', 'sim', NODES],
  ['origins', 'origins sim', ORIGINS],
  ['divergence', 'divergence', DIVERGENCE],
  ['clients', 'requests sim', CLIENTS],
  ['batching', 'requests', BATCHING],
  ['failover', 'failover sim', FAILOVER],
  ['wire', 'requests sim', WIRE],
  ['database', 'database sim', DATABASE],
  ['operations', 'database sim', KV_OPERATIONS],
  ['turns', 'locks turns sim', { ...RECIPES, ...LOCK_LIFE_CYCLE }],
  ['queues', 'workers queues', QUEUES],
  ['queue-operations', 'queue-model queue-requests sim', QUEUE_OPERATIONS],
  ['deployments', 'deployments sim', DEPLOYMENTS],
  ['job-control', 'queue-model queue-requests sim', JOB_CONTROL],
  ['job-keys', 'queue-model queue-requests', JOB_KEYS],
  ['job-fields', 'job-fields', JOB_FIELDS],
  ['job-history', 'queue-model queue-requests', JOB_HISTORY],
  ['result-waits', 'queue-results', RESULT_WAITS],
  ['parked-waits', 'parked-waits', PARKED_WAITS],
  ['job-life-cycle', 'drills queues', JOB_LIFE_CYCLE],
  ['queue-limits', 'queue-model queue-requests', QUEUE_LIMITS],
  ['limited-takes', 'queue-limits', LIMITED_TAKES],
  ['job-groups', 'group-model workers', JOB_GROUPS],
  ['job-runs', 'job-fields group-model', JOB_RUNS],
  ['group-gates', 'group-model', GROUP_GATES],
  ['group-index', 'stepped-purges group-model', GROUP_INDEX],
  ['late-aborts', 'timeliness', LATE_ABORTS],
  ['late-notices', 'timeliness', LATE_NOTICES],
  ['cluster-time', 'time', CLUSTER_TIME],
  ['job-delivery', 'workers queues', JOB_DELIVERY],
  ['stored-bytes', 'stored-bytes', STORED_BYTES],
  ['admission', 'admission', ADMISSION],
  ['draining', 'backlog', DRAINING],
  ['spared-attempts', 'full-workers', SPARED_ATTEMPTS],
  ['expiry', 'expiry sim', EXPIRY],
  ['library', 'calls locks turns sim', CLIENT_CALLS],
  ['call-order', 'call-order unawaited-calls', CALL_ORDER],
  ['call-order', 'queue-call-order', QUEUE_CALL_ORDER],
  ['blocked-calls', 'blocked-calls', BLOCKED_CALLS],
  ['workers', 'workers queues', CLIENT_WORKERS],
  ['promises', 'workers queues', QUEUE_PROMISES],
  ['promises', 'locks turns', RECIPE_PROMISES],
  ['promises', 'deployments sim', MACHINE_PROMISES],
  ['node-choice', 'serving', NODE_CHOICE],
  ['memory', 'stalled-clients', MEMORY],
  ['watch', 'watches sim', WATCH],
  ['watch', 'requests sim', WATCH_PROGRESS],
  ['watch', 'watches', KEY_WATCHES],
  ['watch', 'watch-bundles', WATCH_BUNDLES],
  ['restored', 'restored', LARGE_NUMBERS],
  ['stored-state', 'stored-state', UNSTORED_CHANGES],
  ['reload', 'reload', RELOADS],
  ['timeliness', 'timeliness', LATE_EVENTS],
  ['channels', 'channels sim', CHANNELS],
  ['service', 'service sim', SERVICE],
  ['space', 'space small-disks', SPACE],
  ['health', 'health sim', HEALTH],
];

/** The detector to try first, for mutants that the order of their group kills only slowly. */
const FIRST_DETECTOR: Readonly<Record<string, string>> = {
  'vote-granted-before-it-is-durable': 'explore',
  'entries-acknowledged-before-they-are-durable': 'explore',
  'previous-term-not-compared': 'explore',
  'entry-of-an-old-term-committed-by-counting': 'explore',
  'leader-counts-its-unpersisted-entries': 'explore',
  'entries-not-written-on-term-change': 'explore',
  'full-follower-commits-its-stale-tail': 'steps',
  'election-timeout-uses-math-random': 'sim',
  'learner-is-never-promoted': 'membership',
  'constant-cluster-id': 'membership',
  'past-membership-lost-in-compaction': 'membership',
  'compaction-implies-past-membership': 'membership',
  'version-raised-past-a-member-that-is-down': 'membership',
  'older-binary-opens-newer-directory': 'membership',
  'queue-counts-are-flushed-only-once': 'queues',
  'publish-overtakes-the-one-it-follows': 'pipelining',
  'offer-of-a-session-never-expires': 'pipelining',
  'expiry-never-scheduled': 'database',
  'quorum-read-without-quorum': 'failover',
  'only-voter-reads-alone-forever': 'quorum-reads',
  'check-quorum-satisfied-by-one-follower': 'scenarios',
  'replication-waits-for-heartbeat-after-loss': 'scenarios',
  'pre-vote-ignores-recent-leader': 'fast-failover',
};

/** All mutants. Many of them are caught by only one check. */
export const MUTANTS: readonly Mutant[] = GROUPS.flatMap(([group, detectors, mutations]) =>
  Object.entries(mutations).map(([name, mutation]) => {
    const ordered = [FIRST_DETECTOR[name] ?? [], detectors.split(' ')].flat();
    return { ...mutation, name, group, detectors: [...new Set(ordered)] };
  }),
);

/**
 * Returns the mutants that `selectors` names, singly or by group, or all of them if it is empty.
 *
 * @throws {Error} if a selector matches no mutant.
 */
export function selectMutants(selectors: readonly string[]): readonly Mutant[] {
  if (selectors.length === 0) return MUTANTS;
  const isNamed = ({ name, group }: Mutant, selector: string): boolean =>
    name === selector || group === selector;
  const unknown = selectors.filter(
    (selector) => !MUTANTS.some((mutant) => isNamed(mutant, selector)),
  );
  if (unknown.length > 0) throw new Error(`unknown mutant or group: ${unknown.join(', ')}`);
  return MUTANTS.filter((mutant) => selectors.some((selector) => isNamed(mutant, selector)));
}

/** Reorders mutants: the first of each group, then the second of each group, and so on. */
export function interleaveGroups(mutants: readonly Mutant[]): Mutant[] {
  const seen = new Map<string, number>();
  const ranked = mutants.map((mutant) => {
    const rank = seen.get(mutant.group) ?? 0;
    seen.set(mutant.group, rank + 1);
    return { mutant, rank };
  });
  return ranked.sort((a, b) => a.rank - b.rank).map(({ mutant }) => mutant);
}

/** The replacements of a mutant, which the mutated module looks up with the functions below. */
type Replacements = Readonly<Record<string, (...args: readonly unknown[]) => unknown>>;

let wasReached = false;

/** Returns true if this process has executed any mutated code. */
export function isReached(): boolean {
  return wasReached;
}

/** Returns a mutant's replacements and marks it as reached. Mutated functions call this. */
export function reach(name: string): Replacements {
  wasReached = true;
  return findReplacements(name);
}

/**
 * Creates the replacement for a class or constant. It is created at load time, so a proxy marks the
 * mutant as reached on first use.
 */
export function make(name: string, exported: string, real: unknown): unknown {
  const replacement = findReplacements(name)[exported]?.(real) as object;
  const isClass = typeof replacement === 'function';
  return new Proxy(replacement, {
    construct(target, args, newTarget) {
      wasReached = true;
      return Reflect.construct(target as never, args, newTarget);
    },
    get(target, property, receiver) {
      wasReached ||= !isClass;
      return Reflect.get(target, property, receiver);
    },
  });
}

function findReplacements(name: string): Replacements {
  return MUTANTS.find((mutant) => mutant.name === name)?.replacements as Replacements;
}
