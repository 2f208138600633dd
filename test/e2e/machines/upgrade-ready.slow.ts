import { renameSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { raftmq } from '../../integration/cli/process.ts';
import { PATIENT } from '../../integration/machine/embedding.ts';
import { createV2, runVersion1, V2 } from '../../integration/machine/versions.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

test.serial(
  'replicas that restart together wait for the last one, and for the upgrade',
  async (t) => {
    const { start, stopAll } = await runVersion1(t, 3);
    await stopAll();
    const majority = await Promise.all([start(V2, 1), start(V2, 2)]);
    const histories = majority.map((node) => node.ready.then(() => node.queries.undeclared()));
    // The third starts only after the others have caught up without it.
    await majority[0].commands.add(1, PATIENT);
    const last = await start(V2, 3);
    histories.push(last.ready.then(() => last.queries.undeclared()));
    t.deepEqual(await Promise.all(histories), ['6', '6', '6']);
  },
);

test.serial('replicas are ready with the old state if a member stays down', async (t) => {
  const { start, stopAll } = await runVersion1(t, 3);
  await stopAll();
  const [first, second] = await Promise.all([start(V2, 1), start(V2, 2)]);
  await Promise.all([first.ready, second.ready]);
  t.like((await first.client.status()).machine, { enabled: 1, heldBackBy: [3] });
});

test.serial('ready rejects if the node stops while it waits for a member', async (t) => {
  const { start, stopAll } = await runVersion1(t, 3);
  await stopAll();
  const [first] = await Promise.all([start(V2, 1), start(V2, 2)]);
  await first.commands.add(1, PATIENT);
  await first.stop();
  await t.throwsAsync(first.ready, { code: 'CLOSED' });
});

test.serial('every replica is ready if the upgrade throws on one of them', async (t) => {
  const { start, stopAll } = await runVersion1(t, 3);
  await stopAll();
  const broken = createV2(() => {
    throw new Error('a bug');
  });
  const nodes = await Promise.all([start(V2, 1), start(V2, 2), start(broken, 3)]);
  await Promise.all(nodes.map((node) => node.ready));
  for (const node of nodes) {
    await t.throwsAsync(node.queries.undeclared(undefined, PATIENT), {
      message: /fails its trial \(.*a bug\)/,
    });
  }
});

for (const size of [1, 3]) {
  test.serial(`${size} restored from an older backup: ready waits for the upgrade`, async (t) => {
    const { start, stopAll, common, nodes } = await runVersion1(t, size);
    const directory = temporaryDirectory(t);
    const file = join(directory, 'old.backup');
    const run = async (...args: string[]) => {
      const { code, stderr } = await raftmq(t, ...args, '--data', common.data).finish();
      t.is(code, 0, stderr);
    };
    await run('backup', '--out', file);
    await stopAll();
    renameSync(common.data, join(directory, 'data'));
    await run('restore', file);
    const restored = await Promise.all(nodes.map(({ id }) => start(V2, id)));
    const histories = restored.map((node) => node.ready.then(() => node.queries.undeclared()));
    t.deepEqual(await Promise.all(histories), Array(size).fill('5'));
  });
}
