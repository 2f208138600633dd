import test from 'ava';
import { expectError, start } from './client-fixture.ts';
import { type FakeNode, type FakeReply, fakeErrorReply } from './fake-node.ts';

const retries = test.macro({
  async exec(t, code: string) {
    const { nodes, client } = await start(t, 3);
    let rejections = 0;
    for (const node of nodes) {
      node.behaviour = ({ op }) =>
        op === 'put' && rejections++ < 4 ? fakeErrorReply(code) : undefined;
    }

    t.like(await client.put('a', 1), { rev: 1 });

    t.is(nodes.flatMap(({ requests }) => requests).length, 5);
  },
  title: (_, code) => `a write rejected with ${code} is retried until it succeeds`,
});

test(retries, 'NOT_LEADER');
test(retries, 'NO_LEADER');
test(retries, 'BUSY');
test(retries, 'NOT_READY');
test(retries, 'SHUTTING_DOWN');
test(retries, 'TRANSFERRING');

const fails = test.macro({
  async exec(t, reply: FakeReply) {
    const { nodes, client } = await start(t, 3);
    for (const node of nodes) node.behaviour = ({ op }) => (op === 'put' ? reply : undefined);

    const error = await expectError(t, client.put('a', 1));

    t.like(error, { code: reply['code'], outcome: reply['outcome'], op: 'put' });
    t.is(nodes.flatMap(({ requests }) => requests).length, 1);
  },
  title: (_, { code, outcome }: FakeReply) =>
    `a write that fails with ${code} (${outcome}) is not retried`,
});

test(fails, { ...fakeErrorReply('BUSY'), limit: 'client.leases' });
test(fails, fakeErrorReply('BAD_REQUEST'));
test(fails, fakeErrorReply('TOO_LARGE'));
test(fails, fakeErrorReply('COMPACTED'));
test(fails, fakeErrorReply('TIMEOUT'));
test(fails, fakeErrorReply('LEADERSHIP_LOST'));
test(fails, { ...fakeErrorReply('NO_LEADER'), outcome: 'unknown' });
test(fails, { ...fakeErrorReply('A_CODE_OF_TOMORROW'), outcome: 'unknown' });

test('a read with an unknown outcome is retried', async (t) => {
  const { nodes, client } = await start(t, 2);
  let lost = 0;
  for (const node of nodes) {
    node.behaviour = ({ op }) =>
      op === 'get' && lost++ < 2 ? fakeErrorReply('LEADERSHIP_LOST') : undefined;
  }

  t.like(await client.get('a'), { found: false });
});

test('RaftmqError exposes all fields of the error reply', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  const gone = { ...fakeErrorReply('COMPACTED', 'history is gone'), oldest: 17 };
  node.behaviour = ({ op }) => (op === 'changes' ? gone : undefined);

  const error = await expectError(t, client.changes(3));

  t.is(error?.message, 'changes: history is gone (COMPACTED, rejected)');
  t.like(error?.reply, { ok: false, oldest: 17, message: 'history is gone' });
});

test('an error message does not repeat the operation name', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  const wrong = fakeErrorReply('BAD_REQUEST', 'cas: expect is missing');
  node.behaviour = ({ op }) => (op === 'cas' ? wrong : undefined);
  const error = await expectError(t, client.cas('a', { absent: true }, 1));
  t.is(error?.message, 'cas: expect is missing (BAD_REQUEST, rejected)');
});

test('a request that is rejected until its deadline fails with the last error', async (t) => {
  const { nodes, client } = await start(t, 3);
  await client.get('a'); // Connect before the timeout starts.
  for (const node of nodes) {
    node.behaviour = ({ op }) =>
      op === 'put' ? fakeErrorReply('NO_LEADER', 'electing') : undefined;
  }

  const error = await expectError(t, client.put('a', 1, { timeoutMs: 1500 }));

  t.like(error, { code: 'NO_LEADER', outcome: 'rejected' });
  t.regex(error?.message ?? '', /electing \(attempts: \d+ in 1500 ms\)/);
});

for (const code of ['NOT_READY', 'TRANSFERRING']) {
  test(`a transfer rejected with ${code} is not retried`, async (t) => {
    const { nodes, client } = await start(t, 3);
    for (const node of nodes) {
      node.behaviour = ({ op }) => (op === 'transfer' ? fakeErrorReply(code) : undefined);
    }

    t.like(await expectError(t, client.transfer(2)), { code, outcome: 'rejected', op: 'transfer' });
    t.is(nodes.flatMap(({ requests }) => requests).length, 1);
  });
}
