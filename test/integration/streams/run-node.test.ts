import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { Dealer, Subscriber } from 'zeromq';
import { loadConfig } from '../../../config/load.ts';
import type { Config } from '../../../config/schema.ts';
import { Client, connect } from '../../../lib/client/client.ts';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { decodeEvent } from '../../../lib/protocol/events.ts';
import { decodePeerMessage, encodeRaftMessage } from '../../../lib/protocol/peer/envelope.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import { ORIGIN } from '../../../lib/raft/types.ts';
import {
  createInitialState,
  createStartOptions,
  restoreConfigurations,
} from '../../../lib/server/startup/boot.ts';
import { computeLimits } from '../../../lib/server/startup/limits.ts';
import type { StateMachine } from '../../../lib/storage/state-machine.ts';
import { ConfigError, TransportError } from '../../../lib/util/errors.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { createConfig } from '../../../streams/index.ts';
import { runNode } from '../../../streams/startup/run-node.ts';
import { openStateMachine } from '../../support/counting-machine.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';

/** Returns the configuration of a single-node cluster on free ports. */
async function singleNodeConfig(data: string) {
  const [peer, client, events] = (await freePorts(3)).map((port) => `tcp://127.0.0.1:${port}`);
  const nodes = JSON.stringify([{ id: 1, peer, client, events }]);
  return loadConfig({ flags: { data, nodes } });
}

test('a failed node reports the cause and releases its resources, even if closing the state machine fails', async (t) => {
  const config = await singleNodeConfig(temporaryDirectory(t));
  const fail = (message: string) => (): never => {
    throw new Error(message);
  };
  const machine: StateMachine = {
    applied: 0,
    rev: 0,
    route: () => null,
    check: () => null,
    apply: fail('apply failed'),
    read: fail('read failed'),
    close: async () => fail('close failed')(),
  };
  for (const _ of ['first', 'again']) {
    const { closed } = await runNode(config, 1, SILENT, async () => machine);
    await t.throwsAsync(closed, { message: 'apply failed' });
  }
});

test('a node does not start its pipeline if its HTTP port is in use', async (t) => {
  const other = createServer().listen(0, '127.0.0.1');
  await once(other, 'listening');
  t.teardown(() => other.close());
  const { port } = other.address() as AddressInfo;
  const [peer, client, events] = (await freePorts(3)).map((port) => `tcp://127.0.0.1:${port}`);
  const node = { id: 1, peer, client, events, http: `http://127.0.0.1:${port}` };
  const settings = { data: temporaryDirectory(t), nodes: JSON.stringify([node]) };
  const config = loadConfig({ flags: settings });
  const logged: string[] = [];
  const logger = { ...SILENT, info: (event: string) => logged.push(event) };
  await t.throwsAsync(runNode(config, 1, logger), {
    instanceOf: TransportError,
    message: /cannot listen on http:.* in use/,
  });
  t.false(logged.includes('role'), 'no turn ran');
});

test('a recovering node reports over HTTP that it is live but not ready, with the reason', async (t) => {
  const [peer, client, events, http] = await freePorts(4);
  const toEndpoint = (port?: number): string => `tcp://127.0.0.1:${port}`;
  const page = `http://127.0.0.1:${http}`;
  const node = {
    id: 1,
    peer: toEndpoint(peer),
    client: toEndpoint(client),
    events: toEndpoint(events),
    http: page,
  };
  const config = createConfig({ data: temporaryDirectory(t), nodes: [node] });
  const seen: unknown[] = [];
  const { stop } = await runNode(config, 1, SILENT, async (...args) => {
    for (const path of ['/livez', '/readyz', '/health', '/metrics']) {
      const reply = await fetch(page + path);
      seen.push([
        path,
        reply.status,
        /still loading the log|raftmq_ready 0/.test(await reply.text()),
      ]);
    }
    return await openStateMachine(...args);
  });
  t.teardown(stop);
  t.deepEqual(seen, [
    ['/livez', 200, false],
    ['/readyz', 503, true],
    ['/health', 503, false],
    ['/metrics', 200, true],
  ]);
  await eventually(async () => (await fetch(`${page}/readyz`)).status === 200);
});

const COUNTING_MACHINE = new URL('../../support/counting-machine.js', import.meta.url);

