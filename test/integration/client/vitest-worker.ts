/**
 * A worker thread that imitates Vitest. It leaves a busy client open, and a node if it is given a runtime
 * instead of an endpoint. After Vitest's hook, it reports what would make a termination abort the process.
 */
import { createHook } from 'node:async_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { parentPort, workerData } from 'node:worker_threads';
import { Dealer } from 'zeromq';
import { connect } from '../../../lib/client/client.ts';

const listeners: (() => unknown)[] = [];
const onCleanup = (listener: () => unknown): number => listeners.push(listener);
Object.assign(globalThis, { __vitest_worker__: { onCleanup } });

async function startCluster() {
  const { testCluster } = await import('../../../lib/testing/index.ts');
  return await testCluster({ size: 1, settings: { runtime: workerData.runtime } });
}

const cluster = workerData.runtime ? await startCluster() : null;
const endpoints = cluster?.endpoints ?? [workerData.endpoint];
const client = connect({ endpoints, timeoutMs: 60_000 });
await client.watch().ready;
setInterval(() => client.put('a', 'x'.repeat(1000)).catch(() => {}), 5);
await client.put('a', 1);
let isNodeRunning = cluster !== null;
void cluster?.nodes[0]?.closed.then(() => (isNodeRunning = false));

await Promise.all(listeners.map((listener) => listener()));
const report = { isNodeRunning, opened: 0, sent: 0 };
// zeromq.js creates an asynchronous resource of this type for each socket.
createHook({ init: (_, type) => void (type === 'Socket' && report.opened++) }).enable();
Object.defineProperty(Dealer.prototype, 'send', { value: async () => void report.sent++ });
client.watch();
connect({ endpoints })
  .get('a')
  .catch(() => {});
await sleep(200);
parentPort?.postMessage(report);
