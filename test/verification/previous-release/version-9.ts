/** Adds the features of cluster version 9 to the requests of version-8.ts, in the same way. */
import type { Prng } from '../../../lib/sim/prng.ts';
import type { Fields } from './replica.ts';
import { HOUR_MS, maybe } from './requests.ts';

type Extend = (random: Prng, request: Fields) => Fields;

const KEEP_COMPLETED = [{}, { count: 0 }, { count: 2 }, { age: 1000 }, { count: 5, age: HOUR_MS }];
const RATE_LIMITS = [{}, { count: 2, period: 500 }, { count: 1000, period: HOUR_MS }];
const RESULTS = [{ value: 1 }, { value: 'x'.repeat(600) }, { error: 'it is too large' }];

const configure: Extend = (random, request) => ({
  ...request,
  ...maybe(random, 0.8, { keepCompleted: random.pick(KEEP_COMPLETED) }),
  ...maybe(random, 0.4, { rateLimit: random.pick(RATE_LIMITS) }),
  ...maybe(random, 0.4, { maxRunning: random.pick([0, 0, 3, 1000]) }),
});

const addResults: Extend = (random, request) => ({
  ...request,
  results: request['ids'].map((id: number) => ({ id, ...random.pick(RESULTS) })),
});

const acknowledge: Extend = (random, request) => {
  if (random.happens(0.6)) return addResults(random, request);
  if (random.happens(0.4)) return { ...request, noRecord: true };
  const { queue, claim, ids } = request;
  const serial = maybe(random, 0.5, { serial: random.integer(1, 3) });
  return {
    op: 'queue.progress',
    queue,
    claim,
    job: ids[0],
    value: random.integer(0, 9),
    ...serial,
  };
};

const txn: Extend = (random, request) => {
  const then = request['then'].map((step: Fields) =>
    step['op'] === 'queue.ack' ? addResults(random, step) : step,
  );
  return { ...request, then };
};

const promote: Extend = (_, request) => {
  const { queue, ids } = request;
  return ids ? { op: 'queue.promote', queue, ids } : request;
};

const purge: Extend = (random, { op, queue }) =>
  random.happens(0.5)
    ? { op, queue, state: 'completed' }
    : { op: 'queue.trim', queue, keep: random.integer(0, 2) };

const readResult: Extend = (random, request) => {
  const { queue, job } = request;
  return job ? { op: 'queue.result', queue, job, ...maybe(random, 0.5, { wait: 1000 }) } : request;
};

const listJobs: Extend = (random, { op, queue, state = 'completed' }) => ({
  op,
  queue,
  state: random.pick([state, 'completed']),
  ...maybe(random, 0.5, { offset: random.integer(0, 2) }),
  ...maybe(random, 0.5, { reverse: true }),
});

const EXTENSIONS: Readonly<Record<string, Extend>> = {
  txn,
  changes: (random, request) => ({
    ...request,
    ...maybe(random, 0.7, { keys: ['k/1', 'n'] }),
    ...maybe(random, 0.7, { prefixes: ['k/2', 'l/'] }),
  }),
  'lease.revoke': (random, request) => ({
    ...request,
    deleteKey: random.pick(['k/1', `lock/${request['lease']}`]),
  }),
  'queue.configure': configure,
  'queue.ack': acknowledge,
  'queue.retry': promote,
  'queue.remove': promote,
  'queue.purge': purge,
  'queue.get': readResult,
  'queue.jobs': listJobs,
};

export const extendToVersion9: Extend = (random, request) => {
  const extend = EXTENSIONS[request['op']];
  return extend && random.happens(0.4) ? extend(random, request) : request;
};

/** The earlier writes may belong to another session, in which case this one is skipped. */
export const addBehind: Extend = (random, request) => {
  const { seq } = request;
  if (seq < 3 || random.happens(0.75)) return request;
  return { ...request, behind: random.pick([seq - 1, seq - 1, [seq - 2, seq - 1]]) };
};
