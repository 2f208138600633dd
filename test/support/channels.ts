import type { Channel } from '../../lib/client/client.ts';
import { eventually } from './wait.ts';

export const GAP = Symbol('gap');

/** Subscribes, and records the messages and the gaps in the order in which they arrive. */
export async function record<Value>(
  channel: Channel<Value>,
  keep = (value: Value): unknown => value,
) {
  const items: unknown[] = [];
  const subscription = channel.subscribe({ onGap: () => items.push(GAP) });
  subscription.subscribe((value) => items.push(keep(value)));
  await subscription.ready;
  return {
    items,
    subscription,
    /** Resolves to the items once `last` has arrived. */
    until: (last: unknown) =>
      eventually(() => items.includes(last) && items, `${String(last)} did not arrive`),
  };
}

export function sequence(count: number, from = 0): number[] {
  return Array.from({ length: count }, (_, i) => from + i);
}

/** Returns what is wrong with the numbers of one sender, each of which it sent once, from 0. */
export function findDisorder(items: readonly unknown[]): string | null {
  let [next, hasGap] = [0, false];
  for (const item of items) {
    if (item === GAP) hasGap = true;
    else if ((item as number) < next) return `${item} arrived after ${next - 1}`;
    else if ((item as number) > next && !hasGap) return `${next} was lost without a gap`;
    else [next, hasGap] = [(item as number) + 1, false];
  }
  return null;
}
