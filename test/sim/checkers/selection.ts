import type { Change } from '../../../lib/client/client.ts';
import { type Selector, selectorKind, selectorText } from '../../../lib/protocol/selectors.ts';
import type { FullChanges } from './changes.ts';

export function isSelected(key: string, selector: Selector): boolean {
  return selectorKind(selector) === 'key'
    ? key === selectorText(selector)
    : key.startsWith(selector);
}

/** Returns the first change after `rev` to a selected key. */
export function findNext({ all }: FullChanges, rev: number, selector: Selector): Change | null {
  return all.find((it) => it.rev > rev && isSelected(it.key, selector)) ?? null;
}

export function isWrittenAfter({ all }: FullChanges, rev: number, key: string): boolean {
  return all.some((change) => change.rev > rev && change.key === key);
}

/** Returns the latest change to each selected key that exists at `rev`. */
export function findStateAt(
  { all }: FullChanges,
  rev: number,
  selector: Selector,
): ReadonlyMap<string, Change> {
  const state = new Map<string, Change>();
  for (const change of all) {
    if (change.rev > rev || !isSelected(change.key, selector)) continue;
    if (change.deleted) state.delete(change.key);
    else state.set(change.key, change);
  }
  return state;
}