async function threadedConfig(t: ExecutionContext): Promise<Config> {
  const [peer, client, events] = (await freePorts(3)).map((port) => `tcp://127.0.0.1:${port}`);
  const flags = {
    data: temporaryDirectory(t),
    nodes: JSON.stringify([{ id: 1, peer, client, events }]),
    runtime: 'threaded',
    'wal.segmentBytes': `${1 << 21}`,
    'raft.heartbeat': '20',
    'raft.election': '60,120',
  };
  return loadConfig({ flags });
}

test('a threaded node serves clients and watchers, stops on request and recovers its data', async (t) => {
  const config = await threadedConfig(t);
  const [{ client: endpoint, events }] = config.nodes as [Config['nodes'][0]];
  const client = connect({ endpoints: [endpoint] });
  t.teardown(() => client.close());
  const watcher = new Subscriber({ linger: 0 });
  t.teardown(() => watcher.close());
  watcher.connect(events);

  const node = await runNode(config, 1, SILENT);
  watcher.subscribe('kv.b');
  await client.put('a', 1);
  const nextEvent = watcher.receive();
  let received: readonly Buffer[] | null = null;
  void nextEvent.then((frames) => {
    received = frames;
  });
  // Changes are not published until the subscription has arrived.
  await eventually(async () => {
    await client.put('b', 2);
    return received !== null;
  });
  const [topic, body] = (await nextEvent) as [Buffer, Buffer];
  const event = decodeEvent(topic, body);
  t.like(event, { topic: 'kv.b', event: { node: 1, key: 'b', value: 2 } });
  await node.stop();

  const restarted = await runNode(config, 1, SILENT);
  const { value } = (await client.get('a')) as { value: unknown };
  t.is(value, 1);
  const { applied, uptime } = await client.status();
  t.true(applied > 0);
  t.true(
    uptime >= 0 && uptime < 60_000,
    'the uptime in the worker counts from the start of the node',
  );
  await restarted.stop();
});

test('a threaded node reports a client port that is in use, and releases its resources', async (t) => {
  const config = await threadedConfig(t);
  const port = Number(new URL(config.nodes[0]?.client ?? '').port);
  const otherServer = createServer().listen(port, '127.0.0.1');
  await once(otherServer, 'listening');
  await t.throwsAsync(runNode(config, 1, SILENT), {
    instanceOf: TransportError,
    message: /cannot listen on tcp:\S+ \(client of node 1\): the port is in use/,
  });
  otherServer.close();
  await once(otherServer, 'close');
  const node = await runNode(config, 1, SILENT);
  await node.stop();
});

test('a custom state machine loads from a module, and the threaded runtime rejects a function', async (t) => {
  const config = await threadedConfig(t);
  await t.throwsAsync(runNode(config, 1, SILENT, openStateMachine), {
    instanceOf: ConfigError,
    message: /pass the URL of a module that exports openStateMachine/,
  });
  const moduleWithoutFactory = new URL('data:text/javascript,export const other = 1;');
  await t.throwsAsync(runNode(config, 1, SILENT, moduleWithoutFactory), {
    instanceOf: ConfigError,
    message: /must export a function named openStateMachine/,
  });
  const logged: string[] = [];
  const logger = { ...SILENT, info: (event: string) => logged.push(event) };
  for (const runtime of ['threaded', 'async'] as const) {
    const node = await runNode({ ...config, runtime }, 1, logger, COUNTING_MACHINE);
    const client = connect({ endpoints: config.nodes.map((address) => address.client) });
    await client.request('add', {});
    t.like(await client.request('sum', {}), { sum: runtime === 'threaded' ? 1 : 2 });
    await client.close();
    await node.stop();
  }
  t.is(logged.filter((event) => event === 'machine.open').length, 2);
});

test('a state machine that calls process.exit in the service thread fails only its node', async (t) => {
  const source = `export { openStateMachine } from '${COUNTING_MACHINE}';
    new BroadcastChannel('exit').unref().onmessage = () => process.exit(3);`;
  const url = new URL(`data:text/javascript,${encodeURIComponent(source)}`);
  const node = await runNode(await threadedConfig(t), 1, SILENT, url);
  new BroadcastChannel('exit').unref().postMessage(null);
  await t.throwsAsync(node.closed, { message: /called process\.exit\(3\)/ });
});

/** Process-wide flags, which a worker rejects if they are passed to it explicitly. */
const FLAGS = ['--max-old-space-size=1000', '--title=raftmq', '--stack-trace-limit=50'];

