import test from 'ava';
import { expectError, start } from './client-fixture.ts';
import { type FakeNode, type FakeReply, fakeErrorReply } from './fake-node.ts';

const retriesWrite = test.macro({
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

test(retriesWrite, 'NOT_LEADER');
test(retriesWrite, 'NO_LEADER');
test(retriesWrite, 'BUSY');
test(retriesWrite, 'NOT_READY');
test(retriesWrite, 'SHUTTING_DOWN');
test(retriesWrite, 'TRANSFERRING');

const failsWithoutRetry = test.macro({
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

test(failsWithoutRetry, { ...fakeErrorReply('BUSY'), limit: 'client.leases' });
test(failsWithoutRetry, fakeErrorReply('BAD_REQUEST'));
test(failsWithoutRetry, fakeErrorReply('TOO_LARGE'));
test(failsWithoutRetry, fakeErrorReply('COMPACTED'));
test(failsWithoutRetry, fakeErrorReply('TIMEOUT'));
test(failsWithoutRetry, fakeErrorReply('LEADERSHIP_LOST'));
test(failsWithoutRetry, { ...fakeErrorReply('NO_LEADER'), outcome: 'unknown' });
test(failsWithoutRetry, { ...fakeErrorReply('UNRECOGNIZED_CODE'), outcome: 'unknown' });

test('a read with an unknown outcome is retried', async (t) => {
  const { nodes, client } = await start(t, 2);
  let failures = 0;
  for (const node of nodes) {
    node.behaviour = ({ op }) =>
      op === 'get' && failures++ < 2 ? fakeErrorReply('LEADERSHIP_LOST') : undefined;
  }

  t.like(await client.get('a'), { found: false });
});

test('RaftmqError exposes all fields of the error reply', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  const compacted = { ...fakeErrorReply('COMPACTED', 'history is gone'), oldest: 17 };
  node.behaviour = ({ op }) => (op === 'changes' ? compacted : undefined);

  const error = await expectError(t, client.changes(3));

  t.is(error?.message, 'changes: history is gone (COMPACTED, rejected)');
  t.like(error?.reply, { ok: false, oldest: 17, message: 'history is gone' });
});

test('an error message does not repeat the operation name', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  const badRequest = fakeErrorReply('BAD_REQUEST', 'cas: expect is missing');
  node.behaviour = ({ op }) => (op === 'cas' ? badRequest : undefined);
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
