import type { Clock } from '../common/clock.ts';

/**
 * Bytes with their own `ArrayBuffer`, which is transferred to the other thread without a copy.
 * Posting a view would copy its whole backing buffer, such as a socket's 8 KiB receive buffer for a
 * 200-byte request.
 */
export type TransferableBytes = Uint8Array<ArrayBuffer>;

/** The part of `MessagePort` and `Worker` that a channel uses. */
export type ChannelPort = {
  postMessage(value: unknown, transfer: ArrayBuffer[]): void;
  on(event: 'message', listener: (value: unknown) => void): unknown;
};

/** The maximum number of unacknowledged batches. Beyond it, messages wait in the outbox. */
export const BATCHES_IN_FLIGHT_MAX = 64;
/** The longest time that a lazily sent message waits to share a batch with another. */
const LAZY_DELAY_MS = 10;
/**
 * Acknowledgements are normally sent with the next batch. Once this many are due, they are sent on
 * their own.
 */
const ACK_THRESHOLD = BATCHES_IN_FLIGHT_MAX / 4;

export type ChannelClock = Pick<Clock, 'defer' | 'after'>;

/** One `postMessage` call. `acked` is the number of received batches that it acknowledges. */
type Batch<Message> = { readonly messages: readonly Message[]; readonly acked: number };

/**
 * A message channel to another thread, with batching and flow control.
 *
 * The messages of one event loop iteration are posted as one batch, because `postMessage` costs
 * much more than its contents. At most `BATCHES_IN_FLIGHT_MAX` batches are in flight. The outbox
 * itself is unbounded, so the caller must limit what it sends while `isFull` is true.
 */
export class WorkerChannel<Message> {
  readonly #port: ChannelPort;
  readonly #clock: ChannelClock;
  #outbox: Message[] = [];
  /** The size of the transferable bytes in the outbox. */
  waitingBytes = 0;
  /** The number of sent batches that the other side has not acknowledged. */
  #inFlight = 0;
  /** The number of received batches that this side has not acknowledged. */
  #unacknowledged = 0;
  #isFlushScheduled = false;
  #isTimerPending = false;
  #capacityWaiters: (() => void)[] = [];

  /** @param onMessage called with each message from the other side, in order. */
  constructor(port: ChannelPort, clock: ChannelClock, onMessage: (message: never) => void) {
    this.#port = port;
    this.#clock = clock;
    port.on('message', (batch) => this.#onBatch(batch as Batch<never>, onMessage));
  }

  /** True while the in-flight limit is reached, so messages stay in the outbox. */
  get isFull(): boolean {
    return this.#inFlight >= BATCHES_IN_FLIGHT_MAX;
  }

  /**
   * Sends a message at the end of this event loop iteration. Its `packed` bytes are transferred, so
   * the caller must not use them again.
   */
  send(message: Message): void {
    this.#outbox.push(message);
    this.waitingBytes += findTransferable(message)?.length ?? 0;
    this.#flushLater();
  }

  /**
   * Sends a message with the next batch or after a short delay, since waking a thread costs CPU.
   */
  sendLazily(message: Message): void {
    this.#outbox.push(message);
    if (this.#isTimerPending) return;
    this.#isTimerPending = true;
    this.#clock.after(LAZY_DELAY_MS, () => {
      this.#isTimerPending = false;
      this.flush();
    });
  }

  /** Removes a message from the outbox. Returns false if it was posted or is not the last one. */
  retract(message: Message): boolean {
    if (this.#outbox.at(-1) !== message) return false;
    this.#outbox.pop();
    return true;
  }

  /** Posts the outbox and a final message regardless of flow control, as the sender is exiting. */
  sendLast(message: Message): void {
    this.#outbox.push(message);
    this.#postOutbox();
  }

  /**
   * Posts the outbox now, unless the channel is full. Acknowledgements are sent even then, or two
   * full channels would deadlock.
   */
  flush(): void {
    if (this.#outbox.length > 0 && !this.isFull) this.#postOutbox();
    else if (this.#unacknowledged >= ACK_THRESHOLD) this.#post([]);
  }

  #postOutbox(): void {
    const messages = this.#outbox;
    this.#outbox = [];
    this.waitingBytes = 0;
    this.#inFlight += 1;
    this.#post(messages);
  }

  #post(messages: readonly Message[]): void {
    const batch: Batch<Message> = { messages, acked: this.#unacknowledged };
    this.#unacknowledged = 0;
    const transferList = messages.flatMap((message) => findTransferable(message)?.buffer ?? []);
    this.#port.postMessage(batch, transferList);
  }

  /** Resolves when a full channel has capacity again. */
  waitForCapacity(): Promise<void> {
    return new Promise((resolve) => void this.#capacityWaiters.push(resolve));
  }

  /** Wraps `source` so that it is not read while the channel is full. */
  withBackpressure<T>(source: AsyncIterable<T>): AsyncIterable<T> {
    return {
      [Symbol.asyncIterator]: () => {
        const iterator = source[Symbol.asyncIterator]();
        const next = (): Promise<IteratorResult<T>> =>
          this.isFull ? this.waitForCapacity().then(next) : iterator.next();
        return { next };
      },
    };
  }

  #onBatch({ messages, acked }: Batch<never>, onMessage: (message: never) => void): void {
    this.#inFlight -= acked;
    if (messages.length > 0) this.#unacknowledged += 1;
    for (const message of messages) onMessage(message);
    if (!this.isFull) for (const resume of this.#capacityWaiters.splice(0)) resume();
    if (this.#outbox.length > 0 || this.#unacknowledged >= ACK_THRESHOLD) this.#flushLater();
  }

  #flushLater(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#clock.defer(() => {
      this.#isFlushScheduled = false;
      this.flush();
    });
  }
}

function findTransferable(message: unknown): TransferableBytes | null | undefined {
  return (message as { readonly payload?: { readonly packed?: TransferableBytes | null } }).payload
    ?.packed;
}
