import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import { LockPoll } from '../../../lib/server/embed/share.ts';

/** Timers fire in the order of their deadlines, so the result does not depend on the host's load. */
const endsWithin = (wait: Promise<void>, ms: number) =>
  Promise.race([wait.then(() => true), sleep(ms, false)]);

test('a caller polls rarely only while it is served and wants no handover', async (t) => {
  const poll = new LockPoll();
  t.true(await endsWithin(poll.wait(true), 500));
  poll.update(true);
  t.true(await endsWithin(poll.wait(false), 500));
  const idle = poll.wait(true);
  poll.update(true);
  t.false(await endsWithin(idle, 500));
  await idle;
});

test('the loss of the node ends one wait, even if it comes between two', async (t) => {
  const poll = new LockPoll();
  poll.update(true);
  const current = poll.wait(true);
  poll.update(false);
  t.true(await endsWithin(current, 10));

  poll.update(true);
  poll.update(false);
  t.true(await endsWithin(poll.wait(true), 10));
  const next = poll.wait(true);
  poll.update(false);
  t.false(await endsWithin(next, 10));
  await next;
});
