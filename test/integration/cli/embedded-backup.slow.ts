import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { createClusterKeys } from '../../../lib/auth/edit-keys.ts';
import { freeAddress, freePorts } from '../../../lib/util/free-ports.ts';
import {
  createConfig,
  defineMachine,
  type ReplicateOptions,
  replicate,
  runNode,
  SILENT,
  startNode,
} from '../../../streams/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { command } from './command.ts';

const counter = defineMachine({
  name: 'counter',
  initial: () => ({ total: 0 }),
  commands: { add: (state, amount: number) => (state.total += amount) },
  queries: { total: (state) => state.total },
});

/** Runs a command that must succeed, and returns its output. */
async function raftmq(...argv: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await command(...argv).finish();
  if (code !== 0) throw new Error(`${argv.join(' ')} exited with ${code}: ${stdout}${stderr}`);
  return stdout;
}

function createPaths(t: ExecutionContext): (name: string) => string {
  const root = temporaryDirectory(t);
  return (name) => join(root, name);
}

/** Returns the options that the output of `restore` or `recover` advises, one per node. */
function readAdvice(stdout: string): readonly ReplicateOptions[] {
  const lines = stdout.split('\n').filter((line) => line.startsWith('  {'));
  return lines.map((line) => new Function(`return ${line}`)());
}

async function start(t: ExecutionContext, options: ReplicateOptions) {
  const node = await startNode({ logger: SILENT, ...options });
  t.teardown(() => node.stop().catch(() => {}));
  return node;
}

async function createMembers(): Promise<Record<number, string>> {
  const [first = 0] = await freePorts(9);
  return { 1: `127.0.0.1:${first}`, 2: `127.0.0.1:${first + 3}`, 3: `127.0.0.1:${first + 6}` };
}

const IDS = [1, 2, 3];

for (const cluster of ['local', 'mailer']) {
  test.serial(`a single node of the cluster ${cluster} is backed up and restored`, async (t) => {
    const path = createPaths(t);
    createClusterKeys(path('keys'));
    const settings = cluster === 'local' ? {} : { cluster, 'access.keys': path('keys') };
    const node = await start(t, { data: path('data'), settings });
    await node.client.queue('emails').publish('first');
    const { history } = await node.client.status();
    await raftmq('backup', '--data', path('data'), '--out', path('running'));
    await raftmq('backup', path('data'), '--out', path('positional'));
    await node.client.queue('emails').publish('second');
    await node.stop();
    await raftmq('backup', '--data', path('data'), '--out', path('stopped'));
    t.regex(await raftmq('doctor', '--data', path('data')), /healthy/);

    for (const [name, ready] of Object.entries({ running: 1, positional: 1, stopped: 2 })) {
      const data = path(`from-${name}`);
      const advice = readAdvice(await raftmq('restore', path(name), '--data', data));
      t.deepEqual(advice, [{ data, ...(cluster !== 'local' && { settings: { cluster } }) }]);
      t.regex(await raftmq('doctor', data), /healthy/);
      const restored = await start(t, { data, settings });
      t.like(await restored.client.queue('emails').info(), { ready });
      t.not((await restored.client.status()).history, history);
    }
  });
}

test.serial('a machine is backed up and restored, running or stopped', async (t) => {
  const path = createPaths(t);
  await using replica = await replicate(counter, { data: path('data') });
  await replica.commands.add(5);
  await raftmq('backup', '--data', path('data'), '--out', path('running'));
  await replica.commands.add(1);
  await replica.stop();
  await raftmq('backup', '--data', path('data'), '--out', path('stopped'));
  for (const [name, total] of Object.entries({ running: 5, stopped: 6 })) {
    await raftmq('restore', path(name), '--data', path(`from-${name}`));
    await using restored = await replicate(counter, { data: path(`from-${name}`) });
    t.is(await restored.commands.add(0), total);
  }
});

test.serial('restore refuses a directory that a node uses, and changes nothing', async (t) => {
  const path = createPaths(t);
  const node = await start(t, { data: path('data') });
  await node.client.put('a', 1);
  await raftmq('backup', '--data', path('data'), '--out', path('backup'));
  const members = { 7: `${(await createMembers())[1]}` };
  const seventh = await start(t, { data: path('seventh'), members });
  const restore = (name: string, ...flags: string[]) =>
    command('restore', path('backup'), '--data', path(name), ...flags).finish();
  for (const name of ['data', 'seventh']) {
    const { code, stderr } = await restore(name);
    t.is(code, 1);
    t.regex(stderr, /a node is running in .*: specify a new directory .* shares the node/);
  }
  await seventh.stop();
  t.regex((await restore('seventh')).stderr, /already holds node 7/);
  t.false(existsSync(path('seventh/1')));
  t.regex(
    (await restore('new', '--id', '9')).stderr,
    /unknown node; the voters in the backup are 1/,
  );
  t.like(await node.client.get('a'), { value: 1 });
});

test.serial('three replicas are restored with their options, and reject an old one', async (t) => {
  const path = createPaths(t);
  const members = await createMembers();
  const options = (name: string, id: number): ReplicateOptions => {
    return {
      data: path(`${name}-${id}`),
      id,
      members,
      autoJoin: true,
      settings: { cluster: 'mailer' },
    };
  };
  const old = await Promise.all(IDS.map((id) => start(t, options('old', id))));
  await old[0]?.client.queue('emails').publish('kept', { timeoutMs: 30_000 });
  await raftmq('backup', '--data', path('old-2'), '--out', path('backup'));
  await old[0]?.client.put('later', 1);
  await Promise.all(old.map((node) => node.stop()));

  for (const id of IDS) {
    const stdout = await raftmq(
      'restore',
      path('backup'),
      '--data',
      path(`new-${id}`),
      '--id',
      `${id}`,
    );
    t.like(options('new', id), readAdvice(stdout)[0] as object);
  }
  const stale = await start(t, options('old', 3));
  const [first] = await Promise.all([1, 2].map((id) => start(t, options('new', id))));
  await t.throwsAsync(stale.closed, { message: /mismatch/ });
  const third = await start(t, options('new', 3));
  await third.ready;
  t.like(await third.client.queue('emails').info(), { ready: 1 });
  t.like(await first?.client.get('later'), { found: false });

  const all = await raftmq('restore', path('backup'), '--data', path('all'), '--cluster', 'copy');
  t.like(
    readAdvice(all),
    IDS.map((id) => ({ id, settings: { cluster: 'copy' } })),
  );
});

