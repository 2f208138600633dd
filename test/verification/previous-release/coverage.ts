/** Finds out from the results of random logs which operations and outcomes they have reached. */
import { OPERATIONS, type OperationSpec } from '../../../lib/protocol/client/operations.ts';
import { READ_OPTIONS } from '../../../lib/protocol/client/read-options.ts';
import { REPLY_EVICTED } from '../../../lib/protocol/client/sessions.ts';
import type { Observation } from './random-log.ts';
import type { Fields } from './replica.ts';
import { LONG_TTL_MS } from './version-7.ts';

const STEPS = 'put get delete cas increment expire range delete.range queue.publish queue.ack';
const ERRORS = 'QUEUE_FULL JOB_LOST LEASE_EXPIRED SESSION_EXPIRED TIMEOUT BAD_REQUEST';

/** At version 6, only an isolated job can lose a later attempt in this way, and at version 7 none. */
const LATER_EXPIRY = 'a later last attempt that expired';

const SKIPPED = 'a skipped write';
const SKIPPED_BEHIND = 'a write that was skipped behind another';
const EVICTED = 'a reply that a full cache has evicted';

/** Recognizes an outcome by a request and its successful reply. It exists from the given version. */
type Outcome = readonly [
  since: number,
  op: string,
  test: (request: Fields, reply: Fields) => unknown,
];

const hasDeadLetter =
  (reason: RegExp, attemptsMin = 1): Outcome[2] =>
  (_, { jobs }) =>
    jobs.some((job: Fields) => reason.test(job['reason']) && job['attempts'] >= attemptsMin);
const lists =
  (field: string): Outcome[2] =>
  (_, { jobs, queues }) =>
    (jobs ?? queues).some((item: Fields) => item[field]);
const isReleased =
  (kind: string, isDelayed: boolean): Outcome[2] =>
  ({ as, delay, ids }, { lost }) =>
    as === kind && delay > 0 === isDelayed && lost.length < ids.length;

