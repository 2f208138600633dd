import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { addClient, createClusterKeys } from '../../../lib/auth/edit-keys.ts';
import { connect } from '../../../lib/client/client.ts';
import { hasFeature } from '../../../lib/raft/membership/cluster-version.ts';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { createConfig } from '../../../streams/index.ts';
import { runNode } from '../../../streams/startup/run-node.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';

const DENIED = { code: 'UNAUTHORIZED' };

async function start(t: ExecutionContext, runtime: string) {
  const root = temporaryDirectory(t);
  const keys = join(root, 'keys');
  createClusterKeys(keys);
  for (const role of ['read', 'write'] as const)
    addClient(keys, role, role, { publicFile: null, outputDirectory: root });
  const node = await freeAddress(1);
  const config = createConfig({
    runtime,
    data: temporaryDirectory(t),
    nodes: [node],
    access: { keys },
  });
  const running = await runNode(config, 1, SILENT);
  t.teardown(() => running.stop());
  const connectAs = (name: string) => {
    const file = join(root, `${name}.key_secret`);
    const client = connect({ endpoints: [node.client], keys: file, timeoutMs: 30_000 });
    t.teardown(() => client.close());
    return client;
  };
  const [reader, writer] = [connectAs('read'), connectAs('write')];
  await eventually(async () =>
    hasFeature((await writer.status()).clusterVersion ?? 0, 'deadLetterQueues'),
  );
  return { reader, writer };
}

test('only a key that may publish can name a dead letter queue', async (t) => {
  const { reader, writer } = await start(t, 'async');
  const settings = { deadLetterQueue: 'failed' };
  await t.throwsAsync(reader.queue('failed').publish(1), DENIED);
  await t.throwsAsync(reader.queue('q').configure(settings), DENIED);
  t.deepEqual(await writer.queues(), []);
  await writer.queue('failed').publish(1);
  t.like(await writer.queue('q').configure(settings), settings);
});

for (const runtime of ['async', 'threaded']) {
  test(`the operations that the leader logs need the role admin (${runtime})`, async (t) => {
    const { writer } = await start(t, runtime);
    for (const [op, args] of [
      ['queue.forward', { room: 0 }],
      ['queue.trim', { queue: 'q', keep: 0 }],
      ['queue.plan', { serials: [1], times: [1] }],
    ] as const)
      await t.throwsAsync(writer.request(op, args), { ...DENIED, message: /the admin role/ }, op);
  });
}