test.serial('restore asks for --id if the replicas were on several hosts', async (t) => {
  const path = createPaths(t);
  const node = await start(t, { data: path('data') });
  await node.client.put('a', 1);
  await raftmq('backup', '--data', path('data'), '--out', path('backup'));
  // The restored directories are never started, so nothing connects to these names.
  const nodes = IDS.map((id) => {
    const [peer, client, events] = [0, 1, 2].map((i) => `tcp://mailer-${id}.invalid:${7610 + i}`);
    return { id, peer, client, events };
  });
  await raftmq(
    'restore',
    path('backup'),
    '--data',
    path('hosts'),
    '--nodes',
    JSON.stringify(nodes),
  );
  await raftmq('backup', path('hosts/1'), '--as-is', '--out', path('spread'));
  const { code, stderr } = await command('restore', path('spread'), '--data', path('x')).finish();
  t.is(code, 2);
  t.regex(stderr, /several hosts .*; run this command on each host with its --id/);
  await raftmq('restore', path('spread'), '--data', path('x'), '--nodes', '1');
  t.deepEqual(listNodes(path('x')), ['1']);
});

function listNodes(data: string): readonly string[] {
  return readdirSync(data).filter((name) => /^\d+$/.test(name));
}

test.serial('a backup of a configured cluster is restored as the default nodes', async (t) => {
  const path = createPaths(t);
  const { peer, client: events, events: client } = await freeAddress(1);
  const config = {
    cluster: 'orders',
    data: path('data'),
    nodes: [{ id: 1, peer, client, events }],
  };
  writeFileSync(path('config.json'), JSON.stringify(config));
  const node = await runNode(createConfig(config), 1, SILENT);
  t.teardown(() => node.stop());
  await raftmq('put', 'a', '1', '--config', path('config.json'), '--timeout', '30000');
  await raftmq('backup', '--data', path('data'), '--out', path('backup'));
  const stdout = await raftmq('restore', '--in', path('backup'), '--data', path('new'));
  t.regex(stdout, /node 5 of cluster "local".*\nTo start the cluster, run: .*start .*--data=/);
  t.deepEqual(listNodes(path('new')), ['1', '2', '3', '4', '5']);
  const sameName = ['restore', path('backup'), '--data', path('x'), '--cluster', 'orders'];
  t.regex((await command(...sameName).finish()).stderr, /needs a different name/);
});

test.serial('one of three replicas is recovered, runs alone, and grows again', async (t) => {
  const path = createPaths(t);
  const members = await createMembers();
  const options = (name: string, id: number): ReplicateOptions => {
    return { data: path(name), id, members, autoJoin: true, settings: { cluster: 'mailer' } };
  };
  const old = await Promise.all(IDS.map((id) => start(t, options(`old-${id}`, id))));
  await old[2]?.client.queue('emails').publish('kept', { timeoutMs: 30_000 });
  await raftmq('backup', '--data', path('old-3'), '--out', path('caught-up'));
  await Promise.all(old.map((node) => node.stop()));
  for (const name of ['old-1', 'old-2']) rmSync(path(name), { recursive: true });
  t.regex(await raftmq('doctor', '--data', path('old-3')), /healthy/);

  const stdout = await raftmq('recover', path('old-3'), '--data', path('new'), '--yes');
  const alone = await start(t, readAdvice(stdout)[0] as ReplicateOptions);
  t.is(alone.id, 3);
  await alone.client.queue('emails').publish('added');
  await alone.stop();

  await start(t, options('new', 3));
  const [joined] = await Promise.all([1, 2].map((id) => start(t, options(`new-${id}`, id))));
  await eventually(async () => {
    const listed = (await joined?.client.members())?.members ?? [];
    return listed.filter(({ role }) => role === 'voter').length === 3;
  });
  t.like(await joined?.client.queue('emails').info(), { ready: 2 });
});

test.serial('one of three replicas of a machine is restored from its last snapshot', async (t) => {
  const path = createPaths(t);
  const members = await createMembers();
  const old = await Promise.all(
    IDS.map((id) => replicate(counter, { data: path('old'), id, members, logger: SILENT })),
  );
  t.teardown(() => Promise.all(old.map((replica) => replica.stop())).then(() => {}));
  await old[2]?.commands.add(5, { timeoutMs: 30_000 });
  t.is(await old[2]?.queries.total(), 5);
  for (const replica of old) await replica.stop();

  const refused = await command('recover', path('old/3'), '--data', path('new'), '--yes').finish();
  t.regex(refused.stderr, /raftmq backup --as-is, and restore that\. .* --nodes 1/);
  await raftmq('backup', path('old/3'), '--as-is', '--out', path('backup'));
  // This is `--nodes 1` on free ports.
  const nodes = JSON.stringify([await freeAddress(1)]);
  const flags = ['--data', path('new'), '--nodes', nodes, '--cluster', 'counter'];
  await raftmq('restore', path('backup'), ...flags);
  await using restored = await replicate(counter, { data: path('new') });
  t.is(await restored.commands.add(0), 5);
});