const OUTCOMES: Readonly<Record<string, Outcome>> = {
  'a txn that succeeds': [5, 'txn', (request, { succeeded }) => request['if'] && succeeded],
  'a txn that takes its else branch': [5, 'txn', (_, { succeeded }) => !succeeded],
  'an empty take': [5, 'queue.take', (_, { claim }) => claim === null],
  'an acknowledged job': [5, 'queue.ack', (_, { lost }) => lost.length === 0],
  'a late acknowledgement': [5, 'queue.ack', (_, { lost }) => lost.length > 0],
  'a retry with backoff': [5, 'queue.release', isReleased('retry', false)],
  'a retry with a delay': [5, 'queue.release', isReleased('retry', true)],
  'an unused job': [5, 'queue.release', isReleased('unused', false)],
  'a snoozed job': [6, 'queue.release', isReleased('unused', true)],
  'a job that its worker failed': [5, 'queue.dead', hasDeadLetter(/the worker failed/)],
  'a job without attempts': [5, 'queue.dead', hasDeadLetter(/no attempts left/)],
  'a last attempt that was revoked': [5, 'queue.dead', hasDeadLetter(/was revoked/)],
  [LATER_EXPIRY]: [5, 'queue.dead', hasDeadLetter(/expired/, 2)],
  'a retried dead letter': [5, 'queue.retry', (_, { retried }) => retried > 0],
  'a purged queue': [5, 'queue.purge', ({ state }, { purged }) => !state && purged > 0],
  'a purged state': [6, 'queue.purge', ({ state }, { purged }) => state && purged > 0],
  'a deleted queue': [5, 'queue.delete', (_, { deleted }) => deleted],
  'a removed job': [6, 'queue.remove', (_, { removed }) => removed > 0],
  'a repeated once key': [6, 'queue.publish', ({ unique }, { added }) => !unique && !added],
  'a held unique key': [
    6,
    'queue.publish',
    (it, { added }) => !(it['once'] || it['replace'] || added),
  ],
  'a replaced job': [6, 'queue.publish', (it, { added }) => it['replace'] && !it['once'] && !added],
  'a record with a reason': [6, 'queue.get', (_, { job }) => job?.reason && job.state !== 'dead'],
  'a second page of jobs': [6, 'queue.jobs', ({ after }, { jobs }) => after && jobs.length > 0],
  'a held key': [
    7,
    'queue.publish',
    ({ key, once, replace }, { added }) => key && !(once || replace || added),
  ],
  'a job replaced by its key': [
    7,
    'queue.publish',
    ({ key, once, replace }, { added }) => key && replace && !(once || added),
  ],
  'a job found by its key': [7, 'queue.get', ({ key }, { job }) => key && job],
  'a job removed by its key': [7, 'queue.remove', ({ key }, { removed }) => key && removed > 0],
  'a job removed in a txn': [
    7,
    'txn',
    (_, { results }) => results.some((it: Fields) => it['removed'] > 0),
  ],
  'a superseded dead letter': [7, 'queue.retry', (_, { superseded }) => superseded],
  'an interval': [7, 'queue.publish', ({ repeat }) => repeat?.every],
  'a cron expression with a time zone': [7, 'queue.publish', ({ repeat }) => repeat?.timeZone],
  'a job with its worker': [7, 'queue.jobs', lists('worker')],
  'a job with its start': [7, 'queue.jobs', lists('startedAt')],
  'a job with the end of its delay': [7, 'queue.jobs', lists('readyAt')],
  'a dead letter with its time': [7, 'queue.dead', lists('failedAt')],
  'a single attempt that expired': [7, 'queue.dead', hasDeadLetter(/expired/)],
  'a suspect': [7, 'queue.list', lists('suspects')],
  'a job that crashed too often': [7, 'queue.dead', hasDeadLetter(/crashed/, 0)],
  'a counter with its remaining time': [7, 'increment', (_, { remaining }) => remaining],
  'a key with a long TTL': [7, 'put', ({ ttl }) => ttl === LONG_TTL_MS],
  'a lease with a long TTL': [7, 'lease.grant', ({ ttl }) => ttl === LONG_TTL_MS],
  'a free lock': [8, 'lock.join', (_, { ahead }) => ahead.length === 0],
  'a wait for a lock': [8, 'lock.join', (_, { lease, ahead }) => lease && ahead.length > 0],
  'a failed try of a lock': [8, 'lock.join', (_, { lease }) => !lease],
  'a publish that follows another write': [
    8,
    'queue.publish',
    ({ follows }, { ids }) => follows && ids,
  ],
  'an interrupted job': [8, 'queue.release', isReleased('interrupted', false)],
  'a job with its shutdowns': [8, 'queue.jobs', lists('shutdowns')],
  'a job with its tick': [8, 'queue.jobs', lists('tickAt')],
  'a revision after a restore': [8, 'put', (_, { rev }) => rev > 2 ** 40],
  'a write that is applied behind another': [9, 'put', ({ behind }) => behind],
  'a waiter behind an older key': [9, 'lock.wait', (_, { ahead }) => ahead],
  'a waiter that holds its lock': [9, 'lock.wait', (_, { held }) => held],
  'a waiter without its key': [9, 'lock.wait', (_, { held, ahead }) => !(held || ahead)],
  'a queue at its rate limit': [9, 'queue.info', (_, { limitedBy }) => limitedBy === 'rateLimit'],
  'a queue at its limit of running jobs': [
    9,
    'queue.info',
    (_, { limitedBy }) => limitedBy === 'maxRunning',
  ],
  'a promoted job': [9, 'queue.promote', (_, { promoted }) => promoted > 0],
  'an unfinished job': [9, 'queue.result', (_, { completed }) => !completed],
  'the result of a job': [9, 'queue.result', (_, { value }) => value],
  'a result without space': [9, 'queue.ack', (_, { unstored }) => unstored?.length > 0],
  'a job with its progress': [9, 'queue.jobs', lists('progress')],
  'a job with the error of its result': [9, 'queue.jobs', lists('resultError')],
  'a trimmed history': [9, 'queue.trim', (_, { trimmed }) => trimmed > 0],
  'a job that has kept its place': [
    9,
    'queue.jobs',
    ({ queue }, { jobs }) => queue === 'shutdowns' && jobs[0]?.shutdowns === 2 && jobs.length > 1,
  ],
  'a write that is applied behind a bitmap': [10, 'put', ({ behind }) => behind?.[1]?.length],
  'a job with its group': [10, 'queue.jobs', lists('group')],
  'the notice of a dead letter': [
    10,
    'queue.jobs',
    ({ queue }, { jobs }) => queue === 'notices' && jobs.length > 0,
  ],
};

/** The outcomes that take several observations to recognize, with their first versions. */
const SEQUENCES = {
  'a key that expires': 5,
  'a lease that expires with running jobs': 5,
  'a delay that ends by log time': 5,
  'a delay that ends by the wall clock': 6,
  'a redelivered job': 5,
  'a reply from the cache of a session': 5,
  'a deleted queue with once keys': 5,
  'an exchanged digest': 5,
  'a dead letter that expires': 7,
  'a prefetched job': 7,
  'a job that returns after its acknowledgement': 7,
  [SKIPPED]: 8,
  [SKIPPED_BEHIND]: 9,
  [EVICTED]: 9,
} as const;

export const UNFINISHED_UPGRADE = 'the error NOT_READY from queue.get';

