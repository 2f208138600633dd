// biome-ignore-all lint/suspicious/noThenProperty: these are the branches of transactions.
import test from 'ava';
import { REPLIES_BYTES_MAX } from '../../../lib/kv/sessions/reply-cache.ts';
import { errorReply, SESSION_WINDOW } from '../../../lib/protocol/client/request.ts';
import { REPLY_EVICTED } from '../../../lib/protocol/client/sessions.ts';
import { eventually } from '../../support/wait.ts';
import { expectError } from './client-fixture.ts';
import { startBehindLink } from './faulty-link.ts';

type Setup = Awaited<ReturnType<typeof startBehindLink>>;

/** The error of a node that lacks a large reply, because it was restarted or has installed a snapshot. */
const EVICTED = errorReply('TIMEOUT', `the reply ${REPLY_EVICTED}`);

/** The reply to this transaction fills its session. */
const EVICT = {
  then: [
    { op: 'get', key: 'large' },
    { op: 'put', key: 'evicted', value: true },
  ],
} as const;
const LARGE = 'x'.repeat(REPLIES_BYTES_MAX);

/**
 * Lets the node apply the request `op` of a call, loses the reply on the link, and fills the session.
 * @param isEvicted Whether the repeated request finds that its reply is gone.
 */
async function loseReply<T>(
  { client, other, link }: Setup,
  op: string,
  call: () => Promise<T>,
  isEvicted = true,
): Promise<T> {
  await client.put('large', LARGE);
  let lostId: unknown;
  link.forward = (requests) => {
    lostId ??= requests.find((it) => it['op'] === op)?.['id'];
    link.losesReplies = lostId !== undefined;
    return requests;
  };
  const result = call();
  await eventually(() => link.losesReplies);
  link.forward = (requests, reply) =>
    requests.filter(({ id }) => !isEvicted || id !== lostId || reply({ id, ...EVICTED }));
  const evicted = client.txn(EVICT);
  await eventually(async () => (await other.get('evicted')).found);
  link.reset();
  await evicted;
  await Promise.all(Array.from({ length: SESSION_WINDOW + 1 }, (_, i) => client.put(`${i}`, i)));
  return await result;
}

test('a write whose reply was evicted fails with an unknown outcome, and is applied once', async (t) => {
  const setup = await startBehindLink(t);
  const error = await loseReply(setup, 'increment', () =>
    expectError(t, setup.client.increment('n', 1, { timeoutMs: 600_000 })),
  );
  t.like(error, { code: 'TIMEOUT', outcome: 'unknown' });
  t.is((await setup.other.get('n')).value, 1);
});

test('a contender whose reply was evicted joins again, and gets the lock when its first lease ends', async (t) => {
  const setup = await startBehindLink(t);
  const { acquired } = await loseReply(setup, 'lock.join', async () => ({
    acquired: setup.client.lock('l', { ttlMs: 60_000 }),
  }));
  await setup.other.revokeLease(Number((await setup.other.listLeases())[0]?.lease));
  t.is((await acquired).state, 'holding');
});

test('a worker whose take or acknowledgement has lost its reply runs each job once', async (t) => {
  for (const op of ['queue.take', 'queue.ack']) {
    const setup = await startBehindLink(t);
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

test('a write that finds no reply at its first attempt gets a new number, and keeps its order', async (t) => {
  const { client, link } = await startBehindLink(t);
  const errors = [EVICTED];
  link.forward = (requests, reply) =>
    requests.filter(
      ({ id, op }) => op !== 'increment' || !errors[0] || reply({ id, ...errors.pop() }),
    );
  const calls = [client.increment('n'), client.increment('n')];
  t.like(await Promise.all(calls), [{ value: 1 }, { value: 2 }]);
  t.is(errors.length, 0);
});

test('a large reply evicts neither a small nor a large one that is lost', async (t) => {
  const setup = await startBehindLink(t);
  t.like(await loseReply(setup, 'increment', () => setup.client.increment('n'), false), {
    value: 1,
  });
  await setup.client.delete('evicted');
  const swap = await loseReply(
    setup,
    'cas',
    () => setup.client.cas('large', { absent: true }, 1),
    false,
  );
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
