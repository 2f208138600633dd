import type { Channel, RaftmqError } from '../client/client.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import type { Part } from './frames.ts';
import { sleep } from './sleep.ts';

const MIB = 1 << 20;
const BACKLOG_BYTES_MAX = 256 * MIB;
/** Roughly the memory that a waiting message needs in addition to its bytes. */
const ENTRY_OVERHEAD_BYTES = 200;
const BATCH_MESSAGES_MAX = 1000;
/** A burst waits for the other replicas each time it has sent this much. */
const WINDOW_BYTES = MIB;
/** The lowest limit on values that a node can have. */
const VALUE_BYTES_MIN = 1024;
const PART_HEADER_BYTES = 100;
const RETRY_MS = 10;
/** These errors concern one value. Any other means that the channel cannot be used. */
const VALUE_ERRORS: readonly string[] = ['BAD_REQUEST', 'TOO_LARGE'];

/** An encoded message, of which the bytes before `offset` have been published. */
type Entry = { readonly id: number; readonly bytes: Uint8Array; offset: number };
/** One value that was passed to the channel. It holds the entry's bytes up to `end`. */
type Attempt = {
  readonly entry: Entry;
  readonly end: number;
  readonly size: number;
  error: RaftmqError | null;
};

export type OutboxOptions = {
  readonly channel: Pick<Channel, 'send'>;
  readonly uid: string;
  /** Messages wait until it resolves. */
  readonly opened: Promise<unknown>;
  /** Resolves once the other replicas have read what was published. */
  readonly pace: () => Promise<void>;
  readonly onError: (error: unknown) => void;
};

/**
 * Publishes encoded messages in order. The caller of `emit` can neither wait nor split its event, so
 * the outbox keeps within the client's limits on pending messages and the node's limit on values.
 */
export class Outbox {
  readonly #options: OutboxOptions;
  readonly #entries: Entry[] = [];
  readonly #flushes: { readonly lastId: number; readonly resolve: () => void }[] = [];
  #lastId = 0;
  #backlogBytes = 0;
  #isRunning = false;
  #hasOverflowed = false;
  /** It starts at a node's default limit, and shrinks when a value is rejected. */
  #valueBytesMax = MIB;
  /** The size of the largest value that is known to fit. */
  #acceptedBytes = VALUE_BYTES_MIN;

  constructor(options: OutboxOptions) {
    this.#options = options;
  }

  add(bytes: Uint8Array): void {
    if (this.#backlogBytes >= BACKLOG_BYTES_MAX) return this.#reportOverflow();
    this.#backlogBytes += bytes.length + ENTRY_OVERHEAD_BYTES;
    this.#entries.push({ id: ++this.#lastId, bytes, offset: 0 });
    if (!this.#isRunning) void this.#run();
  }

  /** Resolves once the messages that are waiting now have left. Later ones may never stop coming. */
  flush(): Promise<void> {
    if (this.#entries.length === 0) return Promise.resolve();
    return new Promise((resolve) => this.#flushes.push({ lastId: this.#lastId, resolve }));
  }

  #reportOverflow(): void {
    if (this.#hasOverflowed) return;
    this.#hasOverflowed = true;
    const message =
      `the Socket.IO adapter is dropping messages, because ${BACKLOG_BYTES_MAX / MIB} MiB are ` +
      'waiting to be sent; emit less at once, and check that the cluster is reachable';
    this.#options.onError(new Error(message));
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    await this.#options.opened;
    for (let unpacedBytes = 0; this.#entries.length > 0;) {
      if (unpacedBytes >= WINDOW_BYTES) {
        unpacedBytes = 0;
        await this.#options.pace();
      }
      const waitingCount = this.#entries.length;
      const attempts = await this.#sendBatch();
      for (const { size, error } of attempts) if (error === null) unpacedBytes += size;
      this.#settle(attempts, waitingCount);
      const nextId = this.#entries[0]?.id ?? Infinity;
      while ((this.#flushes[0]?.lastId ?? nextId) < nextId) this.#flushes.shift()?.resolve();
      if (attempts[0]?.error?.code === 'TOO_MANY_PENDING') await sleep(RETRY_MS);
    }
    this.#isRunning = false;
    this.#hasOverflowed = false;
  }

  /** A value that may have to be sent again ends the batch, so that no later one overtakes it. */
  async #sendBatch(): Promise<readonly Attempt[]> {
    const attempts: Attempt[] = [];
    const sends: Promise<unknown>[] = [];
    let batchBytes = 0;
    for (const entry of this.#entries.slice(0, BATCH_MESSAGES_MAX)) {
      const { value, end, size } = this.#nextValue(entry);
      const attempt: Attempt = { entry, end, size, error: null };
      attempts.push(attempt);
      sends.push(this.#options.channel.send(value).catch((error) => (attempt.error = error)));
      // A client at its limits returns a promise that is already rejected.
      await null;
      batchBytes += size;
      if (attempt.error !== null || size > this.#acceptedBytes) break;
      if (end < entry.bytes.length || batchBytes >= WINDOW_BYTES) break;
    }
    await Promise.all(sends);
    return attempts;
  }

  #nextValue({ id, bytes, offset }: Entry): { value: Raw | Part; end: number; size: number } {
    const total = bytes.length;
    if (total <= this.#valueBytesMax) return { value: new Raw(bytes), end: total, size: total };
    const end = Math.min(total, offset + this.#valueBytesMax - PART_HEADER_BYTES);
    const part = { from: this.#options.uid, id, offset, total, bytes: bytes.subarray(offset, end) };
    return { value: part, end, size: end - offset + PART_HEADER_BYTES };
  }

  /**
   * Removes the entries that were published or have failed, and reports each kind of failure once.
   * @param waitingCount The number of entries before the batch was sent.
   */
  #settle(attempts: readonly Attempt[], waitingCount: number): void {
    const failures = new Map<string, RaftmqError>();
    let doneCount = 0;
    for (const attempt of attempts) {
      const { entry, end, size, error } = attempt;
      const isLast = attempt === attempts.at(-1);
      if (error === null) {
        entry.offset = end;
        this.#acceptedBytes = Math.max(this.#acceptedBytes, size);
        if (end === entry.bytes.length) doneCount += 1;
        continue;
      }
      const canSplit = error.code === 'TOO_LARGE' && size > VALUE_BYTES_MIN;
      if (canSplit) {
        const half = Math.max(VALUE_BYTES_MIN, Math.floor(size / 2));
        this.#valueBytesMax = Math.min(this.#valueBytesMax, half);
        this.#acceptedBytes = VALUE_BYTES_MIN;
      }
      if (isLast && (canSplit || error.code === 'TOO_MANY_PENDING')) break;
      failures.set(error.code, error);
      // The backlog has waited just as long, and would otherwise need a timeout for each batch.
      doneCount = isLast && !VALUE_ERRORS.includes(error.code) ? waitingCount : doneCount + 1;
    }
    for (const { bytes } of this.#entries.splice(0, doneCount))
      this.#backlogBytes -= bytes.length + ENTRY_OVERHEAD_BYTES;
    for (const error of failures.values()) this.#options.onError(error);
  }
}
