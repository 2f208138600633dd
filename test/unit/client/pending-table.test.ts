import test from 'ava';
import type { ClientRequest } from '../../../lib/client/pending-request.ts';
import { PendingRequests } from '../../../lib/client/pending-table.ts';

test('requests are found by their ids, and stay in order when more come and ids begin anew', (t) => {
  const unanswered = new PendingRequests(() => {}, 0xffff_ffff - 100);
  t.teardown(() => unanswered.close());
  const add = (): ClientRequest => {
    const pending = { id: unanswered.nextId() } as ClientRequest;
    unanswered.add(pending, 1000);
    return pending;
  };
  const left = [add()];
  for (let i = 0; i < 1000; i += 1) {
    const pending = add();
    if (i % 8 === 0) left.push(pending);
    else unanswered.remove(pending);
  }

  t.deepEqual(unanswered.all, left);
  t.true(left.every((pending) => unanswered.find(pending.id) === pending));
  t.is(new Set(left.map(({ id }) => id)).size, left.length);
  t.is(unanswered.find((left[1] as ClientRequest).id + 1), null);
});
