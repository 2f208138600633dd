import test from 'ava';
import { EventPacer } from '../../../lib/server/events/publisher.ts';

test('the pacer publishes in order and in steps, and holds the events of at most one write', (t) => {
  const deferred: (() => void)[] = [];
  const pacer = new EventPacer({ defer: (task) => void deferred.push(task) });
  const events = Array.from({ length: 20_000 }, (_, i) => i);
  const published: number[] = [];
  const write = (changes: readonly number[]): number => {
    for (const change of changes) pacer.add(() => published.push(change));
    pacer.advance();
    return published.length;
  };
  t.is(write(events.slice(0, 10_000)), 1024);
  t.is(write(events.slice(10_000)), 10_000);
  for (const task of deferred) task();
  t.is(deferred.length, 10);
  t.true(published.join() === events.join());
});
