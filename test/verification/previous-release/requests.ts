/**
 * Generates random requests. A change to this file changes the logs, so the records of the
 * releases must then be written again (test/fixtures/README.md).
 */
import type { Prng } from '../../../lib/sim/prng.ts';
import type { Fields } from './replica.ts';

export const HOUR_MS = 3_600_000;
const QUEUES = ['a', 'a', 'b', 'c'];
const KEYS = ['k/1', 'k/2', 'k/3', 'l/1', 'l/2', 'n'];
const STATES = ['ready', 'delayed', 'running', 'dead'];
const VALUES = [1, 2, 'text', null, [1.5, true], { a: 1, b: 2 }, { b: 2, a: 1 }, 'x'.repeat(300)];

/** What clients have learned from replies. The newest items come last, and some are outdated. */
export class Knowledge {
  readonly leases: number[] = [];
  readonly sessions: number[] = [];
  readonly claims: { queue: string; claim: number; ids: readonly number[] }[] = [];
  readonly jobs: { queue: string; id: number }[] = [];
  cursor: Fields = {};
  rev = 0;
  serial = 0;
  wallMs = Date.UTC(2030, 0, 1);
}

type Generate = (random: Prng, known: Knowledge) => Fields;
type Weighted = readonly (readonly [weight: number, op: string, generate: Generate])[];

export function pickRecent<T>(random: Prng, items: readonly T[], count: number): T | undefined {
  return random.pick(items.slice(-count));
}

export function maybe(random: Prng, probability: number, fields: Fields): Fields {
  return random.happens(probability) ? fields : {};
}

function choose(table: Weighted, random: Prng, known: Knowledge): Fields {
  let rest = random.integer(
    1,
    table.reduce((sum, [weight]) => sum + weight, 0),
  );
  for (const [weight, op, generate] of table) {
    rest -= weight;
    if (rest <= 0) return { op, ...generate(random, known) };
  }
  throw new Error('the table of requests is empty');
}

const queue: Generate = (random) => ({ queue: random.pick(QUEUES) });
const key: Generate = (random) => ({ key: random.pick(KEYS) });
const lease: Generate = (random, { leases }) => ({ lease: pickRecent(random, leases, 3) ?? 1 });
const session: Generate = (random, { sessions }) => ({
  session: pickRecent(random, sessions, 2) ?? 1,
});
const ttl: Generate = (random) => ({ ttl: random.pick([300, 2000, 20_000, 20_000]) });
const delay: Generate = (random) => ({ delay: random.pick([0, 50, 1000, HOUR_MS]) });
const limit: Generate = (random) => maybe(random, 0.5, { limit: random.integer(1, 4) });
const bounds: Generate = (random) =>
  random.pick([{ prefix: 'k/' }, { from: 'k/2', to: 'l/2' }, { from: 'l' }]);

const put: Generate = (random, known) => ({
  ...key(random, known),
  value: random.pick(VALUES),
  ...random.pick([{}, {}, lease(random, known), ttl(random, known), { lease: 'keep' }]),
});

const expect: Generate = (random, { rev }) => {
  const recent = Math.max(1, rev - random.integer(0, 3));
  const value = random.pick(VALUES);
  return {
    expect: random.pick([{ absent: true }, { value }, { rev: recent }, { created: recent }]),
  };
};

const range: Generate = (random, known) => ({
  ...bounds(random, known),
  ...random.pick([
    { reverse: true },
    { keysOnly: true },
    { countOnly: true },
    limit(random, known),
  ]),
});

const publish: Generate = (random, known) => {
  const isUnique = random.happens(0.25);
  const length = isUnique ? 1 : random.pick([1, 1, 2, 5]);
  const once = { once: `once ${random.integer(1, 4)}`, ...maybe(random, 0.2, { window: 3000 }) };
  const at = known.wallMs + random.pick([-1000, 500, HOUR_MS]);
  return {
    ...queue(random, known),
    values: Array.from({ length }, () => random.pick(VALUES)),
    ...maybe(random, 0.3, random.happens(0.7) ? delay(random, known) : { at }),
    ...maybe(random, 0.2, once),
    ...maybe(random, 0.2, { priority: random.pick([0, 1, 9]) }),
    ...(isUnique && { unique: `unique ${random.integer(1, 2)}`, replace: random.happens(0.5) }),
  };
};

const take: Generate = (random, known) => {
  known.serial += random.pick([0, 1, 1]);
  return {
    ...queue(random, known),
    ...lease(random, known),
    ...limit(random, known),
    ...maybe(random, 0.1, { wait: 1000 }),
    ...maybe(random, 0.5, { serial: Math.max(1, known.serial - random.pick([0, 0, 0, 2])) }),
  };
};

const held: Generate = (random, { claims }) => {
  const { ids, ...claim } = pickRecent(random, claims, 2) ?? { queue: 'a', claim: 1, ids: [1] };
  return { ...claim, ids: [...new Set([random.pick(ids), ...random.some(ids, 2)])] };
};

const release: Generate = (random, known) => {
  const as = random.pick(['retry', 'retry', 'dead', 'unused', 'unused']);
  const reason = random.pick(['it failed', 'a long reason '.repeat(10)]);
  return {
    ...held(random, known),
    as,
    ...(as !== 'dead' && maybe(random, 0.5, delay(random, known))),
    ...(as !== 'unused' && maybe(random, 0.6, { reason })),
  };
};

const configure: Generate = (random, known) => ({
  ...queue(random, known),
  ...maybe(random, 0.8, { maxAttempts: random.pick([1, 2, 2, 3, 5]) }),
  ...maybe(random, 0.5, { maxBytes: random.pick([500, 1 << 20, 1 << 20]) }),
  ...maybe(random, 0.5, { backoff: random.pick([0, 100, 5000]) }),
});

