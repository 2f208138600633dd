/** The requests of `npm run benchmark -- heavy`, and the keys that they need. */
import { Raw } from '../lib/protocol/msgpack/raw.ts';

export type HeavyRequest = { readonly op: string; readonly [argument: string]: unknown };

export type HeavyLoad = {
  /** Requests that are sent before each round, and are not measured. */
  readonly prepare?: () => readonly HeavyRequest[];
  /** A topic that has a subscriber during the load. */
  readonly topic?: string;
  /** The requests, which are sent in one frame. */
  readonly requests: () => readonly HeavyRequest[];
};

export const PAGE_KEYS = 10_000;
export const SMALL_KEYS = 4 * PAGE_KEYS;
/** With this value, a whole page fits into the 1 MiB of a reply. */
export const SMALL_VALUE = 'v'.repeat(90);

const STEPS = 128;
const LARGE_KEYS = 8;
const RECORDS = times(2000, (id) => ({ id, name: `item ${id}`, on: true }));
const MAP = Object.fromEntries(times(5000, (i) => [`user${i}`, i]));
const REORDERED = RECORDS.map(({ id, name, on }) => ({ on, name, id }));

export function times<Item>(count: number, create: (i: number) => Item): Item[] {
  return Array.from({ length: count }, (_, i) => create(i));
}

export function keyOf(prefix: string, i: number): string {
  return prefix + String(i).padStart(6, '0');
}

function puts(prefix: string, count: number, value: unknown = SMALL_VALUE): HeavyRequest[] {
  return times(count, (i) => ({ op: 'put', key: keyOf(prefix, i), value }));
}

function txn(steps: readonly HeavyRequest[], conditions: readonly object[] = []): HeavyRequest[] {
  // biome-ignore lint/suspicious/noThenProperty: the protocol defines this field name
  return [{ op: 'txn', if: conditions, then: steps }];
}

/** Returns a map that repeats 128 keys. It lets a small request cause the longest comparison. */
function repeatKeys(count: number): Raw {
  const entries = times(count, (i) => [i % 128, 0]).flat();
  return new Raw(Buffer.from([0xde, count >> 8, count & 0xff, ...entries]));
}

/** The large values come first, so that their revisions are known. */
export function listInitialPuts(): readonly HeavyRequest[] {
  return [
    ...puts('large/', LARGE_KEYS, Buffer.alloc(1_000_000)),
    { op: 'put', key: 'records', value: RECORDS },
    { op: 'put', key: 'document', value: times(20, () => RECORDS) },
    { op: 'put', key: 'repeated', value: repeatKeys(32_000) },
    { op: 'put', key: 'map', value: MAP },
    ...puts('k/', SMALL_KEYS),
  ];
}

const range = (first: number, limit: number) => ({ op: 'range', from: keyOf('k/', first), limit });
const cas = (key: string, value: unknown) => ({ op: 'cas', key, expect: { value }, value: 1 });
const DELETE = { op: 'delete.range', prefix: 'd/' };
/** The snapshot moves the keys to the database file, where deleting them takes tombstones. */
const DELETION = {
  prepare: () => [...puts('d/', PAGE_KEYS), { op: 'snapshot' }],
  requests: () => [DELETE],
};

/** @param firstRev The revision of the first initial put. */
export function defineLoads(firstRev: number): Readonly<Record<string, HeavyLoad>> {
  const hasRev = (i: number) => ({ key: keyOf('large/', i), expect: { rev: firstRev + i } });
  const revConditions = times(STEPS, (i) => hasRev(i % LARGE_KEYS));
  const valueConditions = times(16, () => ({ key: 'records', expect: { value: REORDERED } }));
  const keyRanges = times(STEPS, (i) => ({ ...range(i * 100, 100), keysOnly: true }));
  const outdated = [...RECORDS.slice(0, -1), { ...RECORDS.at(-1), on: false }];
  return {
    ranges: { requests: () => times(4, (i) => range(i * PAGE_KEYS, PAGE_KEYS)) },
    'more-ranges': { requests: () => times(16, (i) => range(i * 2000, PAGE_KEYS)) },
    changes: { requests: () => [{ op: 'changes', since: firstRev + 100, limit: PAGE_KEYS }] },
    gets: {
      requests: () => times(16_000, (i) => ({ op: 'get', key: keyOf('k/', i), withTtl: true })),
    },
    'txn-ranges': { requests: () => txn(keyRanges) },
    'txn-put-ranges': { requests: () => txn([...puts('a/', 1), ...keyRanges.slice(1)]) },
    'txn-revs': { requests: () => txn([], revConditions) },
    'txn-reordered': { requests: () => txn([], valueConditions) },
    'txn-cas': { requests: () => txn(times(16, () => cas('records', outdated))) },
    'txn-cas-map': { requests: () => txn(times(16, () => cas('map', { ...MAP, user4999: -1 }))) },
    'large-cas': {
      requests: () => [
        cas(
          'document',
          times(20, () => outdated),
        ),
      ],
    },
    increments: {
      requests: () => times(PAGE_KEYS, (i) => ({ op: 'increment', key: keyOf('n/', i) })),
    },
    'txn-jobs': {
      requests: () =>
        txn(times(10, () => ({ op: 'queue.publish', queue: 'q', values: times(1000, String) }))),
    },
    'txn-repeated-keys': {
      requests: () =>
        txn(
          [],
          times(STEPS, () => ({ key: 'repeated', expect: { value: repeatKeys(128) } })),
        ),
    },
    delete: DELETION,
    'delete-watched': { ...DELETION, topic: 'batch.2.d/' },
    'delete-events': { ...DELETION, topic: 'kv.d/' },
    'delete-ranges': {
      ...DELETION,
      requests: () =>
        txn([DELETE, ...times(STEPS - 1, () => ({ op: 'range', prefix: 'd/', limit: 1 }))]),
    },
  };
}
