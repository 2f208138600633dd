import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { Context, Dealer, Router, XPublisher } from 'zeromq';
import { findConflicts } from '../../../config/conflicts.ts';
import { loadConfig } from '../../../config/load.ts';
import { bindWithRetry } from '../../../lib/transport/bind-retry.ts';
import { ConnectionGate } from '../../../lib/transport/connection-gate.ts';
import { listenAt } from '../../../lib/transport/listen.ts';
import { ListenError } from '../../../lib/transport/listen-error.ts';
import type { NodeEndpoints } from '../../../lib/transport/network.ts';
import { openNetwork } from '../../../lib/transport/open-network.ts';
import { PORTS, type Port } from '../../../lib/transport/ports.ts';
import { acceptsConnections } from '../../../lib/transport/probe.ts';
import { receiveMessages } from '../../../lib/transport/receive.ts';
import {
  clientPortOptions,
  createHeartbeatSocket,
  createPeerSocket,
  EVENT_PORT_OPTIONS,
  peerPortOptions,
} from '../../../lib/transport/sockets.ts';
import { PREFIXES_MAX, SubscriptionTable } from '../../../lib/transport/subscriptions.ts';
import { TransportError } from '../../../lib/util/errors.ts';
import { type LogFields, SILENT } from '../../../lib/util/logger.ts';
import fc from '../../support/fast-check.ts';
import { eventually, withTimeout } from '../../support/wait.ts';
import { addresses, LIMITS, open, openAll, reader } from './network-fixture.ts';

test('every socket with messages limits its frame size and uses TCP keepalive instead of ZMTP heartbeats', async (t) => {
  const context = new Context({ blocky: false });
  const options = { context, ipv6: false, credentials: null };
  const [node] = (await addresses(1)) as [NodeEndpoints];
  const [peerPort] = listenAt(Router, context, peerPortOptions(LIMITS), node, 'peer', null);
  const [clientPort] = listenAt(Router, context, clientPortOptions(LIMITS), node, 'client', null);
  const [events] = listenAt(XPublisher, context, EVENT_PORT_OPTIONS, node, 'events', null);
  const sockets = {
    peerPort,
    clientPort,
    events,
    link: createPeerSocket(options, LIMITS),
    feed: createHeartbeatSocket(options),
  };
  t.teardown(() => {
    for (const socket of Object.values(sockets)) socket.close();
  });

  for (const [name, socket] of Object.entries(sockets)) {
    t.is(socket.heartbeatInterval, 0, name);
    t.is(socket.tcpKeepalive, 1, name);
    t.true(socket.maxMessageSize > 0, `${name} must limit the frame size`);
  }
});

test('receiveMessages ends normally when the socket closes, whatever the error code', async (t) => {
  for (const code of ['EAGAIN', 'ENOTSOCK', 'EBADF', 'ETERM']) {
    const socket = {
      closed: false,
      receive: async (): Promise<number> => {
        if (!socket.closed) socket.closed = true;
        throw Object.assign(new Error(code), { code });
      },
    };
    const received: number[] = [];
    for await (const message of receiveMessages(socket, (message) => message))
      received.push(message);
    t.deepEqual(received, []);
  }
});

test('receiveMessages throws an error from an open socket', async (t) => {
  const socket = { closed: false, receive: () => Promise.reject(new Error('EFAULT')) };
  const next = receiveMessages(socket, (message) => message)
    [Symbol.asyncIterator]()
    .next();
  await t.throwsAsync(next, { message: 'EFAULT' });
});

test('clients are rejected while file descriptors are scarce, and reconnect afterwards', async (t) => {
  const context = new Context();
  const reported: LogFields[] = [];
  const logger = {
    ...SILENT,
    warn: (_: string, fields: LogFields = {}) => void reported.push(fields),
  };
  let openFiles = 80;
  const gate = new ConnectionGate(context, 100, logger, () => openFiles);
  const port = new Router({ context, linger: 0, zapDomain: 'client' });
  await port.bind('tcp://127.0.0.1:*');
  const client = new Dealer({ linger: 0, reconnectInterval: 10 });
  t.teardown(async () => {
    client.close();
    port.close();
    await gate.close();
  });
  client.connect(port.lastEndpoint ?? '');
  await client.send('hello');
  const received = port.receive();
  await eventually(() => reported.length > 0);
  t.deepEqual(reported, [{ max: 100 }]);
  openFiles = 50;
  const [, message] = await received;
  t.is(String(message), 'hello');
});

function subscribe(prefix: string | Uint8Array): Buffer {
  return Buffer.concat([Buffer.from([1]), Buffer.from(prefix as string)]);
}

function cancel(prefix: string | Uint8Array): Buffer {
  return Buffer.concat([Buffer.from([0]), Buffer.from(prefix as string)]);
}

function createSubscriptions(...messages: readonly Buffer[]): SubscriptionTable {
  const subscriptions = new SubscriptionTable();
  for (const message of messages) subscriptions.handleMessage(message);
  return subscriptions;
}

