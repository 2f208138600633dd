import test from 'ava';
import { expectError, start } from './client-fixture.ts';
import { type FakeNode, type FakeReply, fakeErrorReply } from './fake-node.ts';

const repeats = test.macro({
  async exec(t, code: string) {
    const { nodes, client } = await start(t, 3);
    let refused = 0;
    for (const node of nodes) {
      node.behaviour = ({ op }) =>
        op === 'put' && refused++ < 4 ? fakeErrorReply(code) : undefined;
    }

    t.like(await client.put('a', 1), { rev: 1 });

    t.is(nodes.flatMap(({ requests }) => requests).length, 5);
  },
  title: (_, code) => `a write refused with ${code} is asked again until it is taken`,
});

test(repeats, 'NOT_LEADER');
test(repeats, 'NO_LEADER');
test(repeats, 'BUSY');
test(repeats, 'NOT_READY');
test(repeats, 'SHUTTING_DOWN');
test(repeats, 'TRANSFERRING');

const fails = test.macro({
  async exec(t, reply: FakeReply) {
    const { nodes, client } = await start(t, 3);
    for (const node of nodes) node.behaviour = ({ op }) => (op === 'put' ? reply : undefined);

    const error = await expectError(t, client.put('a', 1));

    t.like(error, { code: reply['code'], outcome: reply['outcome'], op: 'put' });
    t.is(nodes.flatMap(({ requests }) => requests).length, 1);
  },
  title: (_, { code, outcome }: FakeReply) =>
    `a write refused with ${code} (${outcome}) is asked once only`,
});

test(fails, { ...fakeErrorReply('BUSY'), limit: 'client.leases' });
test(fails, fakeErrorReply('BAD_REQUEST'));
test(fails, fakeErrorReply('TOO_LARGE'));
test(fails, fakeErrorReply('COMPACTED'));
test(fails, fakeErrorReply('TIMEOUT'));
test(fails, fakeErrorReply('LEADERSHIP_LOST'));
test(fails, { ...fakeErrorReply('NO_LEADER'), outcome: 'unknown' });
test(fails, { ...fakeErrorReply('A_CODE_OF_TOMORROW'), outcome: 'unknown' });

test('a read whose outcome is unknown is asked again: it has no effect', async (t) => {
  const { nodes, client } = await start(t, 2);
  let lost = 0;
  for (const node of nodes) {
    node.behaviour = ({ op }) =>
      op === 'get' && lost++ < 2 ? fakeErrorReply('LEADERSHIP_LOST') : undefined;
  }

  t.like(await client.get('a'), { found: false });
});

test('all members of a refusal are at hand', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  const gone = { ...fakeErrorReply('COMPACTED', 'history is gone'), oldest: 17 };
  node.behaviour = ({ op }) => (op === 'changes' ? gone : undefined);

  const error = await expectError(t, client.changes(3));

  t.is(error?.message, 'changes: history is gone (COMPACTED, rejected)');
  t.like(error?.reply, { ok: false, oldest: 17, message: 'history is gone' });
});

test('a message names the operation once, also where the node has named it', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  const wrong = fakeErrorReply('BAD_REQUEST', 'cas: expect is missing');
  node.behaviour = ({ op }) => (op === 'cas' ? wrong : undefined);
  const error = await expectError(t, client.cas('a', { absent: true }, 1));
  t.is(error?.message, 'cas: expect is missing (BAD_REQUEST, rejected)');
});

test('a request that is refused until its deadline fails with the last refusal', async (t) => {
  const { nodes, client } = await start(t, 3);
  await client.get('a'); // connected before the clock runs
  for (const node of nodes) {
    node.behaviour = ({ op }) =>
      op === 'put' ? fakeErrorReply('NO_LEADER', 'electing') : undefined;
  }

  const error = await expectError(t, client.put('a', 1, { timeoutMs: 1500 }));

  t.like(error, { code: 'NO_LEADER', outcome: 'rejected' });
  t.regex(error?.message ?? '', /electing \(asked \d+ times in 1500 ms\)/);
});

for (const code of ['NOT_READY', 'TRANSFERRING']) {
  test(`a transfer refused with ${code} is not asked again: its caller decides`, async (t) => {
    const { nodes, client } = await start(t, 3);
    for (const node of nodes) {
      node.behaviour = ({ op }) => (op === 'transfer' ? fakeErrorReply(code) : undefined);
    }

    t.like(await expectError(t, client.transfer(2)), { code, outcome: 'rejected', op: 'transfer' });
    t.is(nodes.flatMap(({ requests }) => requests).length, 1);
  });
}
