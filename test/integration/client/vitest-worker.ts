/** A worker thread that imitates Vitest: it leaves a client open and reports that it can be terminated. */
import { parentPort, workerData } from 'node:worker_threads';
import { connect } from '../../../lib/client/client.ts';

const listeners: (() => void)[] = [];
const onCleanup = (listener: () => void): number => listeners.push(listener);
Object.assign(globalThis, { __vitest_worker__: { onCleanup } });

const client = connect({ endpoints: [workerData], timeoutMs: 60_000 });
await client.watch().ready;
for (const listener of listeners) listener();
// The client must not open another socket in the meantime.
client.put('a', 1).catch(() => {});
client.watch();
setTimeout(() => parentPort?.postMessage('stopped'), 200);