/** Returns everything that the logs of a cluster version must reach. */
export function listRequired(version: number): readonly string[] {
  const operations = Object.entries<OperationSpec>(OPERATIONS)
    .filter(([, { kind, since }]) => (kind === 'write' || kind === 'read') && since <= version)
    .flatMap(([op, { args }]) =>
      Object.entries(args)
        .filter(([name, { since = 0 }]) => since <= version && !(name in READ_OPTIONS))
        .map(([name]) => `${op} with ${name}`),
    );
  return [
    ...operations,
    ...STEPS.split(' ').map((op) => `the step ${op}`),
    ...ERRORS.split(' ').map((code) => `the error ${code}`),
    ...Object.entries(OUTCOMES).flatMap(([name, [since]]) => (since <= version ? [name] : [])),
    ...Object.entries(SEQUENCES).flatMap(([name, since]) => (since <= version ? [name] : [])),
  ].filter((name) => version < 7 || name !== LATER_EXPIRY);
}

function* describeReply(request: Fields, reply: Fields): Iterable<string> {
  const { op } = request;
  if (!reply['ok']) {
    yield* [`the error ${reply['code']}`, `the error ${reply['code']} from ${op}`];
    // Without `acked`, only the size of the cache evicts a reply.
    if (reply['message'].includes(REPLY_EVICTED) && !('acked' in request)) yield EVICTED;
    return;
  }
  if (reply['skipped']) return yield reply['behind'] ? SKIPPED_BEHIND : SKIPPED;
  for (const name of Object.keys(request)) yield `${op} with ${name}`;
  const steps = op === 'txn' ? request[reply['succeeded'] ? 'then' : 'else'] : [];
  for (const step of steps) yield `the step ${step.op}`;
  for (const [name, [, outcomeOp, test]] of Object.entries(OUTCOMES))
    if (outcomeOp === op && test(request, reply)) yield name;
}

function countJobs({ queues }: Fields, state: string): number {
  return queues.reduce((sum: number, queue: Fields) => sum + queue[state], 0);
}

/** Compares the queues before and after each batch that consists of one clock entry. */
function* describeClocks(log: readonly Observation[]): Iterable<keyof typeof SEQUENCES> {
  for (const [i, { input, output }] of log.entries()) {
    if (input.kind !== 'clock') continue;
    if (output['changed'].length > 0) yield 'a key that expires';
    const [before, after] = [log[i - 2]?.output, log[i + 1]?.output];
    if (log[i - 1]?.input.kind !== 'read' || !before?.['queues'] || !after?.['queues']) continue;
    const hasFewer = (state: string): boolean => countJobs(after, state) < countJobs(before, state);
    if (hasFewer('running')) yield 'a lease that expires with running jobs';
    if (hasFewer('dead')) yield 'a dead letter that expires';
    if (!hasFewer('delayed')) continue;
    if (input.wallMs === undefined) yield 'a delay that ends by log time';
    else if (input.ms === 0) yield 'a delay that ends by the wall clock';
  }
}

function* describeSequences(log: readonly Observation[]): Iterable<keyof typeof SEQUENCES> {
  const [indexes, queuesWithOnce] = [new Set<number>(), new Set<string>()];
  for (const { input, output } of log) {
    if (output['exchanged']) yield 'an exchanged digest';
    if (input.kind === 'claim' && output['jobs'][0]?.attempt > 1) yield 'a redelivered job';
    if (input.kind !== 'command' || !output['ok']) continue;
    if (indexes.has(output['index'])) yield 'a reply from the cache of a session';
    indexes.add(output['index']);
    const { queue, once } = input.request;
    if (once) queuesWithOnce.add(queue);
    if (output['deleted'] && queuesWithOnce.delete(queue)) yield 'a deleted queue with once keys';
  }
  yield* describeClocks(log);
  yield* describeDeliveries(log);
}

/** An acknowledged job returns if it repeats, or if it was replaced during its run. */
function* describeDeliveries(log: readonly Observation[]): Iterable<keyof typeof SEQUENCES> {
  const acknowledged = new Set<number>();
  for (const [i, { input, output }] of log.entries()) {
    if (input.kind !== 'command' || !output['ok'] || output['skipped']) continue;
    const { op, ids, prefetch, limit = 1 } = input.request;
    if (op === 'queue.ack' && output['lost'].length === 0)
      for (const id of ids) acknowledged.add(id);
    const jobs: readonly Fields[] = output['claim'] ? log[i + 1]?.output['jobs'] : [];
    if (prefetch && jobs.length > limit) yield 'a prefetched job';
    if (jobs.some(({ id }) => acknowledged.has(id)))
      yield 'a job that returns after its acknowledgement';
  }
}

export function* listReached(log: readonly Observation[]): Iterable<string> {
  for (const { input, output } of log)
    if (input.kind === 'command' || input.kind === 'read')
      yield* describeReply(input.request, output);
  yield* describeSequences(log);
}
