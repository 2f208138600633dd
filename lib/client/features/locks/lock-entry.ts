import type { Deadline } from '../../calls/deadline.ts';
import { readPages } from '../../calls/pages.ts';
import { onAbort } from '../../common/abort.ts';
import type { RaftmqError } from '../../common/error.ts';
import type {
  GetResult,
  KeyValue,
  MissingKeyResult,
  PutResult,
  RangeResult,
  TxnResult,
} from '../../common/operations.ts';
import { type Arguments, clientError, type RequestOptions } from '../../common/request.ts';
import type { FeatureEnvironment, JoinResult } from '../leases/environment.ts';
import type { KeepAliveLease } from '../leases/keep-alive-lease.ts';

/** The place of an entry in its queue at revision `at`. */
export type WaiterPosition = {
  /** Older keys, the nearest first. The list is empty only if the entry is the oldest. */
  readonly ahead: readonly string[];
  /** Whether there may be other older keys. */
  readonly more: boolean;
  readonly at: number;
};

/** The result of `lock.wait`. `more` means that the node has given up its search for an older key. */
type WaitResult = { readonly held: boolean; readonly more?: boolean; readonly at: number };

type StoredKey = Pick<KeyValue, 'rev' | 'created'> & { readonly lease?: number | undefined };

/** The number of keys to read from the head of a queue, or just ahead of an entry. */
const SAMPLE_SIZE = 16;
/** After this time, a waiter reads its position from the leader, and then waits again. */
const WAIT_MS = 60_000;

/**
 * One key in a wait queue, with the lease that keeps it alive.
 *
 * A queue is ordered by the `created` revision of its keys, in which a node cannot list them. Each
 * key is named after its lease, however, and lease IDs increase, so key order differs from queue
 * order only among entries that joined at the same time. An entry therefore finds its position
 * from a few neighboring keys, whatever the length of the queue. Key order is only a hint: an entry
 * is the oldest only once it has read the whole range in which an older key can be.
 */
export class LockEntry {
  readonly key: string;
  /** A waiter replaces this object when it resumes the lease. The ID never changes. */
  lease: KeepAliveLease;
  /** The revision that created the key. */
  fence = 0;
  /** The latest known revision of the key. */
  rev = 0;
  readonly #context: FeatureEnvironment;
  readonly #prefix: string;
  /** All older keys, and this one, sort before this bound. It is unknown until the first read. */
  #end: string | undefined;

  constructor(context: FeatureEnvironment, prefix: string, lease: KeepAliveLease) {
    this.#context = context;
    this.#prefix = prefix;
    this.lease = lease;
    this.key = `${prefix}${lease.id}`;
  }

