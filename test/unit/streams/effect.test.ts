import test from 'ava';
import { Subject } from 'rxjs';
import { effect } from '../../../streams/operators/effect.ts';

function subscribeWith(action: (value: number) => void) {
  const source = new Subject<number>();
  const events: unknown[] = [];
  source.pipe(effect(action)).subscribe({
    next: (value) => events.push(value),
    error: (reason: unknown) => events.push(reason),
    complete: () => events.push('complete'),
  });
  return { source, events };
}

test('effect runs its action for each value and forwards only the completion', (t) => {
  const seen: number[] = [];
  const { source, events } = subscribeWith((value) => seen.push(value));
  source.next(1);
  source.next(2);
  source.complete();
  t.deepEqual([seen, events], [[1, 2], ['complete']]);
});

test('effect fails the stream and unsubscribes from its source when the action throws', (t) => {
  const failure = new Error('action failed');
  const { source, events } = subscribeWith(() => {
    throw failure;
  });
  source.next(1);
  t.deepEqual(events, [failure]);
  t.false(source.observed);
});

test('effect skips a value that is being delivered when it is unsubscribed', (t) => {
  const source = new Subject<number>();
  const seen: number[] = [];
  source.subscribe(() => subscription.unsubscribe());
  const subscription = source.pipe(effect((value) => seen.push(value))).subscribe();
  source.next(1);
  t.deepEqual(seen, []);
});
