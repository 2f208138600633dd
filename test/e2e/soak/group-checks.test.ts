import test from 'ava';
import { checkNotices, GroupRuns } from './checks/group-runs.ts';

const createRun = (group: string, value: number, signal = new AbortController().signal) => ({
  group,
  value,
  signal,
});

test('the check of groups reports an overlap and a lost order, but not a repeated run', (t) => {
  const [runs, first, second] = [new GroupRuns(), createRun('a', 1), createRun('a', 2)];
  t.is(runs.start(first), null);
  t.is(runs.start(createRun('b', 0)), null);
  t.is(runs.start(createRun('a', 0, AbortSignal.abort())), null);
  t.is(runs.start(second), 'two jobs of the group a overlap');
  runs.stop(first);
  runs.stop(second);
  t.is(runs.start(second), null);
  runs.stop(second);
  t.is(runs.start(first), 'value 1 of the group a ran after value 2');
});

test('the check of notices reports a missing and a doubled one', (t) => {
  t.is(checkNotices([10, 9], [9, 10]), null);
  t.is(checkNotices([9], [9, 10]), 'the dead letters [9, 10] have notices for [9]');
  t.is(checkNotices([9, 9], [9]), 'the dead letters [9] have notices for [9, 9]');
});
