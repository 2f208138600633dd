import type { Client } from '../lib/client/client.ts';

export type PhaseContext = {
  readonly client: Client;
  /** The number of keys. */
  readonly size: number;
  /** Kills the node and starts it again. */
  readonly restart: () => Promise<void>;
};

/** A part of the workload. It continues on the database that the earlier ones have left. */
export type Phase = readonly [name: string, run: (context: PhaseContext) => Promise<unknown>];

const SLOW = { timeoutMs: 120_000 };
const OUTSTANDING = 1000;
/** The default page of a range, and the most keys that one request may read or delete. */
const PAGE_KEYS = 1000;
const RANGE_KEYS_MAX = 10_000;
/** A million values of this size fill a journal of 256 MiB. */
const VALUE = 'v'.repeat(240);
const LARGE_VALUE = 'v'.repeat(500_000);

export function keyOf(prefix: string, number: number): string {
  return `${prefix}/${String(number).padStart(8, '0')}`;
}

/** Runs `count` requests, with `outstanding` of them at a time. */
export async function repeat(
  count: number,
  request: (i: number) => Promise<unknown>,
  outstanding = OUTSTANDING,
): Promise<void> {
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < count) await request(next++);
  };
  await Promise.all(Array.from({ length: outstanding }, work));
}

/** Writes every key once, in scattered order. */
function putAll({ client, size }: PhaseContext): Promise<void> {
  return repeat(size, (i) => client.put(keyOf('keys', (i * 7919) % size), VALUE, SLOW));
}

async function churn({ client, size }: PhaseContext): Promise<void> {
  for (let first = 0; first < size; first += 2000) {
    await repeat(2000, (i) => client.put(keyOf('jobs', first + i), 1, SLOW));
    await client.deleteRange(keyOf('jobs', first), keyOf('jobs', first + 2000), SLOW);
    await client.request('range', { prefix: 'jobs/', limit: 1 }, SLOW);
  }
}

async function scan({ client }: PhaseContext, limit: number): Promise<void> {
  await client.count('keys/', SLOW);
  for (const options of [{}, { reverse: true }, { keysOnly: true }]) {
    await client.request('range', { prefix: 'keys/', limit, ...options }, SLOW);
  }
}

async function defragmentUnderLoad({ client, size }: PhaseContext): Promise<void> {
  let isDone = false;
  const write = async (): Promise<void> => {
    for (let round = 0; !isDone; round += 1) {
      await repeat(200, (i) => client.put(keyOf('keys', ((round + i) * 7919) % size), VALUE, SLOW));
    }
  };
  const defragmented = client.request('defrag', {}, SLOW).finally(() => {
    isDone = true;
  });
  await Promise.all([write(), defragmented]);
}

/** Deletes the first or the second half of the keys, `step` at a time. */
async function deleteHalf({ client, size }: PhaseContext, half: 0 | 1, step: number) {
  for (let first = (half * size) / 2; first < ((half + 1) * size) / 2; first += step) {
    await client.deleteRange(keyOf('keys', first), keyOf('keys', first + step), SLOW);
    await client.request('range', { prefix: 'keys/', limit: 1 }, SLOW);
  }
}

async function useLargeValues({ client, size }: PhaseContext): Promise<void> {
  const { rev: since } = await client.put('before', 1, SLOW);
  await repeat(size / 2500, (i) => client.put(keyOf('large', i), LARGE_VALUE, SLOW), 2);
  await client.request('changes', { since, prefix: 'none/' }, SLOW);
  await client.request('range', { prefix: 'large/', keysOnly: true }, SLOW);
  await client.deletePrefix('large/', SLOW);
  await client.snapshot(SLOW);
}

async function expire({ client, size }: PhaseContext): Promise<void> {
  const count = size / 10;
  const endsAt = performance.now() + count / 10;
  await repeat(count, (i) => {
    const ttlMs = Math.max(1000, Math.round(endsAt - performance.now()));
    return client.put(keyOf('expiring', (i * 7919) % count), 1, { ...SLOW, ttlMs });
  });
  await client.snapshot(SLOW);
  while ((await client.count('expiring/', SLOW)) > 0) await new Promise((r) => setTimeout(r, 500));
}

export const PHASES: readonly Phase[] = [
  ['start and warm up', (context) => churn({ ...context, size: 20_000 })],
  ['put and delete new keys', churn],
  ['fill the journal', putAll],
  ['restart and replay', ({ restart }) => restart()],
  ['overwrite during flushes', putAll],
  ['snapshot', ({ client }) => client.snapshot(SLOW)],
  ['count, and read 1,000 keys', (context) => scan(context, PAGE_KEYS)],
  ['read 10,000 keys', (context) => scan(context, RANGE_KEYS_MAX)],
  ['defragment under load', defragmentUnderLoad],
  ['delete ranges of 1,000', (context) => deleteHalf(context, 0, PAGE_KEYS)],
  ['delete ranges of 10,000', (context) => deleteHalf(context, 1, RANGE_KEYS_MAX)],
  ['large values', useLargeValues],
  ['expire keys at once', expire],
];
