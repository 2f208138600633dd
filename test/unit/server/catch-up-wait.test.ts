import test from 'ava';
import { CatchUpWait } from '../../../lib/server/requests/admin.ts';

test('the retries of a membership change require the same entry, and soon stop waiting', (t) => {
  const wait = new CatchUpWait();
  const attempt = (commit: number, now: number) => [
    wait.startAttempt(commit, now),
    wait.onRejected(now),
  ];
  t.deepEqual(attempt(10, 5000), [10, true]);
  t.deepEqual(attempt(20, 5600), [10, true]);
  t.deepEqual(attempt(30, 6200), [10, false]);
  t.deepEqual(attempt(40, 9000), [40, true], 'a later request starts again');
  wait.reset();
  t.deepEqual(attempt(50, 9100), [50, true], 'so does one that follows a completed change');
});