test('SubscriptionTable agrees with a linear scan of all prefixes', async (t) => {
  const letters = fc.string({ unit: fc.constantFrom('a', 'b', 'é'), maxLength: 5 });
  const event = fc.record({ prefix: letters, subscribes: fc.boolean() });
  await fc.assert(
    fc.property(fc.array(event, { maxLength: 30 }), fc.array(letters), (events, topics) => {
      const subscriptions = new SubscriptionTable();
      const prefixes = new Set<string>();
      for (const { prefix, subscribes } of events) {
        subscriptions.handleMessage(subscribes ? subscribe(prefix) : cancel(prefix));
        if (subscribes) prefixes.add(prefix);
        else prefixes.delete(prefix);
      }
      for (const topic of topics) {
        const expected = [...prefixes].some((prefix) => topic.startsWith(prefix));
        t.is(subscriptions.hasSubscriber(topic), expected, `${topic} of ${[...prefixes]}`);
        const start = topic.replaceAll('é', '');
        const overlaps = (prefix: string): boolean =>
          prefix.startsWith(start) || start.startsWith(prefix);
        t.is(subscriptions.hasSubscriberUnder(start), [...prefixes].some(overlaps));
      }
    }),
  );
});

test('hasSubscriber is true for every topic while there are too many prefixes', (t) => {
  const prefixes = Array.from({ length: PREFIXES_MAX }, (_, i) => `kv.${i}/`);
  const subscriptions = createSubscriptions(...prefixes.map(subscribe));
  t.false(subscriptions.hasSubscriber('raft.role'));
  subscriptions.handleMessage(subscribe('kv.one-more'));
  t.true(subscriptions.hasSubscriber('raft.role'));
  subscriptions.handleMessage(cancel('kv.one-more'));
  t.false(subscriptions.hasSubscriber('raft.role'));
  t.true(subscriptions.hasSubscriber('kv.9999/x'));
});

test('startingWith returns the valid UTF-8 prefixes, and the same array until they change', (t) => {
  const [first = 0] = Buffer.from('é');
  const partialCharacter = Buffer.concat([Buffer.from('mark.'), Buffer.from([first])]);
  const subscriptions = createSubscriptions(
    ...['mark.é', 'kv.', 'mark.', 'mark', 'mark.a'].map(subscribe),
  );
  subscriptions.handleMessage(subscribe(partialCharacter));
  const reported = subscriptions.startingWith('mark.');
  t.deepEqual([...reported], ['mark.', 'mark.a', 'mark.é']);
  t.is(subscriptions.startingWith('mark.'), reported);
  subscriptions.handleMessage(cancel('mark.a'));
  t.deepEqual([...subscriptions.startingWith('mark.')], ['mark.', 'mark.é']);
});

async function openWithoutRetry(self: NodeEndpoints, peers: readonly NodeEndpoints[] = []) {
  const network = await openNetwork({ self, limits: LIMITS, logger: SILENT, bindTimeoutMs: 0 });
  network.setPeers(peers);
  return network;
}

for (const port of PORTS) {
  test(`openNetwork fails and leaves nothing open if the ${port} port is in use`, async (t) => {
    const [holder, self] = (await addresses(2)) as [NodeEndpoints, NodeEndpoints];
    await open(t, [holder]);
    const error = await t.throwsAsync(openWithoutRetry({ ...self, [port]: holder[port] }), {
      instanceOf: TransportError,
    });
    const { port: usedPort } = new URL(holder[port]);
    t.is(
      error.message,
      `cannot listen on ${holder[port]} (${port} of node 2): the port is in use; stop the process that listens on it (possibly another node; find it with lsof -i :${usedPort}), or give this node another port below 32768`,
    );
    await (await openWithoutRetry(self)).close();
    t.pass('the other ports are free again');
  });
}

const failsToListen = test.macro({
  async exec(t, endpoint: string, expected: RegExp) {
    const [self, peer] = (await addresses(2)) as [NodeEndpoints, NodeEndpoints];
    for (const port of PORTS) {
      const error = await t.throwsAsync(openWithoutRetry({ ...self, [port]: endpoint }), {
        instanceOf: TransportError,
      });
      t.regex(error.message, expected);
      t.true(error.message.includes(endpoint) && error.message.includes(`${port} of node 1`));
    }
    await (await openWithoutRetry(self, [peer])).close();
  },
  title: (_, endpoint) => `openNetwork explains why it cannot listen on ${endpoint}`,
});

// A failed bind sends no packet. 192.0.2.0/24 is reserved for documentation, so it is not local.
test(
  failsToListen,
  'tcp://192.0.2.1:7101',
  /the address is not local; use an address of this host/,
);

