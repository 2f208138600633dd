import test from 'ava';
import { PATIENT } from './embedding.ts';
import { createV2, runVersion1, V1, V2 } from './versions.ts';

test('a single node is ready with the upgraded state', async (t) => {
  const { start, stopAll } = await runVersion1(t, 1);
  await stopAll();
  const node = await start(V2, 1);
  await node.ready;
  t.is(await node.queries.undeclared(undefined, PATIENT), '5');
});

test('a query that is declared in since waits for the upgrade without ready', async (t) => {
  const { start, stopAll } = await runVersion1(t, 1);
  await stopAll();
  t.is(await (await start(V2, 1)).queries.declared(undefined, PATIENT), '5');
});

test('a node is ready if its upgrade throws, and its queries name the cause', async (t) => {
  const { start, stopAll } = await runVersion1(t, 1);
  await stopAll();
  const broken = createV2(() => {
    throw new Error('a bug');
  });
  const node = await start(broken, 1);
  await node.ready;
  await t.throwsAsync(node.queries.undeclared(undefined, PATIENT), {
    code: 'FAILED',
    message:
      /version 1, because version 2 .* fails its trial \(.*a bug\).*since: { undeclared: 2 }/,
  });
});

test('replicas are ready one at a time in a rolling deployment and its rollback', async (t) => {
  const { start, nodes } = await runVersion1(t, 3);
  const replace = async (id: number, machine: unknown) => {
    await nodes[id - 1]?.stop();
    const node = await start(machine, id);
    nodes[id - 1] = node;
    await node.ready;
    return node;
  };
  const early = await replace(1, V2);
  await t.throwsAsync(early.queries.declared(undefined, PATIENT), {
    code: 'UNKNOWN_OP',
    message: /declared requires machine version 2, but version 1 is in effect/,
  });
  await t.throwsAsync(early.queries.undeclared(undefined, PATIENT), {
    code: 'FAILED',
    message: /version 2 is not in effect yet\. .*since: { undeclared: 2 }/,
  });
  t.is(await (await replace(1, V1)).commands.add(1, PATIENT), 6);
  await replace(1, V2);
  await replace(2, V2);
  t.is(await (await replace(3, V2)).queries.undeclared(undefined, PATIENT), '6');
});
