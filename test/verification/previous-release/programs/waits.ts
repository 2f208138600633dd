/** A service that waits for locks, results and idle queues, with timeouts and a shared signal. */
import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { type Client, connect, type RequestOptions } from 'raftmq';
import { startNode } from 'raftmq/node';
import { check, createDirectory, LIMIT_MS, times, until } from './support.ts';

const data = createDirectory();
const node = await startNode({ data });
const client = connect({ data, timeoutMs: LIMIT_MS });
const reports = client.queue<number>('reports');
await reports.configure({ keepCompleted: { count: 100 } });
const { id } = await reports.publish(7);
const lock = await client.lock('report', { ttlMs: LIMIT_MS });

/** Starts a wait for the lock, the result and the queue. Each resolves with its error's code or name. */
function startWaits(caller: Client, options: RequestOptions): Promise<unknown[]> {
  const queue = caller.queue('reports');
  const waits = [caller.lock('report', options), queue.result(id, options), queue.idle(options)];
  const describe = ({ code, name }: NodeJS.ErrnoException): string =>
    typeof code === 'string' ? code : name;
  return Promise.all(waits.map((wait) => wait.then(() => 'resolved', describe)));
}

function untilLockHasWaiters(count: number): Promise<void> {
  return until(async () => (await client.prefix('locks/report/')).entries.length === count + 1);
}

await check('a timeout, a signal and close each end every kind of wait', async () => {
  const caller = connect({ data, timeoutMs: LIMIT_MS });
  assert.deepEqual(await startWaits(caller, { timeoutMs: 300 }), ['TIMEOUT', 'TIMEOUT', 'TIMEOUT']);
  await untilLockHasWaiters(0);

  const shutdown = new AbortController();
  const aborted = startWaits(caller, { signal: shutdown.signal });
  const closed = startWaits(caller, {});
  await untilLockHasWaiters(2);
  shutdown.abort();
  assert.deepEqual(await aborted, ['AbortError', 'ABORTED', 'ABORTED']);
  await caller.close();
  assert.deepEqual(await closed, ['CLOSED', 'CLOSED', 'CLOSED']);
  await untilLockHasWaiters(0);
});

await check('waits that share a signal get their results, and leave no listener', async () => {
  const { signal } = new AbortController();
  const jobs = await Promise.all(times(30, (i) => reports.publish(i)));
  const results = Promise.all(jobs.map((job) => reports.result(job.id, { signal })));
  const idle = reports.idle({ signal });
  const turns = times(5, async () => (await client.lock('report', { signal })).release());
  await untilLockHasWaiters(5);
  const worker = reports.work(({ value }) => 2 * value, { concurrency: 4, ttlMs: LIMIT_MS });
  await Promise.all([lock.release(), idle, ...turns]);
  assert.deepEqual(
    await results,
    times(30, (i) => 2 * i),
  );
  await worker.close();
  assert.deepEqual(getEventListeners(signal, 'abort'), []);
});

await client.close();
await node.stop();