test('bindWithRetry explains a host name that does not resolve or is not local', async (t) => {
  const address = { endpoint: 'tcp://db.invalid:7101', setting: 'peer of node 1' };
  const bind = () => Promise.reject(new ListenError(address, { code: 'ENODEV' }));
  // The lookups are fakes, because a real one would query the name server of the host.
  await t.throwsAsync(
    bindWithRetry(bind, SILENT, 0, () => Promise.reject({ code: 'ENOTFOUND' })),
    { message: /peer of node 1\): cannot resolve the host name db.invalid \(ENOTFOUND\)/ },
  );
  await t.throwsAsync(
    bindWithRetry(bind, SILENT, 0, async () => ['192.0.2.1']),
    { message: /resolves to 192.0.2.1, which is not a local address; .* set listen.host/ },
  );
});

test(failsToListen, 'tcp://127.0.0.1:99999', /from 1 to 65535/);
test(failsToListen, 'udp://127.0.0.1:7101', /tcp:\/\/HOST:PORT/);

test('bindWithRetry tries again while a host name does not resolve, but not for a port in use', async (t) => {
  const address = { endpoint: 'tcp://db.invalid:7101', setting: 'peer of node 1' };
  const bindAfter = (code: string): Promise<number> => {
    let attempts = 0;
    const bind = async () =>
      ++attempts > 1 ? attempts : Promise.reject(new ListenError(address, { code }));
    return bindWithRetry(bind, SILENT, 60_000, () => Promise.reject({ code: 'ENOTFOUND' }));
  };
  t.is(await bindAfter('ENODEV'), 2);
  await t.throwsAsync(bindAfter('EADDRINUSE'), { message: /the port is in use/ });
});

test('a node can listen on and dial a host name', async (t) => {
  const nodesWithHostNames = (await addresses(2)).map((node) => ({
    ...node,
    peer: node.peer.replace('127.0.0.1', 'localhost'),
  }));
  const [node1, node2] = await openAll(t, nodesWithHostNames);
  node1?.toPeer(2, [Buffer.from('hello')]);
  t.deepEqual(await reader((node2 as NonNullable<typeof node2>).fromPeers).next(), [
    Buffer.from('hello'),
  ]);
});

test('close ends all iterables, frees the ports, and is idempotent', async (t) => {
  const nodes = await addresses(2);
  const [node1, node2] = await openAll(t, nodes);
  if (!node1 || !node2) return t.fail();
  const reads = [node1.fromPeers, node1.fromClients, node1.heartbeats, node1.links].map(
    async (source) => {
      const received: unknown[] = [];
      for await (const value of source) received.push(value);
      return received;
    },
  );
  await Promise.all([node1.close(), node1.close()]);
  t.deepEqual(await withTimeout(Promise.all(reads), 'an iterable did not end'), [[], [], [], []]);
  await node1.close();
  t.false(node1.toPeer(2, [Buffer.from('x')]));
  node1.toClient({ route: Buffer.from('x'), envelope: [] }, [Buffer.from('x')]);
  node1.publish('raft.role', Buffer.from('x'));
  for (let i = 0; i < 100; i++)
    await (await openWithoutRetry(nodes[0] as NodeEndpoints, nodes.slice(1))).close();
});

test('a process exits by itself after its network is closed', async (t) => {
  const program = fileURLToPath(new URL('open-and-close.js', import.meta.url));
  const child = fork(program, [JSON.stringify(await addresses(2))], { stdio: 'inherit' });
  t.teardown(() => child.kill('SIGKILL'));
  const [code, signal] = await withTimeout(once(child, 'exit'), 'the process did not exit');
  t.is(signal, null);
  t.is(code, 0);
});

test('listenHost replaces the host of every port, and a wildcard counts as exposed', async (t) => {
  const [node] = (await addresses(1)) as [NodeEndpoints];
  const advertise = (port: Port): string => node[port].replace('127.0.0.1', 'nat.invalid');
  const advertised = Object.fromEntries(PORTS.map((port) => [port, advertise(port)]));
  const network = await openWithoutRetry({ ...node, ...advertised, listenHost: '127.0.0.1' });
  t.teardown(() => network.close());
  for (const port of PORTS) {
    t.true(await acceptsConnections('127.0.0.1', Number(new URL(node[port]).port)), port);
  }
});

test('nodes may share a loopback HTTP address only if they are on different hosts', (t) => {
  const findMessages = (hosts: readonly string[], http: string): readonly string[] => {
    const nodes = hosts.map((host, i) => {
      const at = (port: number): string => `tcp://${host}:${port + i}`;
      return { id: i + 1, peer: at(7101), client: at(7201), events: at(7301), http };
    });
    return [...findConflicts({ ...loadConfig({}), nodes })].map(({ message }) => message);
  };
  for (const http of ['http://127.0.0.1:7401', 'http://0.0.0.0:7401', 'http://[::1]:7401']) {
    t.deepEqual(findMessages(['a', 'b'], http), []);
    t.regex(`${findMessages(['a', 'a'], http)}`, /duplicate address .*:7401 on a/);
    t.regex(`${findMessages(['127.0.0.1', 'localhost'], http)}`, /duplicate address/);
  }
  t.regex(`${findMessages(['a', 'b'], 'http://a:7401')}`, /duplicate address a:7401/);
});
