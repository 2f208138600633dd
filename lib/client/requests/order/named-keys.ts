import { toBounds } from '../../../protocol/client/key-bounds.ts';
import { findOperation } from '../../../protocol/client/operations.ts';
import type { Arguments } from '../../common/request.ts';

/** The keys from `from` up to but not including `to`. Both are results of `toByteOrder`. */
export type Bounds = { readonly from: string; readonly to: string };

/** Most calls name one key, which needs no lists. */
export type NamedKeys =
  string | { readonly keys: readonly string[]; readonly ranges: readonly Bounds[] };

/** UTF-8 never contains the byte 0xff. */
const ALL_KEYS: Bounds = { from: '', to: '\xff' };

/**
 * Returns the keys for which a call keeps its order, or null if there are none. The arguments may be
 * invalid, because only a node checks those of `request`.
 */
export function findNamedKeys(op: string, args: Arguments): NamedKeys | null {
  const operation = findOperation(op, true);
  if (operation?.touches === 'key') {
    const { key, read } = args;
    return typeof key === 'string' && read !== 'stale' ? key : null;
  }
  if (operation?.touches !== 'keys' || operation.kind !== 'write') return null;
  const keys = new Set<string>();
  const ranges: Bounds[] = [];
  for (const { key } of listItems(args['if'])) if (typeof key === 'string') keys.add(key);
  const steps: readonly Arguments[] = operation.isStep
    ? [{ ...args, op }]
    : [...listItems(args['then']), ...listItems(args['else'])];
  for (const step of steps) {
    const touches = findOperation(step['op'] as string, true)?.touches;
    if (touches === 'key' && typeof step['key'] === 'string') keys.add(step['key']);
    else if (touches === 'keys') ranges.push(readBounds(step));
  }
  return keys.size + ranges.length === 0 ? null : { keys: [...keys], ranges };
}

function listItems(list: unknown): readonly Arguments[] {
  return Array.isArray(list) ? list.filter((item) => item != null) : [];
}

function readBounds({ from, to, prefix }: Arguments): Bounds {
  const text = (value: unknown): string | null => (typeof value === 'string' ? value : null);
  const [first, end] = toBounds({ from: text(from), to: text(to), prefix: text(prefix) });
  return {
    from: first?.toString('latin1') ?? ALL_KEYS.from,
    to: end?.toString('latin1') ?? ALL_KEYS.to,
  };
}

/** Returns a string that sorts as the key does on a node, which compares UTF-8 instead of UTF-16. */
export function toByteOrder(key: string): string {
  return /[\x80-\uffff]/.test(key) ? Buffer.from(key).toString('latin1') : key;
}
