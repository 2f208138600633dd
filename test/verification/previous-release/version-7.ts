/**
 * Adds the features of cluster version 7 to the requests of requests.ts. Its generators stay as they are,
 * so that the logs of earlier versions still match their records.
 */
import type { Prng } from '../../../lib/sim/prng.ts';
import type { Fields } from './replica.ts';
import { HOUR_MS, maybe } from './requests.ts';

export const LONG_TTL_MS = 2 * 365 * 24 * HOUR_MS;
const REPEATS = [
  { every: 200 },
  { every: HOUR_MS },
  { cron: '* * * * *' },
  { cron: '30 2 * * *', timeZone: 'Asia/Tokyo' },
];
const KEEP_DEAD = [{}, { count: 0 }, { count: 2 }, { age: 1000 }, { count: 5, age: HOUR_MS }];

type Extend = (random: Prng, request: Fields) => Fields;

const pickKey = (random: Prng): string => random.pick(['key 1', 'key 1', 'key 2']);
const byKey: Extend = (random, { op, queue }) => ({ op, queue, key: pickKey(random) });

const publish: Extend = (random, request) => {
  const attempts = maybe(random, 0.3, { maxAttempts: random.pick([1, 2, 10]) });
  if (random.happens(0.2)) return { ...request, ...attempts };
  const { unique: _, values, ...options } = request;
  const canRepeat = !('delay' in options || 'at' in options);
  return {
    ...options,
    ...attempts,
    values: values.slice(0, 1),
    key: pickKey(random),
    replace: random.happens(0.6),
    ...(canRepeat && maybe(random, 0.5, { repeat: random.pick(REPEATS) })),
  };
};

const txn: Extend = (random, request) => {
  const removal = { op: 'queue.remove', queue: 'a', ids: [random.integer(1, 100)] };
  const steps = [...request['then'], ...(random.happens(0.4) ? [removal] : [])];
  const then = steps.map((step) => extendRequest(random, step));
  return { ...request, then };
};

const EXTENSIONS: Readonly<Record<string, Extend>> = {
  txn,
  'queue.publish': publish,
  'queue.get': byKey,
  'queue.remove': byKey,
  'queue.configure': (random, request) => ({ ...request, keepDead: random.pick(KEEP_DEAD) }),
  'queue.take': (random, request) => ({
    ...request,
    worker: random.pick(['host:1', 'host:2']),
    ...maybe(random, 0.5, { prefetch: random.integer(1, 3) }),
  }),
};

export const extendRequest: Extend = (random, request) => {
  if ('ttl' in request && random.happens(0.1)) return { ...request, ttl: LONG_TTL_MS };
  const extend = EXTENSIONS[request['op']];
  return extend && random.happens(0.6) ? extend(random, request) : request;
};
