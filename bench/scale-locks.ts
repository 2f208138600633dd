/** The lock rows of the scale benchmark: an idle waiter, and a long queue. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect } from '../lib/client/client.ts';

type CountRequests = () => Promise<number>;

type ScaleRow = {
  readonly name: string;
  readonly size: number;
  /** Node settings in addition to the defaults. */
  readonly settings?: object;
  run(endpoints: readonly string[], size: number, countRequests: CountRequests): Promise<string>;
};

/** A long TTL keeps lease renewals out of the request counts. */
const TTL = { ttlMs: 600_000 };
const HISTORY_REVS = 1000;
const WRITE_BATCH = 500;
const IDLE_SECONDS = 5;

export const LOCK_ROWS: readonly ScaleRow[] = [
  {
    name: 'waiter behind an old holder',
    size: 50_000,
    settings: { db: { historyRevs: HISTORY_REVS } },
    run: (endpoints, size, countRequests) =>
      withClients(endpoints, (holder, waiter) =>
        measureOldHolder(holder, waiter, size, countRequests),
      ),
  },
  {
    name: 'waiters on one lock',
    size: 2000,
    run: (endpoints, size, countRequests) =>
      withClients(endpoints, (holder, waiters) =>
        measureQueue(holder, waiters, size, countRequests),
      ),
  },
];

async function withClients(
  endpoints: readonly string[],
  measure: (first: Client, second: Client) => Promise<string>,
): Promise<string> {
  const [first, second] = [connect({ endpoints }), connect({ endpoints })];
  try {
    return await measure(first, second);
  } finally {
    await Promise.all([first.close(), second.close()]);
  }
}

/** Measures the request rate of a waiter whose predecessor took the lock `size` writes ago. */
async function measureOldHolder(
  holder: Client,
  waiter: Client,
  size: number,
  countRequests: CountRequests,
): Promise<string> {
  const lock = await holder.lock('scale', TTL);
  for (let written = 0; written < size; written += WRITE_BATCH)
    await Promise.all(Array.from({ length: WRITE_BATCH }, (_, n) => holder.put(`pages/${n}`, n)));
  const acquired = waiter.lock('scale', TTL);
  await Promise.race([acquired, waitForQueue(holder, 2)]);
  const idleRate = await measureIdleRate(countRequests);
  await lock.release();
  await acquired;
  return `${idleRate} requests/s while waiting`;
}

/** Queues `size` waiters at once, and then lets each acquire and release the lock. */
async function measureQueue(
  holder: Client,
  waiters: Client,
  size: number,
  countRequests: CountRequests,
): Promise<string> {
  const lock = await holder.lock('scale', TTL);
  const readJoinCost = await startMeter(size, countRequests);
  const served = Promise.all(
    Array.from({ length: size }, async () => (await waiters.lock('scale', TTL)).release()),
  );
  await Promise.race([served, waitForQueue(holder, size + 1)]);
  const perWaiter = await readJoinCost();
  const idleRate = await measureIdleRate(countRequests);
  const readHandoverCost = await startMeter(size, countRequests);
  await lock.release();
  await served;
  return `${perWaiter} per waiter, ${await readHandoverCost()} per handover, ${idleRate} requests/s while waiting`;
}

/** Returns a function that formats the time and the requests since this call, per item. */
async function startMeter(
  items: number,
  countRequests: CountRequests,
): Promise<() => Promise<string>> {
  const requestsBefore = await countRequests();
  const startMs = performance.now();
  return async () => {
    const ms = (performance.now() - startMs) / items;
    const requests = ((await countRequests()) - requestsBefore) / items;
    return `${ms.toFixed(2)} ms and ${requests.toFixed(1)} requests`;
  };
}

async function measureIdleRate(countRequests: CountRequests): Promise<string> {
  await sleep(1000); // The last waiters are still opening their watches.
  const requestsBefore = await countRequests();
  await sleep(IDLE_SECONDS * 1000);
  return (((await countRequests()) - requestsBefore) / IDLE_SECONDS).toFixed(1);
}

async function waitForQueue(client: Client, length: number): Promise<void> {
  const args = { prefix: 'locks/scale/', countOnly: true };
  while (Number((await client.request('range', args))['count']) < length) await sleep(20);
}
