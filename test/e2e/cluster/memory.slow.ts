import { fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import test from 'ava';
import { eventually } from '../../support/wait.ts';
import { readProcess } from '../soak/process-usage.ts';
import { processCluster, retryUntilDone } from '../support/cluster.ts';

const STALLED_CLIENT = new URL('../soak/programs/stalled-client.js', import.meta.url);
const KEY = 'stalled/client/large/value';
const VALUE_BYTES = 1_000_000;
/** A node that has worked keeps more compiled code, and a larger young generation. */
const WARM_UP_MIB = 32;

const { header } = process.report.getReport() as { header: { glibcVersionRuntime?: string } };
const testWithGlibc = header.glibcVersionRuntime ? test : test.skip;

for (const runtime of ['async', 'threaded']) {
  testWithGlibc(`a node returns the memory that a stalled client took (${runtime})`, async (t) => {
    const cluster = await processCluster(t, { nodes: 1, deferStart: true });
    cluster.boot(1, '--runtime', runtime);
    const client = cluster.client();
    const write = () => retryUntilDone(() => client.put(KEY, randomBytes(VALUE_BYTES)));
    const measureMib = (): number => Number(readProcess(Number(cluster.pid(1)))?.memoryMib);
    await write();
    const before = measureMib();

    const { client: endpoint, events } = cluster.address(1);
    const stalled = fork(STALLED_CLIENT, [endpoint, events, KEY, '200']);
    t.teardown(() => stalled.kill('SIGKILL'));
    await once(stalled, 'message');
    // The reset shows that the node has held 64 MiB of events, besides the replies.
    const isReset = (): boolean => cluster.log(1).includes('reset-subscribers');
    await eventually(() => write().then(isReset), 'the event port was not reset', 120_000);

    stalled.kill('SIGKILL');
    const failure = `the node did not return from ${measureMib()} to about ${before} MiB`;
    await eventually(() => measureMib() <= before + WARM_UP_MIB, failure, 120_000);
    t.notRegex(cluster.log(1), /ExperimentalWarning/);
  });
}