  /** Creates the key at the end of the queue. */
  async create(value: unknown): Promise<void> {
    const { rev } = await this.#request<PutResult>('put', {
      key: this.key,
      value,
      lease: this.lease.id,
    });
    this.fence = rev;
    this.rev = rev;
  }

  /** Records that `lock.join` has created the key. */
  onJoined({ ahead, more, rev }: JoinResult): WaiterPosition {
    this.fence = rev;
    this.rev = rev;
    // This key is ASCII, so comparing it as a string gives the order of the bytes.
    this.#end = `${ahead.find((key) => key > this.key) ?? this.key}\0`;
    return { ahead, more, at: rev };
  }

  /** @throws {RaftmqError} With code `LEASE_EXPIRED` if this entry is no longer in the queue. */
  async findPosition(): Promise<WaiterPosition> {
    const { entries, more, at } = await this.#range({ to: this.#end, limit: SAMPLE_SIZE });
    if (more) {
      const ahead = await this.#searchLongQueue();
      const verifiedAt = await this.verify();
      return { ahead, more, at: ahead.length === 0 ? verifiedAt : at };
    }
    this.#checkOwnKey(entries.find(({ key }) => key === this.key));
    this.#end ??= this.#findEnd(entries);
    return { ahead: this.#listOlder(entries), more, at };
  }

  async #searchLongQueue(): Promise<readonly string[]> {
    // Only entries that joined at the same time as this one, or since, have later keys.
    const tail = this.#end === undefined ? await this.#scan({ from: this.key }) : [];
    this.#end ??= this.#findEnd(tail);
    const neighbors = this.#listOlder([...(await this.#readPrecedingKeys()), ...tail]);
    return neighbors.length > 0 ? neighbors : this.#listOlder(await this.#scan({ to: this.#end }));
  }

  /**
   * Reads backward from this key, and returns the first page that has an older key. Returns no keys
   * if there is no such page.
   */
  async #readPrecedingKeys(): Promise<readonly KeyValue[]> {
    const pages = readPages(
      this.key,
      (to) => this.#range({ to, limit: SAMPLE_SIZE, reverse: true, keysOnly: true }),
      ({ entries, more }) => (more ? (entries.at(-1) as KeyValue).key : null),
    );
    for await (const { entries } of pages) if (this.#listOlder(entries).length > 0) return entries;
    return [];
  }

  /** Returns the bound for `#end`, given all keys that sort after this one. */
  #findEnd(entries: readonly KeyValue[]): string {
    return `${entries.findLast(({ created }) => created <= this.fence)?.key ?? this.key}\0`;
  }

  #listOlder(entries: readonly KeyValue[]): readonly string[] {
    return entries
      .filter(({ created }) => created < this.fence)
      .sort((a, b) => b.created - a.created)
      .map(({ key }) => key);
  }

  /**
   * Reads this entry's key, and returns the revision of that read.
   * @throws {RaftmqError} With code `LEASE_EXPIRED` if this entry is no longer in the queue.
   */
  async verify(): Promise<number> {
    const result = await this.#request<GetResult | MissingKeyResult>('get', { key: this.key });
    this.#checkOwnKey(result.found ? result : undefined);
    return result.at;
  }

  #checkOwnKey(stored: StoredKey | undefined): void {
    if (stored?.created !== this.fence) throw this.#lossError('was deleted, or its lease ended');
    // Without its lease, the key would block the queue forever if this process died.
    if (stored.lease !== this.lease.id) throw this.#lossError('was overwritten without its lease');
    this.rev = Math.max(this.rev, stored.rev);
  }

  #lossError(cause: string): RaftmqError {
    return clientError('lease', 'LEASE_EXPIRED', `the key ${this.key} ${cause}`);
  }

  /**
   * Waits until this entry has moved up, its key has changed or its lease has ended.
   * @returns The new position, or null if that has to be read.
   */
  async advance(position: WaiterPosition): Promise<WaiterPosition | null> {
    const { held, more, at } = await this.#waitOnNode(position);
    if (more) await this.#watchPredecessor(position);
    return held ? { ahead: [], more: false, at } : null;
  }

  /** No key can become older than this one, so any node that has reached `at` may reply. */
  #waitOnNode({ at }: WaiterPosition): Promise<WaitResult> {
    const { key, rev } = this;
    const args = { prefix: this.#prefix, key, rev, to: this.#end, wait: WAIT_MS };
    return this.#request('lock.wait', { ...args, read: 'stale', atLeast: Math.max(at, rev) });
  }

  /** Waits without the help of a node. Any older key will do, because all of them must be deleted first. */
  async #watchPredecessor({ ahead, at }: WaiterPosition): Promise<void> {
    const older = ahead[0] as string;
    const ended = new AbortController();
    const stopListening = onAbort(this.lease.signal, () => ended.abort());
    const waitForChange = async (key: string): Promise<void> => {
      for await (const changes of this.#watch(key, at, ended.signal))
        if (changes.some(({ deleted }) => deleted || key === this.key)) return;
    };
    try {
      if (!this.lease.signal.aborted) await Promise.race([older, this.key].map(waitForChange));
    } finally {
      stopListening();
      ended.abort(null);
    }
  }

  /**
   * Watches this entry's key after revision `since`, until its lease ends.
   * @throws {RaftmqError} With code `LEASE_EXPIRED` if the key is deleted or loses its lease.
   */
  async monitor(since: number): Promise<void> {
    for await (const changes of this.#watch(this.key, since)) {
      if (changes.some(({ deleted }) => deleted))
        throw this.#lossError('was deleted, or its lease ended');
      if (changes.some(({ rev }) => rev > this.rev)) await this.verify();
    }
  }

  /** Replaces the value of the key. It never re-creates a key that was deleted. */
  async setValue(value: unknown, deadline: Deadline): Promise<void> {
    const { key, lease } = this;
    for (;;) {
      const condition = { key, expect: { rev: this.rev } };
      // biome-ignore lint/suspicious/noThenProperty: the protocol defines this field name
      const txn = { if: [condition], then: [{ op: 'put', key, value, lease: lease.id }] };
      const { succeeded, rev } = await this.#request<TxnResult>(
        'txn',
        txn,
        deadline.requestOptions(),
      );
      if (succeeded) {
        this.rev = Math.max(this.rev, rev);
        return;
      }
      await deadline.race(this.verify());
      deadline.onConflict(key);
    }
  }

  async #scan(bounds: Arguments): Promise<readonly KeyValue[]> {
    const pages = readPages(
      bounds,
      (args) => this.#range(args),
      ({ entries, more }) => (more ? { ...bounds, from: `${entries.at(-1)?.key}\0` } : null),
    );
    const keys: KeyValue[] = [];
    for await (const { entries } of pages) for (const entry of entries) keys.push(entry);
    return keys;
  }

  #range(args: Arguments): Promise<RangeResult> {
    return this.#request('range', { prefix: this.#prefix, ...args });
  }

  #request<T>(
    op: string,
    args: Arguments,
    options: RequestOptions = { signal: this.lease.signal },
  ): Promise<T> {
    return this.#context.client.request(op, args, options) as Promise<T>;
  }

  #watch(key: string, since: number, signal: AbortSignal = this.lease.signal) {
    return this.#context.client.watch({ key, since, signal }).batches();
  }
}
