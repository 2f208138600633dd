// biome-ignore-all lint/suspicious/noThenProperty: these are the branches of transactions.
import test, { type ExecutionContext } from 'ava';
import { REPLIES_BYTES_MAX } from '../../../lib/kv/sessions/reply-cache.ts';
import { SESSION_WINDOW } from '../../../lib/protocol/client/request.ts';
import { eventually } from '../../support/wait.ts';
import { expectError } from './client-fixture.ts';
import { startBehindLink } from './faulty-link.ts';

type Setup = Awaited<ReturnType<typeof startBehindLink>>;

/** Only up to cluster version 9 does a large reply evict small ones. */
const startEvicting = (t: ExecutionContext) => startBehindLink(t, {}, 9);

/** The reply to this transaction fills its session. */
const EVICT = {
  then: [
    { op: 'get', key: 'large' },
    { op: 'put', key: 'evicted', value: true },
  ],
} as const;
const LARGE = 'x'.repeat(REPLIES_BYTES_MAX);

/** Lets the node apply the request `op` of a call, and loses the reply both on the link and in the session. */
async function loseReply<T>(
  { client, other, link }: Setup,
  op: string,
  call: () => Promise<T>,
): Promise<T> {
  await client.put('large', LARGE);
  link.forward = (requests) => {
    link.losesReplies ||= requests.some((it) => it['op'] === op);
    return requests;
  };
  const result = call();
  await eventually(() => link.losesReplies);
  link.forward = (requests) => requests;
  const evicted = client.txn(EVICT);
  await eventually(async () => (await other.get('evicted')).found);
  link.reset();
  await evicted;
  await Promise.all(Array.from({ length: SESSION_WINDOW + 1 }, (_, i) => client.put(`${i}`, i)));
  return await result;
}

test('a write whose reply was evicted fails with an unknown outcome, and is applied once', async (t) => {
  const setup = await startEvicting(t);
  const error = await loseReply(setup, 'increment', () =>
    expectError(t, setup.client.increment('n', 1, { timeoutMs: 600_000 })),
  );
  t.like(error, { code: 'TIMEOUT', outcome: 'unknown' });
  t.is((await setup.other.get('n')).value, 1);
});

test('a contender whose reply was evicted joins again, and gets the lock when its first lease ends', async (t) => {
  const setup = await startEvicting(t);
  const { acquired } = await loseReply(setup, 'lock.join', async () => ({
    acquired: setup.client.lock('l', { ttlMs: 60_000 }),
  }));
  await setup.other.revokeLease(Number((await setup.other.listLeases())[0]?.lease));
  t.is((await acquired).state, 'holding');
});

test('a worker whose take or acknowledgement has lost its reply runs each job once', async (t) => {
  for (const op of ['queue.take', 'queue.ack']) {
    const setup = await startEvicting(t);
    const queue = setup.client.queue('q');
    await Promise.all([queue.publish(1), queue.publish(2)]);
    const seen: unknown[] = [];
    const worker = await loseReply(setup, op, async () =>
      queue.work(({ value }) => void seen.push(value), { onError() {} }),
    );
    await queue.idle();
    await worker.close();
    t.deepEqual(seen, [1, 2], op);
  }
});

test('writes that large replies have overtaken get new numbers, and keep their order', async (t) => {
  const { client, link } = await startEvicting(t);
  await client.put('large', LARGE);
  link.forward = (requests) => requests.reverse();
  const calls = [
    client.increment('n'),
    client.increment('n'),
    client.put('k', 0),
    client.txn(EVICT),
  ];
  t.like(await Promise.all(calls), [{ value: 1 }, { value: 2 }]);
});

test('from cluster version 10, a large reply evicts neither a small nor a large one that is lost', async (t) => {
  const setup = await startBehindLink(t);
  t.like(await loseReply(setup, 'increment', () => setup.client.increment('n')), { value: 1 });
  await setup.client.delete('evicted');
  const swap = await loseReply(setup, 'cas', () => setup.client.cas('large', { absent: true }, 1));
  t.true(swap.current === LARGE);
});

test('the first write after a sleep uses a new session, and survives a broken connection', async (t) => {
  const { client, other, link } = await startBehindLink(t);
  await client.increment('n');
  await other.request('session.close', { session: link.messages.flat().at(-1)?.['session'] });
  link.sleptMs = 63_000;
  link.forward = () => {
    link.forward = (requests) => requests;
    link.reset();
    return [];
  };
  t.is((await client.increment('n')).value, 2);
});
