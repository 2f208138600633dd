import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { connect } from '../../../lib/client/client.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { raftmqInTerminal } from './process.ts';

/** Long enough that only a hang exceeds it. */
const TIMEOUT_MS = 90_000;

/** Runs `raftmq start` in its own process group, as a terminal does. */
async function start(t: ExecutionContext, nodes: number, ...argv: string[]) {
  const folder = temporaryDirectory(t);
  const ports = await freePorts(nodes * 3);
  const endpoint = (index: number): string => `tcp://127.0.0.1:${ports[index]}`;
  const config = {
    cluster: 'start',
    data: join(folder, 'data'),
    nodes: Array.from({ length: nodes }, (_, i) => ({
      id: i + 1,
      peer: endpoint(i * 3),
      client: endpoint(i * 3 + 1),
      events: endpoint(i * 3 + 2),
    })),
    raft: { heartbeat: 30, election: [150, 300] },
    wal: { segmentBytes: 2 ** 21 },
  };
  const file = join(folder, 'config.json');
  writeFileSync(file, JSON.stringify(config));
  const run = (...options: string[]) => raftmqInTerminal(t, 'start', '--config', file, ...options);
  return {
    ...run(...argv),
    config,
    file,
    /** Runs `raftmq start` again with the same configuration. */
    again: run,
    /** Returns the PID of a node, from its lock file. */
    pidOf: (id: number) => Number(readFileSync(join(config.data, String(id), 'lock'), 'utf8')),
  };
}

test.serial(
  'start prints the endpoints and the leader, reports nodes that exit, and stops all on Ctrl-C',
  async (t) => {
    const { signal, config, file, again, pidOf, waitForStdout, finish } = await start(t, 4);
    await waitForStdout(/^raftmq │ node \d leads; the cluster is ready after \d+\.\d s$/);
    const client = connect({ endpoints: config.nodes.map((node) => node.client) });
    t.teardown(() => client.close());
    const secondStart = await again().finish();
    t.deepEqual([secondStart.code, secondStart.stdout], [1, '']);
    t.regex(
      secondStart.stderr,
      /^raftmq: .* already running \(nodes 1, 2, 3, 4\)\. .* kill \d+.*\n$/,
    );
    await client.removeMember(4);
    t.regex(
      await waitForStdout(/^raftmq │ node 4 has stopped/),
      /the cluster still has a quorum$/,
      'a removed node gets no restart hint',
    );
    process.kill(pidOf(2), 'SIGKILL');
    const exitMessage = await waitForStdout(
      /^raftmq │ node 2 was killed by SIGKILL; the cluster still has a quorum/,
    );
    t.regex(exitMessage, /To restart it, run: .*node .*--id 2 --config=/);
    const restarted = raftmqInTerminal(t, 'node', '--id', '2', '--config', file);
    await restarted.waitForStdout(/starting raftmq/);
    process.kill(pidOf(3), 'SIGTERM');
    t.regex(
      await waitForStdout(/^raftmq │ node 3 has stopped/),
      /the cluster still has a quorum/,
      'a node in another terminal counts',
    );

    signal('SIGINT'); // A terminal signals the whole process group.
    const { code, stdout } = await finish();
    t.is(code, 0);
    t.notRegex(stdout, /^node .* info /m, 'info messages are hidden');
    const logText = readFileSync(join(config.data, 'start.log'), 'utf8');
    for (const { id, client: endpoint, events } of config.nodes) {
      t.regex(stdout, new RegExp(`^raftmq │ ${id} +${endpoint} +${events}$`, 'm'));
      t.regex(logText, new RegExp(`^[\\d-]+ \\S+ info  node ${id}  starting raftmq `, 'm'));
      if (id !== 2) t.regex(logText, new RegExp(`^\\S+ \\S+ info  node ${id}  stopped$`, 'm'));
    }
    t.regex(stdout, /^raftmq │ all nodes have stopped$/m);
    t.false(signal(0));
  },
);

