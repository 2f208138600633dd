import { fork } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import fc from 'fast-check';
import { Context, Dealer, Router, XPublisher } from 'zeromq';
import { ConnectionGate } from '../../../lib/transport/connection-gate.ts';
import { listenAt } from '../../../lib/transport/listen.ts';
import type { NodeEndpoints } from '../../../lib/transport/network.ts';
import { openNetwork } from '../../../lib/transport/open-network.ts';
import { PORTS } from '../../../lib/transport/ports.ts';
import { receiveMessages } from '../../../lib/transport/receive.ts';
import {
  clientPortOptions,
  createHeartbeatSocket,
  createPeerSocket,
  EVENT_PORT_OPTIONS,
  peerPortOptions,
} from '../../../lib/transport/sockets.ts';
import { PREFIXES_MAX, Subscriptions } from '../../../lib/transport/subscriptions.ts';
import { TransportError } from '../../../lib/util/errors.ts';
import { type LogFields, SILENT } from '../../../lib/util/logger.ts';
import { addresses, LIMITS, open, openAll, reader, withTimeout } from './network-fixture.ts';

test('every socket of a node limits frames, and none sends heartbeats of ZeroMQ, which can end the process', async (t) => {
  const context = new Context({ blocky: false });
  const to = { context, ipv6: false, credentials: null };
  const [node] = (await addresses(1)) as [NodeEndpoints];
  const [mail] = listenAt(Router, context, peerPortOptions(LIMITS), node, 'peer', null);
  const [asked] = listenAt(Router, context, clientPortOptions(LIMITS), node, 'client', null);
  const [events] = listenAt(XPublisher, context, EVENT_PORT_OPTIONS, node, 'events', null);
  const sockets = {
    mail,
    asked,
    events,
    link: createPeerSocket(to, LIMITS),
    feed: createHeartbeatSocket(to),
  };
  t.teardown(() => {
    for (const socket of Object.values(sockets)) socket.close();
  });

  for (const [name, socket] of Object.entries(sockets)) {
    t.is(socket.heartbeatInterval, 0, name);
    t.is(socket.tcpKeepalive, 1, name);
    t.true(socket.maxMessageSize > 0, `${name} takes frames of any length`);
  }
});

test('the end of a socket that is closed while it waits is no error, whatever it is called', async (t) => {
  for (const code of ['EAGAIN', 'ENOTSOCK', 'EBADF', 'ETERM']) {
    const socket = {
      closed: false,
      receive: async (): Promise<number> => {
        if (!socket.closed) socket.closed = true;
        throw Object.assign(new Error(code), { code });
      },
    };
    const read: number[] = [];
    for await (const message of receiveMessages(socket, (one) => one)) read.push(message);
    t.deepEqual(read, []);
  }
});

test('an error of a socket that is open is thrown', async (t) => {
  const socket = { closed: false, receive: () => Promise.reject(new Error('EFAULT')) };
  const next = receiveMessages(socket, (one) => one)
    [Symbol.asyncIterator]()
    .next();
  await t.throwsAsync(next, { message: 'EFAULT' });
});

test('clients are turned away while few open files are left, and come in by themselves later', async (t) => {
  const context = new Context();
  const told: LogFields[] = [];
  const logger = { ...SILENT, warn: (_: string, fields: LogFields = {}) => void told.push(fields) };
  let open = 80;
  const admission = new ConnectionGate(context, 100, logger, () => open);
  const port = new Router({ context, linger: 0, zapDomain: 'client' });
  await port.bind('tcp://127.0.0.1:*');
  const client = new Dealer({ linger: 0, reconnectInterval: 10 });
  t.teardown(async () => {
    client.close();
    port.close();
    await admission.close();
  });
  client.connect(port.lastEndpoint ?? '');
  await client.send('hello');
  const received = port.receive();
  while (told.length === 0) await new Promise((resolve) => setTimeout(resolve, 10));
  t.deepEqual(told, [{ max: 100 }]);
  open = 50;
  const [, message] = await received;
  t.is(String(message), 'hello');
});

