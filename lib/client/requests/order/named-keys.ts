import { toBounds } from '../../../protocol/client/key-bounds.ts';
import { works } from '../../../protocol/client/needs.ts';
import { findOperation, type OperationSpec } from '../../../protocol/client/operations.ts';
import type { Arguments } from '../../common/request.ts';

/** The keys from `from` up to but not including `to`. Both are results of `toByteOrder`. */
export type Bounds = { readonly from: string; readonly to: string };

/** Most calls name one key, which needs no lists. */
export type NamedKeys = string | Names;

export type Names = {
  readonly keys: readonly string[];
  readonly ranges: readonly Bounds[];
  /** The queues, or the results of `nameJob`, for which later calls wait for this one. */
  readonly queues: readonly string[];
  /** Those for which it only waits itself. */
  readonly awaited: readonly string[];
  readonly isQueueRead: boolean;
};

/** UTF-8 never contains the byte 0xff. */
const ALL_KEYS: Bounds = { from: '', to: '\xff' };

/**
 * Returns the keys and queues for which a call keeps its order, or null if there are none. The arguments may be
 * invalid, because only a node checks those of `request`.
 */
export function findNamedKeys(op: string, args: Arguments): NamedKeys | null {
  const operation = findOperation(op, true);
  if (operation?.touches === 'key') {
    const { key, read } = args;
    return typeof key === 'string' && read !== 'stale' ? key : null;
  }
  if (operation === undefined) return null;
  if (operation.kind !== 'write') return isOrderedInQueue(operation) ? nameQueueRead(args) : null;
  if (operation.touches !== 'keys' && !isOrderedInQueue(operation)) return null;
  const keys = new Set<string>();
  const ranges: Bounds[] = [];
  const queues = new Set<string>();
  const awaited: string[] = [];
  for (const { key } of listItems(args['if'])) if (typeof key === 'string') keys.add(key);
  const steps: readonly Arguments[] =
    op === 'txn' ? [...listItems(args['then']), ...listItems(args['else'])] : [{ ...args, op }];
  for (const step of steps) {
    const { key, queue } = step;
    const spec = findOperation(step['op'] as string, true);
    if (spec?.touches === 'key' && typeof key === 'string') keys.add(key);
    else if (spec?.touches === 'keys' && (op === 'txn' || spec.isStep))
      ranges.push(readBounds(step));
    else if (spec && isOrderedInQueue(spec) && typeof queue === 'string') {
      queues.add(queue);
      for (const it of [key, ...listItems(step['keys'])])
        if (typeof it === 'string') awaited.push(nameJob(queue, it));
    }
  }
  if (keys.size + ranges.length + queues.size === 0) return null;
  return { keys: [...keys], ranges, queues: [...queues], awaited, isQueueRead: false };
}

/** The requests of workers, and those that a node parks, neither wait for other calls nor delay them. */
function isOrderedInQueue({ touches, needs, canWait }: OperationSpec): boolean {
  return touches === 'queues' && needs !== works && !canWait;
}

/** A read waits for the writes of its queue. Only the writes that name the key of its job wait for it. */
function nameQueueRead({ queue, key, read }: Arguments): Names | null {
  if (typeof queue !== 'string' || read === 'stale') return null;
  const queues = typeof key === 'string' ? [nameJob(queue, key)] : [];
  return { keys: [], ranges: [], queues, awaited: [queue], isQueueRead: true };
}

/** The name of a queue has no control characters. */
export function nameJob(queue: string, key: string): string {
  return `${queue}\0${key}`;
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