/** Starts a node in a child process, which then runs the code in `script` with `node` in scope. */
function spawnNode(config: Config, script: string) {
  const run = new URL('../../../streams/startup/run-node.js', import.meta.url).href;
  const program = `
    const { runNode } = await import(${JSON.stringify(run)});
    const quiet = { debug() {}, info() {}, warn() {}, error() {} };
    const node = await runNode(${JSON.stringify(config)}, 1, quiet);
    ${script}`;
  const child = spawn(process.execPath, [...FLAGS, '--input-type=module', '--eval', program], {
    stdio: ['pipe', 'ignore', 'pipe'],
  });
  let stderr = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text;
  });
  return { child, stderr: () => stderr };
}

test('process.exit keeps its exit code while the service thread has open sockets', async (t) => {
  const { child, stderr } = spawnNode(await threadedConfig(t), 'process.exit(7);');
  t.deepEqual(await once(child, 'close'), [7, null], stderr());
});

test('process.exit keeps its exit code while the service thread waits to send its last replies', async (t) => {
  const config = await threadedConfig(t);
  const { child, stderr } = spawnNode(
    config,
    `process.stdin.once('data', () => {
      void node.stop();
      process.stdin.once('data', () => process.exit(7));
    });`,
  );
  const port = Number(new URL(config.nodes[0]?.client ?? '').port);
  const client = new Dealer({ receiveHighWaterMark: 1, linger: 0 });
  t.teardown(() => client.close());
  client.connect(config.nodes[0]?.client ?? '');
  await client.send(encodeRequest(1, 'put', { key: 'a', value: 'x'.repeat(1_000_000) }));
  await client.receive();
  // The replies are sent a few at a time, and the client reads only the first message.
  await client.send(new Array(50).fill(encodeRequest(2, 'get', { key: 'a', read: 'stale' })));
  await client.receive();
  child.stdin.write('stop');
  await eventually(async () => !(await isListening(port)));
  child.stdin.write('exit');
  t.deepEqual(await once(child, 'close'), [7, null], stderr());
});

function isListening(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createConnection(port, '127.0.0.1', () => {
      socket.destroy();
      resolve(true);
    });
    socket.once('error', () => resolve(false));
  });
}

/** The values that older versions returned when they wrote the data (test/fixtures/README.md). */
const FIXTURES = [
  { name: 'version-1', lease: 9, session: 16, sessionWriteIndex: 18 },
  { name: 'version-2', lease: 11, session: 19, sessionWriteIndex: 21 },
  { name: 'version-3', lease: 146241398818648, session: 146241398818655, sessionWriteIndex: 22 },
  { name: 'version-4', lease: 148311934695603, session: 148311934695613, sessionWriteIndex: 26 },
  { name: 'version-5', lease: 147518904331771, session: 147518904331778, sessionWriteIndex: 20 },
];

for (const { name, lease, session, sessionWriteIndex } of FIXTURES) {
  test(`a node opens data written by an older version: ${name}`, async (t) => {
    const data = temporaryDirectory(t);
    const root = join(data, '1');
    mkdirSync(root);
    execFileSync('tar', ['-xzf', `test/fixtures/${name}.tar.gz`, '-C', root]);
    const [peer, events, clientEndpoint] = (await freePorts(3)).map(
      (port) => `tcp://127.0.0.1:${port}`,
    );
    const endpoint = String(clientEndpoint);
    const nodes = JSON.stringify([{ id: 1, peer, client: endpoint, events }]);
    const flags = { cluster: 'kept', data, nodes, 'wal.segmentBytes': '1048576' };
    const limits = { 'client.valueBytes': '32768' };
    const config = loadConfig({ flags: { ...flags, ...limits } });
    const node = await runNode(config, 1, SILENT);
    const client = new Client({ endpoints: [endpoint] });
    try {
      t.like(await client.range(null, null), {
        entries: [
          { key: 'a', value: 'second', rev: 4, created: 1, version: 2 },
          { key: 'b', value: [1, 2.5, null, true], rev: 5, created: 5, version: 1 },
          { key: 'leased', value: 'until it ends', rev: 2, created: 2, version: 1 },
        ],
      });
      const { changes } = await client.changes(0);
      t.deepEqual(
        changes.map(({ rev, key }) => `${rev} ${key}`),
        ['1 a', '2 leased', '3 once', '4 a', '5 b', '6 once'],
      );
      // Sessions and leases from before the cluster had an ID remain valid once it has one.
      for (let tries = 0; (await client.status()).history === undefined; tries += 1) {
        if (tries === 600) throw new Error('the cluster was never assigned an ID');
        await sleep(50);
      }
      const retry = { key: 'once', value: 1, session, seq: 1 };
      t.like(
        await client.request('put', retry),
        { rev: 3, index: sessionWriteIndex },
        'the retry returns the original result',
      );
      await client.revokeLease(lease);
      t.false((await client.get('leased')).found);
      const { members } = await client.members();
      t.deepEqual(
        members.map(({ id }) => id),
        [1],
      );
    } finally {
      await client.close();
      await node.stop();
    }
  });
}

