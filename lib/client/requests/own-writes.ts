import { toBounds } from '../../protocol/client/key-bounds.ts';
import { findOperation } from '../../protocol/client/operations.ts';
import type { Arguments } from '../common/request.ts';

/** Consecutive writes of one key, or one range delete, and the reads that were started after them. */
export type WriteGroup = {
  readonly key: string | null;
  pendingCount: number;
  readers: (() => void)[] | null;
  /** The later writes of the key. This group counts as one of them until it has ended. */
  next: WriteGroup | null;
};

/**
 * Tracks the unfinished writes of a client, so that a read of a key can wait for those that were
 * started before it. A read does not pass through the log, and would otherwise overtake them.
 */
export class OwnWrites {
  readonly #newestByKey = new Map<string, WriteGroup>();
  readonly #ranges = new Map<WriteGroup, ReturnType<typeof toBounds>>();

  /** Records a request, which may be invalid. The caller passes the result to `end`. */
  begin(op: unknown, args: Arguments): readonly WriteGroup[] | null {
    if (op !== 'txn') {
      const group = this.#beginStep(op, args);
      return group && [group];
    }
    const steps = [args['then'], args['else']].flat() as (Arguments | undefined)[];
    return steps.flatMap((step) => (step && this.#beginStep(step['op'], step)) || []);
  }

  end(groups: readonly WriteGroup[] | null): void {
    if (groups !== null) for (const group of groups) this.#endOne(group);
  }

  /** Records a call that makes several requests. */
  async during<T>(op: string, args: Arguments, call: Promise<T>): Promise<T> {
    const groups = this.begin(op, args);
    try {
      return await call;
    } finally {
      this.end(groups);
    }
  }

  get isEmpty(): boolean {
    return this.#newestByKey.size === 0 && this.#ranges.size === 0;
  }

  /** Calls `read` once the writes of `key` so far have ended, which may be at once. */
  after(key: string, read: () => void): void {
    const groups = this.#ranges.size === 0 ? [] : this.#findRanges(Buffer.from(key));
    const newest = this.#newestByKey.get(key);
    if (newest) groups.push(newest);
    let remaining = groups.length;
    if (remaining === 0) read();
    for (const group of groups) {
      group.readers ??= [];
      group.readers.push(() => --remaining === 0 && read());
    }
  }

  #findRanges(key: Buffer): WriteGroup[] {
    return [...this.#ranges].flatMap(([group, [from, to]]) =>
      (!from || key.compare(from) >= 0) && (!to || key.compare(to) < 0) ? group : [],
    );
  }

  #beginStep(op: unknown, args: Arguments): WriteGroup | null {
    const { key } = args;
    if (op === 'delete.range') return this.#beginRange(args);
    const operation = findOperation(op as string, true);
    if (typeof key !== 'string' || operation?.kind !== 'write' || operation.touches !== 'key')
      return null;
    const newest = this.#newestByKey.get(key);
    if (newest?.readers === null) {
      newest.pendingCount += 1;
      return newest;
    }
    // A new group keeps a steady flow of writes from holding a read for ever.
    const group = { key, pendingCount: newest ? 2 : 1, readers: null, next: null };
    if (newest) newest.next = group;
    this.#newestByKey.set(key, group);
    return group;
  }

  #beginRange({ from, to, prefix }: Arguments): WriteGroup {
    const bound = (value: unknown): string | null => (typeof value === 'string' ? value : null);
    const group = { key: null, pendingCount: 1, readers: null, next: null };
    this.#ranges.set(group, toBounds({ from: bound(from), to: bound(to), prefix: bound(prefix) }));
    return group;
  }

  #endOne(first: WriteGroup): void {
    for (let group: WriteGroup | null = first; group !== null; group = group.next) {
      group.pendingCount -= 1;
      if (group.pendingCount > 0) return;
      if (group.key === null) this.#ranges.delete(group);
      else if (group.next === null) this.#newestByKey.delete(group.key);
      if (group.readers !== null) for (const read of group.readers) read();
    }
  }
}