/** Names a job that was published or taken recently. */
function pickJob(random: Prng, { jobs }: Knowledge): Knowledge['jobs'][number] {
  return pickRecent(random, jobs, 20) ?? { queue: 'a', id: 1 };
}

const jobIds: Generate = (random, known) => {
  const { queue, id } = pickJob(random, known);
  return { queue, ids: [id, id + random.integer(1, 3)] };
};

const retry: Generate = (random, known) =>
  random.happens(0.5)
    ? jobIds(random, known)
    : { ...queue(random, known), ...maybe(random, 0.3, { from: pickJob(random, known).id }) };

const KEY_WRITES: Weighted = [
  [5, 'put', put],
  [2, 'delete', key],
  [3, 'cas', (...args) => ({ ...put(...args), ...expect(...args) })],
  [2, 'increment', (r, k) => ({ ...key(r, k), ...r.pick([{}, { by: -3 }, ttl(r, k)]) })],
  [2, 'expire', (r, k) => ({ ...key(r, k), ...maybe(r, 0.7, ttl(r, k)) })],
  [1, 'delete.range', (r, k) => (r.happens(0.3) ? { all: true } : bounds(r, k))],
];

const STEPS: Weighted = [
  ...KEY_WRITES,
  [2, 'get', key],
  [2, 'range', range],
  [8, 'queue.publish', publish],
  [4, 'queue.ack', held],
];

const txn: Generate = (random, known) => {
  const steps = (): readonly Fields[] =>
    Array.from({ length: random.integer(1, 3) }, () => choose(STEPS, random, known));
  const conditions = [{ ...key(random, known), ...expect(random, known) }];
  // biome-ignore lint/suspicious/noThenProperty: the protocol defines this field name
  return { then: steps(), ...maybe(random, 0.5, { if: conditions, else: steps() }) };
};

const WRITES: Weighted = [
  ...KEY_WRITES,
  [10, 'txn', txn],
  [12, 'lease.grant', ttl],
  [3, 'lease.keep', lease],
  [8, 'lease.revoke', (r, k) => ({ ...lease(r, k), ...maybe(r, 0.4, { unused: true }) })],
  [3, 'session.open', (r, k) => maybe(r, 0.5, ttl(r, k))],
  [1, 'session.keep', session],
  [1, 'session.close', session],
  [22, 'queue.publish', publish],
  [40, 'queue.take', take],
  [7, 'queue.ack', held],
  [22, 'queue.release', release],
  [5, 'queue.configure', configure],
  [3, 'queue.retry', retry],
  [3, 'queue.remove', jobIds],
  [2, 'queue.purge', (r, k) => ({ ...queue(r, k), ...maybe(r, 0.7, { state: r.pick(STATES) }) })],
  [1, 'queue.pause', queue],
  [3, 'queue.resume', queue],
  [1, 'queue.delete', queue],
];

const getJob: Generate = (random, known) => {
  const { queue, id } = pickJob(random, known);
  return { queue, job: id };
};

const listJobs: Generate = (random, known) => ({
  ...queue(random, known),
  state: random.pick(STATES),
  ...limit(random, known),
  ...maybe(random, 0.3, known.cursor),
});

const listChanges: Generate = (random, known) => ({
  since: Math.max(0, known.rev - random.pick([3, 10, 300])),
  ...limit(random, known),
  ...maybe(random, 0.5, { prefix: 'k/', withLeases: true }),
});

const READS: Weighted = [
  [1, 'get', (r, k) => ({ ...key(r, k), ...maybe(r, 0.5, { withTtl: true }) })],
  [1, 'range', range],
  [1, 'changes', listChanges],
  [1, 'lease.get', lease],
  [
    1,
    'lease.list',
    (r, k) => ({ ...limit(r, k), ...maybe(r, 0.3, { from: k.leases.at(-2) ?? 0 }) }),
  ],
  [1, 'queue.info', queue],
  [1, 'queue.list', (r, k) => ({ ...limit(r, k), from: r.pick(QUEUES) })],
  [4, 'queue.dead', (r, k) => ({ ...queue(r, k), ...limit(r, k), ...maybe(r, 0.2, { from: 50 }) })],
  [4, 'queue.get', getJob],
  [4, 'queue.jobs', listJobs],
];

export const generateWrite: Generate = (random, known) => choose(WRITES, random, known);
export const generateRead: Generate = (random, known) => choose(READS, random, known);

export function generateOperation(op: string, random: Prng, known: Knowledge): Fields {
  return choose(
    WRITES.filter(([, name]) => name === op),
    random,
    known,
  );
}

const ONE_JOB = { op: 'queue.publish', queue: 'a', values: [1] } as const;

/** Release 0.5.0 cannot apply these requests, so no leader may accept them before version 7. */
export const NEWER_REQUESTS: readonly Fields[] = [
  { ...ONE_JOB, key: 'k' },
  { ...ONE_JOB, key: 'k', repeat: { every: 1000 } },
  { ...ONE_JOB, maxAttempts: 2 },
  { op: 'txn', else: [{ ...ONE_JOB, key: 'k' }] },
  { op: 'txn', else: [{ op: 'queue.remove', queue: 'a', ids: [1] }] },
  { op: 'queue.take', queue: 'a', lease: 1, worker: 'host:1' },
  { op: 'queue.take', queue: 'a', lease: 1, prefetch: 1 },
  { op: 'queue.configure', queue: 'a', keepDead: { count: 1 } },
  { op: 'queue.get', queue: 'a', key: 'k' },
  { op: 'queue.remove', queue: 'a', key: 'k' },
  { op: 'queue.plan', serials: [1], times: [1] },
];
