import test from 'ava';
import type { ClientRequest } from '../../../lib/client/requests/pending-request.ts';
import { PendingRequests } from '../../../lib/client/requests/pending-table.ts';
import { SYSTEM_CLOCK } from '../../../lib/client/time/clock.ts';
import { manualClock } from '../../support/manual-clock.ts';

const callClock = { read: (nowMs: number) => nowMs };

test('the pending table finds requests and keeps their order when it grows and IDs wrap around', (t) => {
  const table = new PendingRequests(SYSTEM_CLOCK, () => {}, 0xffff_ffff - 100);
  t.teardown(() => table.close());
  const add = (): ClientRequest => {
    const pending = { id: table.nextId(), callClock } as ClientRequest;
    table.add(pending, 1000);
    return pending;
  };
  const remaining = [add()];
  for (let i = 0; i < 1000; i += 1) {
    const pending = add();
    if (i % 8 === 0) remaining.push(pending);
    else table.remove(pending);
  }

  t.deepEqual(table.all, remaining);
  t.true(remaining.every((pending) => table.find(pending.id) === pending));
  t.is(new Set(remaining.map(({ id }) => id)).size, remaining.length);
  t.is(table.find((remaining[1] as ClientRequest).id + 1), null);
});

test('the pending table sleeps until the earliest deadline, also if that is added last', (t) => {
  const clock = manualClock();
  const expiredAt: number[] = [];
  const table = new PendingRequests(clock, (pending) => {
    table.remove(pending);
    expiredAt.push(clock.now());
  });
  for (const delayMs of [10_000, 3000, 200]) {
    table.add({ id: table.nextId(), callClock } as ClientRequest, delayMs);
  }
  while (clock.now() < 20_000) clock.advance(5);
  t.deepEqual(expiredAt, [200, 3000, 10_000]);
  t.is(clock.firedCount(), 3);
});
