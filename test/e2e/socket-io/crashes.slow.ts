import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { planCluster } from '../../integration/machine/embedding.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually, withTimeout } from '../../support/wait.ts';
import type { Command, ServerSpec } from './server-process.ts';

type Server = Awaited<ReturnType<typeof startServer>>;

async function startServer(t: ExecutionContext, spec: ServerSpec) {
  const program = new URL('./server-process.js', import.meta.url);
  const child = fork(program, [JSON.stringify(spec)], { execArgv: [], stdio: 'ignore' });
  const exited = once(child, 'exit');
  t.teardown(async () => {
    child.kill('SIGKILL');
    await exited;
  });
  const receive = async (): Promise<unknown> =>
    (await withTimeout(once(child, 'message'), `the server ${spec.name} did not answer`))[0];
  await receive();
  const call = (command: Command): Promise<unknown> => {
    child.send(command);
    return receive();
  };
  return { child, call };
}

async function waitForCount(servers: readonly Server[]): Promise<void> {
  for (const { call } of servers)
    await eventually(async () => (await call('count')) === servers.length);
}

async function startThree(t: ExecutionContext, specify: (id: number) => Omit<ServerSpec, 'name'>) {
  const start = (name: string, id: number) => startServer(t, { name, ...specify(id) });
  const servers = await Promise.all([start('a', 1), start('b', 2), start('c', 3)]);
  await waitForCount(servers);
  return servers;
}

test.serial('requests wait for a blocked server until it is killed, on three nodes', async (t) => {
  const cluster = await startInProcessCluster(t, 3);
  const endpoints = cluster.config.nodes.map(({ client }) => client);
  const [a, b, c] = await startThree(t, () => ({ endpoints }));
  c.child.kill('SIGSTOP');
  const slow = a.call('requestAll');
  t.is(await Promise.race([slow, sleep(2000, 'pending')]), 'pending');
  c.child.kill('SIGCONT');
  t.is(await slow, 'abc,abc,abc');

  await cluster.stop(3);
  c.child.kill('SIGSTOP');
  const pending = a.call('requestAll');
  t.is(await Promise.race([pending, sleep(1000, 'pending')]), 'pending');
  c.child.kill('SIGKILL');
  t.is(await pending, 'ab,ab,ab');
  t.is(await b.call('requestAll'), 'ab,ab,ab');
});

test.serial('requests omit a server that has crashed with its embedded node', async (t) => {
  const { common, members } = await planCluster(t, 3);
  const [a, b, c] = await startThree(t, (id) => ({ node: { id, members, data: common.data } }));
  a.child.kill('SIGKILL');
  t.deepEqual(await Promise.all([b.call('fetch'), c.call('fetch')]), ['bc', 'bc']);
  t.is(await b.call('requestAll'), 'bc,bc,bc');
});

test.serial('requests omit a server that has crashed while it ran the shared node', async (t) => {
  const node = { data: temporaryDirectory(t), shared: true };
  const start = (name: string) => startServer(t, { name, node });
  const a = await start('a');
  const [b, c] = await Promise.all([start('b'), start('c')]);
  await waitForCount([a, b, c]);
  a.child.kill('SIGKILL');
  // The takeover starts a node, which can take long on a busy host.
  t.deepEqual(await Promise.all([b, c].map((it) => it.call('fetchWithLongTimeout'))), ['bc', 'bc']);
});

test.serial('fetchSockets completes in a new namespace under fake timers', async (t) => {
  const { config } = await startInProcessCluster(t, 1);
  const server = await startServer(t, {
    name: 'a',
    endpoints: config.nodes.map((it) => it.client),
  });
  t.deepEqual(await server.call('fetchUnderFakeTimers'), []);
});