const INITIAL = votersOnly([1]);
const LATER = votersOnly([1, 2, 3]);
const SNAPSHOT = { index: 20, term: 3, configuration: LATER, rev: 9, bytes: 100, checksum: 7 };
const BASE = { index: 12, term: 2 };

test('an uncompacted log starts with the initial configuration', (t) => {
  const uncompacted = { base: ORIGIN, configurations: [{ index: 5, configuration: LATER }] };
  t.deepEqual(restoreConfigurations(INITIAL, SNAPSHOT, uncompacted), [
    { index: 0, configuration: INITIAL },
    { index: 5, configuration: LATER },
  ]);
});

test('a compacted log starts with the configuration of its snapshot, placed at the log base', (t) => {
  const compacted = { base: BASE, configurations: [] };
  t.deepEqual(restoreConfigurations(INITIAL, SNAPSHOT, compacted), [
    { index: 12, configuration: LATER },
  ]);
});

test('a compacted log uses the configuration index of its snapshot when that entry was compacted', (t) => {
  const compacted = { base: BASE, configurations: [] };
  const restoredIndex = (configurationIndex: number) =>
    restoreConfigurations(INITIAL, { ...SNAPSHOT, configurationIndex }, compacted)[0]?.index;
  t.is(restoredIndex(7), 7);
  t.is(restoredIndex(12), 12);
});

test('a compacted log ignores the configuration of its snapshot when it holds that entry itself', (t) => {
  const configurations = [
    { index: 15, configuration: LATER },
    { index: 18, configuration: { ...LATER, version: 2 } },
  ];
  const snapshot = { ...SNAPSHOT, configuration: { ...LATER, version: 2 }, configurationIndex: 18 };
  t.deepEqual(restoreConfigurations(INITIAL, snapshot, { base: BASE, configurations }), [
    { index: 12, configuration: LATER },
    ...configurations,
  ]);
});

test('a restarted node assumes recent contact with a leader, even if it has stored no term', (t) => {
  const log = { base: ORIGIN, last: ORIGIN, terms: [], tail: [], configurations: [] };
  const recovered = {
    log: { ...log, hard: { term: 0, vote: null } },
    snapshot: null,
    stateMachine: { applied: 0 },
  } as unknown as Parameters<typeof createInitialState>[1];
  const [fresh, restarted] = [true, false].map((isNew) => {
    return createInitialState(
      { id: 1, initialMembers: [], isNew, ...createStartOptions(createConfig({})) },
      recovered,
    );
  });
  t.like(fresh?.role, { name: 'follower', lastContactAt: Number.NEGATIVE_INFINITY });
  t.like(restarted?.role, { name: 'follower', lastContactAt: restarted?.now });
});

test('a follower accepts the largest configurable value, whatever its own limit', (t) => {
  const flags = { 'client.valueBytes': '1024' };
  const limits = computeLimits(loadConfig({ flags }));
  const entries = [makeEntry(1, 1, 'command', Buffer.alloc(64 << 20))];
  const prev = { index: 0, term: 0 };
  const message = { kind: 'AppendEntries', term: 1, prev, entries, commit: 0 } as const;
  const identityOf = (node: number) => ({ cluster: 'test', node, incarnation: node });
  const frames = encodeRaftMessage({ from: 1, to: 2, message }, identityOf(1));
  t.like(decodePeerMessage(frames, identityOf(2), limits), { kind: 'Received', from: 1 });
  t.true(frames.every(({ length }) => length <= limits.peerFrameBytes));
});
