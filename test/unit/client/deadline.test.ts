import { once } from 'node:events';
import { type AddressInfo, createServer, type Server } from 'node:net';
import test from 'ava';
import { Publisher } from 'zeromq';
import { type ClientOptions, connect } from '../../../lib/client/client.ts';
import { expectError, start } from './client-fixture.ts';
import { FakeNode, FakeStore, fakeErrorReply, unusedEndpoint } from './fake-node.ts';

/** Held here: a socket that is collected does not listen. */
const events = new Publisher({ linger: 0 });

async function port(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  return `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('without a majority, who has named no deadline is told soon how many answer, and which to start', async (t) => {
  const missing = [await unusedEndpoint(), await unusedEndpoint()];
  /** Somebody who asks the only node that is left. */
  const ask = async (uptime: number, options: Partial<ClientOptions>): Promise<string> => {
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
  const told: string[] = [];
  const patient = ask(60_000, { timeoutMs: 2500 }).then((message) => told.push('late', message));
  // the others may be about to start
  void ask(0, {}).then((message) => told.push('young', message));
  told.push(await ask(60_000, {}));
  await patient;

  const [first = '', late, second] = told;
  t.true(first.includes('1 of 3 nodes answers, and it takes 2: start node 2 or 3'));
  t.true(first.includes(`nothing listens at ${missing.join(', ')}`));
  t.deepEqual([late, second], ['late', first]);
  t.is(told.length, 3);
});

const absent = test.macro({
  async exec(t, listen: () => Promise<string>, why: RegExp) {
    const endpoint = await listen();
    const client = connect({ endpoints: [endpoint], awaitStart: false });
    t.teardown(() => client.close());
    const error = await expectError(t, client.get('a'));
    t.like(error, { code: 'UNREACHABLE', outcome: 'rejected' });
    t.regex(error?.message.replace(endpoint, 'HERE') ?? '', why);
  },
  title: (name) => `a wrong port is told apart: ${name}`,
});

test('closed', absent, unusedEndpoint, /nothing listens at HERE/);
test(
  'of something else',
  absent,
  // whoever asked may hang up first
  () => port(createServer((socket) => socket.on('error', () => {}).end('HTTP/1.1 400\r\n\r\n'))),
  /something else than a node listens at HERE/,
);
test(
  'for events',
  absent,
  async () => {
    await events.bind('tcp://127.0.0.1:*');
    return events.lastEndpoint ?? '';
  },
  /HERE is for events/,
);

test('a write that nobody answers is unknown after its own deadline, not after the default', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  await client.get('a'); // connected before the clock runs
  node.behaviour = ({ op }) => (op === 'put' ? 'silent' : undefined);
  const began = performance.now();

  const error = await expectError(t, client.put('a', 1, { timeoutMs: 300 }));

  t.like(error, { code: 'TIMEOUT', outcome: 'unknown' });
  t.true(performance.now() - began < 5000);
  t.like(node.requests.at(-1), { timeout: 300 });
});

test("the node's own verdict counts if it comes just after the deadline", async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  await client.get('a'); // connected before the clock runs
  let asked: { id: number } | null = null;
  node.behaviour = (request) => {
    if (request.op !== 'put') return undefined;
    asked = request;
    setTimeout(
      () => node.send({ id: request.id, ...fakeErrorReply('NO_LEADER', 'too late') }),
      110,
    );
    return 'silent';
  };

  const error = await expectError(t, client.put('a', 1, { timeoutMs: 300 }));

  t.truthy(asked);
  t.like(error, { code: 'NO_LEADER', outcome: 'rejected' });
});

const malformed = test.macro({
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
  title: (name) => `${name} ends no request, and shows in the message of the one that times out`,
});

test('a reply that is not msgpack', malformed, Buffer.from([0xc1]), /could not be read/);
test('an empty reply', malformed, Buffer.alloc(0), /could not be read/);
test('a reply that is not a map', malformed, Buffer.from([0x93, 1, 2, 3]), /not a map/);
test('a reply that is cut short', malformed, Buffer.from([0x82, 0xa2, 0x69]), /could not be read/);

test('a reply to nobody is ignored', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  await client.get('a'); // connected before the clock runs
  node.behaviour = ({ op }) => {
    if (op === 'put') node.send({ id: 4_000_000_000, ok: true, rev: 1 });
    return undefined;
  };

  t.like(await client.put('a', 1), { rev: 1 });
});
