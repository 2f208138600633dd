/** Follows "Backing up embedded nodes" of docs/operating.md. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { defineMachine, replicate, startNode } from '../../../streams/index.ts';
import { planCluster } from '../../integration/machine/embedding.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { Terminal } from '../package/terminal.ts';
import { readBlocks } from '../systemd/recipe.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));
const MANUAL = readBlocks(
  'Backing up embedded nodes',
  ['restore', 'recover', 'restoreSnapshot'],
  readFileSync('docs/operating.md', 'utf8'),
);

/** Runs `commands` in `directory`, which also stands in for /var/lib, and returns their output. */
async function follow(directory: string, commands: string): Promise<string> {
  await using terminal = new Terminal(directory);
  await terminal.type(`npx() { shift; '${process.execPath}' '${MAIN}' "$@"; }
    ${commands.replaceAll('/var/lib', directory)}`);
  return terminal.lines.join('\n');
}

test.serial('a single node starts from its backup with unchanged options', async (t) => {
  const directory = temporaryDirectory(t);
  const options = {
    data: join(directory, '.raftmq'),
    logger: (await planCluster(t)).common.logger,
  };
  const before = await startNode(options);
  await before.client.put('greeting', 'hello');
  await before.stop();
  await follow(directory, MANUAL.restore);
  await using after = await startNode(options);
  t.is((await after.client.get('greeting')).value, 'hello');
});

test.serial('the last of three replicas is recovered, and grows to three again', async (t) => {
  const [directory, cluster] = [temporaryDirectory(t), await planCluster(t, 3)];
  const optionsOf = (id: number) => ({
    ...cluster.options(id),
    data: join(directory, id === 1 ? 'mailer' : `lost-${id}`),
  });
  const nodes = await Promise.all([1, 2, 3].map((id) => startNode(optionsOf(id))));
  await nodes[0]?.client.put('greeting', 'hello');
  await Promise.all(nodes.map((node) => node.stop()));
  const { data, logger } = optionsOf(1);
  const output = await follow(directory, MANUAL.recover);
  t.true(output.includes(`{ data: '${data}' }`), output);
  const survivor = await startNode({ data, logger });
  t.is((await survivor.client.get('greeting')).value, 'hello');
  await survivor.stop();

  await using stack = new AsyncDisposableStack();
  for (const id of [1, 2, 3]) {
    const empty = id === 1 ? {} : { data: join(directory, `new-${id}`) };
    const node = stack.use(await startNode({ ...optionsOf(id), ...empty, autoJoin: true }));
    await node.ready;
    t.is((await node.client.get('greeting')).value, 'hello');
  }
});

test.serial('the snapshot of one replica of a machine becomes a single node', async (t) => {
  const [directory, cluster] = [temporaryDirectory(t), await planCluster(t, 3)];
  const bank = defineMachine({
    name: 'bank',
    initial: () => ({ total: 0 }),
    commands: { add: (state, amount: number) => (state.total += amount) },
  });
  const dataOf = (id: number) => join(directory, id === 1 ? 'bank.old' : `lost-${id}`);
  const replicas = await Promise.all(
    [1, 2, 3].map((id) => replicate(bank, { ...cluster.options(id), data: dataOf(id) })),
  );
  await replicas[0]?.commands.add(5);
  await Promise.all(replicas.map((replica) => replica.stop()));
  await follow(directory, MANUAL.restoreSnapshot);
  const { logger } = cluster.common;
  await using survivor = await replicate(bank, { data: join(directory, 'bank'), logger });
  t.is(await survivor.commands.add(1), 6);
});