function subscribe(prefix: string | Uint8Array): Buffer {
  return Buffer.concat([Buffer.from([1]), Buffer.from(prefix as string)]);
}

function cancel(prefix: string | Uint8Array): Buffer {
  return Buffer.concat([Buffer.from([0]), Buffer.from(prefix as string)]);
}

function table(...messages: readonly Buffer[]): Subscriptions {
  const subscriptions = new Subscriptions();
  for (const message of messages) subscriptions.handleMessage(message);
  return subscriptions;
}

test('an answer is that of a look at every prefix', (t) => {
  const letters = fc.string({ unit: fc.constantFrom('a', 'b', 'é'), maxLength: 5 });
  const event = fc.record({ prefix: letters, subscribes: fc.boolean() });
  fc.assert(
    fc.property(fc.array(event, { maxLength: 30 }), fc.array(letters), (events, topics) => {
      const subscriptions = new Subscriptions();
      const prefixes = new Set<string>();
      for (const { prefix, subscribes } of events) {
        subscriptions.handleMessage(subscribes ? subscribe(prefix) : cancel(prefix));
        if (subscribes) prefixes.add(prefix);
        else prefixes.delete(prefix);
      }
      for (const topic of topics) {
        const wanted = [...prefixes].some((prefix) => topic.startsWith(prefix));
        t.is(subscriptions.hasSubscriber(topic), wanted, `${topic} of ${[...prefixes]}`);
        const start = topic.replaceAll('é', '');
        const meets = (one: string): boolean => one.startsWith(start) || start.startsWith(one);
        t.is(subscriptions.hasSubscriberUnder(start), [...prefixes].some(meets));
      }
    }),
  );
});

test('with too many prefixes everything is wanted, until there are fewer', (t) => {
  const many = Array.from({ length: PREFIXES_MAX }, (_, i) => `kv.${i}/`);
  const subscriptions = table(...many.map(subscribe));
  t.false(subscriptions.hasSubscriber('raft.role'));
  subscriptions.handleMessage(subscribe('kv.one-more'));
  t.true(subscriptions.hasSubscriber('raft.role'));
  subscriptions.handleMessage(cancel('kv.one-more'));
  t.false(subscriptions.hasSubscriber('raft.role'));
  t.true(subscriptions.hasSubscriber('kv.9999/x'));
});

test('the prefixes that begin with something are told as text, the same until one comes or goes', (t) => {
  const [first = 0] = Buffer.from('é');
  const within = Buffer.concat([Buffer.from('mark.'), Buffer.from([first])]);
  const subscriptions = table(...['mark.é', 'kv.', 'mark.', 'mark', 'mark.a'].map(subscribe));
  subscriptions.handleMessage(subscribe(within));
  const told = subscriptions.startingWith('mark.');
  t.deepEqual([...told], ['mark.', 'mark.a', 'mark.é']);
  t.is(subscriptions.startingWith('mark.'), told);
  subscriptions.handleMessage(cancel('mark.a'));
  t.deepEqual([...subscriptions.startingWith('mark.')], ['mark.', 'mark.é']);
});

async function alone(self: NodeEndpoints, peers: readonly NodeEndpoints[] = []) {
  const network = await openNetwork({ self, limits: LIMITS, logger: SILENT, bindTimeoutMs: 0 });
  network.setPeers(peers);
  return network;
}

for (const port of PORTS) {
  test(`a ${port} port that is in use is an error that says so, and leaves nothing open`, async (t) => {
    const [holder, self] = (await addresses(2)) as [NodeEndpoints, NodeEndpoints];
    await open(t, [holder]);
    const error = await t.throwsAsync(alone({ ...self, [port]: holder[port] }), {
      instanceOf: TransportError,
    });
    const { port: taken } = new URL(holder[port]);
    t.is(
      error.message,
      `cannot listen on ${holder[port]} (${port} of node 2): the port is in use; stop what listens there (a node or cluster that was started elsewhere? lsof -i :${taken} tells), or give this node another port`,
    );
    await (await alone(self)).close();
    t.pass('the other ports are free again');
  });
}