test.serial(
  'start stops threaded nodes on SIGTERM, and grows a --nodes K cluster when run with all nodes',
  async (t) => {
    const options = ['--nodes', '1', '--runtime', 'threaded', '--log.format', 'json'];
    const { child, signal, again, waitForStdout, finish } = await start(t, 2, ...options);
    await waitForStdout(/"event":"role".*"role":"leader"/);
    child.kill('SIGTERM');
    const { code, stdout, stderr } = await finish();
    t.is(code, 0);
    // With --log.format json, standard output contains only the JSON logs of the nodes.
    for (const line of stdout.trimEnd().split('\n')) t.is(JSON.parse(line).node, 1);
    t.regex(stderr, /node 1 leads; the cluster is ready/);
    t.false(signal(0));

    const fullCluster = again('--verbose');
    await fullCluster.waitForStdout(/^raftmq │ node 2 has joined the cluster as a voter$/);
    await fullCluster.waitForStdout(/^node 2 │ \S+ info {2}starting raftmq /);
    fullCluster.child.kill('SIGTERM');
    t.is((await fullCluster.finish()).code, 0);
  },
);

test.serial(
  'start reports a port in use or an unwritable directory before it starts any node',
  async (t) => {
    const listener = createServer().listen(0, '127.0.0.1');
    t.teardown(() => listener.close());
    await once(listener, 'listening');
    const { port } = listener.address() as AddressInfo;
    const nodeOnUsedPort = {
      id: 1,
      peer: `tcp://127.0.0.1:${port}`,
      client: 'tcp://127.0.0.1:1',
      events: 'tcp://127.0.0.1:2',
    };
    const { finish, again } = await start(t, 1, '--nodes', JSON.stringify([nodeOnUsedPort]));
    const { code, stdout, stderr } = await finish();
    t.deepEqual([code, stdout], [1, '']);
    t.regex(
      stderr,
      new RegExp(`^raftmq: .*:${port} \\(peer of node 1\\): the port is in use; stop .*\\n$`),
    );
    const unwritable = await again('--data', '/dev/null').finish();
    t.deepEqual([unwritable.code, unwritable.stdout], [1, '']);
    t.regex(unwritable.stderr, /^raftmq: .*cannot write to \/dev\/null: .*--data DIR\n$/);
  },
);

test.serial('start reports why a node failed and exits with 1', async (t) => {
  const { child, config, again, waitForStdout, finish } = await start(t, 1);
  await waitForStdout(/is ready/);
  child.kill('SIGTERM');
  await finish();
  writeFileSync(join(config.data, '1', 'identity.json'), 'nothing');
  const { code, stdout } = await again().finish();
  t.is(code, 1);
  t.regex(stdout, /^node 1 │ .* fatal error: .*identity\.json/m);
  t.regex(stdout, /^raftmq │ node 1 has failed with exit code 1$/m);
});

test.serial('the nodes stop if start is killed', async (t) => {
  const { child, signal, waitForStdout } = await start(t, 1);
  await waitForStdout(/is ready/);
  child.kill('SIGKILL');
  const deadline = performance.now() + TIMEOUT_MS;
  while (signal(0) && performance.now() < deadline) await wait(20);
  t.false(signal(0));
});

test.serial('a second Ctrl-C makes start kill a hanging node and exit with 1', async (t) => {
  const { child, signal, pidOf, waitForStdout, finish } = await start(t, 1);
  await waitForStdout(/is ready/);
  process.kill(pidOf(1), 'SIGSTOP'); // Make the node hang.
  child.kill('SIGINT');
  await waitForStdout(/^raftmq │ stopping \(SIGINT\)/);
  await wait(600); // A shorter delay would count as the same key press.
  child.kill('SIGINT');
  const { code, stdout } = await finish();
  t.is(code, 1);
  t.regex(stdout, /^raftmq │ forcing an exit \(second SIGINT\)$/m);
  t.false(signal(0));
});

test.serial('start exits with 1 if its last node is killed with SIGKILL', async (t) => {
  const { pidOf, waitForStdout, finish } = await start(t, 1);
  await waitForStdout(/the cluster is ready/);
  process.kill(pidOf(1), 'SIGKILL');
  t.is((await finish()).code, 1);
});
