import { once } from 'node:events';
import { type AddressInfo, createServer, type Server } from 'node:net';
import test from 'ava';
import { Publisher } from 'zeromq';
import { type ClientOptions, connect } from '../../../lib/client/client.ts';
import { expectError, start } from './client-fixture.ts';
import { FakeNode, FakeStore, fakeErrorReply, unusedEndpoint } from './fake-node.ts';

/** Module scope keeps the socket from being garbage collected, which would close it. */
const events = new Publisher({ linger: 0 });

async function listenOnFreePort(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  return `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('without a quorum, a request with no explicit timeout fails early and names the nodes to start', async (t) => {
  const missing = [await unusedEndpoint(), await unusedEndpoint()];
  /** Sends a write to the only running node, and returns the error message. */
  const tryWrite = async (uptime: number, options: Partial<ClientOptions>): Promise<string> => {
    const node = await new FakeNode(1, new FakeStore()).open();
    const members = [node.endpoint, ...missing].map((client, i) => {
      return { id: i + 1, role: 'voter', client };
    });
    node.behaviour = (request) => {
      if (request.op === 'members') return { ok: true, members, index: 1 };
      if (request.op !== 'status') return fakeErrorReply('NO_LEADER');
      return { ...node.store.execute(request, 1), uptime, membersIndex: 1 };
    };
    const client = connect({ endpoints: [node.endpoint], session: false, ...options });
    t.teardown(async () => {
      await client.close();
      node.close();
    });
    return await client.put('a', 1).then(String, (reason: Error) => reason.message);
  };
  const messages: string[] = [];
  const withTimeout = tryWrite(60_000, { timeoutMs: 2500 }).then((message) =>
    messages.push('late', message),
  );
  // This node has just started, so the others may be starting too.
  void tryWrite(0, {}).then((message) => messages.push('starting', message));
  messages.push(await tryWrite(60_000, {}));
  await withTimeout;

  const [first = '', late, second] = messages;
  t.true(first.includes('1 of 3 nodes is available, but a quorum requires 2: start node 2 or 3'));
  t.true(first.includes(`nothing is listening at ${missing.join(', ')}`));
  t.deepEqual([late, second], ['late', first]);
  t.is(messages.length, 3);
});

const diagnosesEndpoint = test.macro({
  async exec(t, listen: () => Promise<string>, expected: RegExp) {
    const endpoint = await listen();
    const client = connect({ endpoints: [endpoint], awaitStart: false });
    t.teardown(() => client.close());
    const error = await expectError(t, client.get('a'));
    t.like(error, { code: 'UNREACHABLE', outcome: 'rejected' });
    t.regex(error?.message.replace(endpoint, 'HERE') ?? '', expected);
  },
  title: (name) => `the error identifies an endpoint that ${name}`,
});

test('is closed', diagnosesEndpoint, unusedEndpoint, /nothing is listening at HERE/);
test(
  'belongs to another service',
  diagnosesEndpoint,
  // The client may disconnect first.
  () =>
    listenOnFreePort(
      createServer((socket) => socket.on('error', () => {}).end('HTTP/1.1 400\r\n\r\n')),
    ),
  /the service at HERE is not a raftmq node/,
);
test(
  'is an events port',
  diagnosesEndpoint,
  async () => {
    await events.bind('tcp://127.0.0.1:*');
    return events.lastEndpoint ?? '';
  },
  /HERE is an events port/,
);

test('an unanswered write times out as unknown after its own timeout instead of the default', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  await client.get('a'); // Connect before the timeout starts.
  node.behaviour = ({ op }) => (op === 'put' ? 'silent' : undefined);
  const startMs = performance.now();

  const error = await expectError(t, client.put('a', 1, { timeoutMs: 300 }));

  t.like(error, { code: 'TIMEOUT', outcome: 'unknown' });
  t.true(performance.now() - startMs < 5000);
  t.like(node.requests.at(-1), { timeout: 300 });
});

test("a node's error reply takes precedence over the client's timeout", async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  await client.get('a'); // Connect before the timeout starts.
  let received: { id: number } | null = null;
  node.behaviour = (request) => {
    if (request.op !== 'put') return undefined;
    received = request;
    setTimeout(
      () => node.send({ id: request.id, ...fakeErrorReply('NO_LEADER', 'too late') }),
      110,
    );
    return 'silent';
  };

  const error = await expectError(t, client.put('a', 1, { timeoutMs: 300 }));

  t.truthy(received);
  t.like(error, { code: 'NO_LEADER', outcome: 'rejected' });
});

const ignoresMalformedReply = test.macro({
  async exec(t, frame: Buffer, hint: RegExp) {
    const { nodes, client } = await start(t, 1);
    const [node] = nodes as [FakeNode];
    await client.get('a');
    node.behaviour = ({ op }) => {
      if (op !== 'put') return undefined;
      node.sendRaw(frame);
      return 'silent';
    };

    const error = await expectError(t, client.put('a', 1, { timeoutMs: 2000 }));

    t.like(error, { code: 'TIMEOUT', outcome: 'unknown' });
    t.regex(error?.message ?? '', hint);
    node.behaviour = () => undefined;
    t.like(await client.put('a', 1), { rev: 1 });
  },
  title: (name) => `${name} is ignored and mentioned in the timeout error`,
});

test(
  'a reply that is not msgpack',
  ignoresMalformedReply,
  Buffer.from([0xc1]),
  /could not be decoded/,
);
test('an empty reply', ignoresMalformedReply, Buffer.alloc(0), /could not be decoded/);
test('a reply that is not a map', ignoresMalformedReply, Buffer.from([0x93, 1, 2, 3]), /not a map/);
test(
  'a truncated reply',
  ignoresMalformedReply,
  Buffer.from([0x82, 0xa2, 0x69]),
  /could not be decoded/,
);

test('a reply with an unknown request ID is ignored', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  await client.get('a'); // Connect before the timeout starts.
  node.behaviour = ({ op }) => {
    if (op === 'put') node.send({ id: 4_000_000_000, ok: true, rev: 1 });
    return undefined;
  };

  t.like(await client.put('a', 1), { rev: 1 });
});