const isRefused = test.macro({
  async exec(t, endpoint: string, says: RegExp) {
    const [self, peer] = (await addresses(2)) as [NodeEndpoints, NodeEndpoints];
    for (const port of PORTS) {
      const error = await t.throwsAsync(alone({ ...self, [port]: endpoint }), {
        instanceOf: TransportError,
      });
      t.regex(error.message, says);
      t.true(error.message.includes(endpoint) && error.message.includes(`${port} of node 1`));
    }
    await (await alone(self, [peer])).close();
  },
  title: (_, endpoint) => `listening on ${endpoint} is refused with the reason`,
});

// an address of a network that is kept for documentation
test(isRefused, 'tcp://192.0.2.1:7101', /not on this machine; give one that is/);
test(isRefused, 'tcp://no-such-host.invalid:7101', /name no-such-host.invalid cannot be looked up/);
test(isRefused, 'tcp://127.0.0.1:99999', /from 1 to 65535/);
test(isRefused, 'udp://127.0.0.1:7101', /tcp:\/\/HOST:PORT/);

(process.platform === 'linux' ? test : test.skip)(
  'a port that the system gave to a connection is waited for, and told if it stays taken',
  async (t) => {
    const server = createServer((taken) => taken.on('error', () => {})).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const connection = connect((server.address() as AddressInfo).port, '127.0.0.1');
    await once(connection, 'connect');
    t.teardown(() => server.close());
    const [node] = (await addresses(1)) as [NodeEndpoints];
    const self = { ...node, events: `tcp://127.0.0.1:${connection.localPort}` };
    const error = await t.throwsAsync(alone(self), { instanceOf: TransportError });
    t.regex(error.message, /events of node 1.*nobody listens there, but a connection.*ports below/);

    const told = new Promise<LogFields>((resolve) => {
      const warn = (event: string, fields: LogFields = {}): void => {
        if (event === 'listen.waiting') resolve(fields);
      };
      const opening = openNetwork({ self, limits: LIMITS, logger: { ...SILENT, warn } });
      t.teardown(async () => (await opening).close());
    });
    t.is((await told)['endpoint'], self.events);
    connection.resetAndDestroy(); // so that the system forgets it at once
  },
);

test('a name is listened on and dialled', async (t) => {
  const named = (await addresses(2)).map((node) => ({
    ...node,
    peer: node.peer.replace('127.0.0.1', 'localhost'),
  }));
  const [one, two] = await openAll(t, named);
  one?.toPeer(2, [Buffer.from('hello')]);
  t.deepEqual(await reader((two as NonNullable<typeof two>).fromPeers).next(), [
    Buffer.from('hello'),
  ]);
});

test('closing ends whoever reads, frees the ports, and may be done again', async (t) => {
  const all = await addresses(2);
  const [one, two] = await openAll(t, all);
  if (!one || !two) return t.fail();
  const reads = [one.fromPeers, one.fromClients, one.heartbeats, one.links].map(async (source) => {
    const read: unknown[] = [];
    for await (const value of source) read.push(value);
    return read;
  });
  await Promise.all([one.close(), one.close()]);
  t.deepEqual(await withTimeout(Promise.all(reads), 'somebody still reads'), [[], [], [], []]);
  await one.close();
  t.false(one.toPeer(2, [Buffer.from('x')]));
  one.toClient({ route: Buffer.from('x'), envelope: [] }, [Buffer.from('x')]);
  one.publish('raft.role', Buffer.from('x'));
  for (let i = 0; i < 100; i++) await (await alone(all[0] as NodeEndpoints, all.slice(1))).close();
});

test('a process ends by itself once its network is closed', async (t) => {
  const program = fileURLToPath(new URL('open-and-close.js', import.meta.url));
  const child = fork(program, [JSON.stringify(await addresses(2))], { stdio: 'inherit' });
  t.teardown(() => child.kill('SIGKILL'));
  const [code, signal] = await withTimeout(once(child, 'exit'), 'the process does not end');
  t.is(signal, null);
  t.is(code, 0);
});
