import type { Clock } from '../context.ts';

/**
 * Bytes on their way to another thread, in memory of their own: it is handed over as a whole, and
 * costs no further copy. (A view that is posted as it is takes a copy of all the memory that it is a
 * part of, such as 8 KiB of a socket's receive batch for a request of 200 bytes.)
 */
export type TransferableBytes = Uint8Array<ArrayBuffer>;

/** One end of a channel between two threads, as Node has it. */
export type ChannelPort = {
  postMessage(value: unknown, transfer: readonly ArrayBuffer[]): void;
  on(event: 'message', listener: (value: unknown) => void): unknown;
};

/** Parcels on their way before whoever has more to say must keep it. */
export const BATCHES_IN_FLIGHT_MAX = 64;
/** How long a letter may wait for another to travel with, in ms. */
const LAZY_DELAY_MS = 10;
/** Parcels that are taken without a word: they are acknowledged with the next one that leaves. */
const ACK_THRESHOLD = BATCHES_IN_FLIGHT_MAX / 4;

export type ChannelClock = Pick<Clock, 'defer' | 'after'>;

type Batch<Message> = { readonly messages: readonly Message[]; readonly acked: number };

/**
 * A line to another thread: letters are gathered, and those of one trip round the event loop travel
 * as one parcel, since a message costs much more than what is in it. At most PARCELS_MAX are on
 * their way. Whoever sends more must see to it that what it says meanwhile is bounded (`isFull`).
 */
export class WorkerChannel<Message> {
  readonly #port: ChannelPort;
  readonly #clock: ChannelClock;
  #outbox: Message[] = [];
  /** Packed in letters that have not left. */
  waitingBytes = 0;
  /** Parcels that the other side has not said to have taken. */
  #inFlight = 0;
  /** Parcels that we have taken without saying so. */
  #unacknowledged = 0;
  #isFlushScheduled = false;
  #isTimerPending = false;
  #resume: (() => void)[] = [];

  /** @param take called with each letter of the other side, in order. */
  constructor(port: ChannelPort, clock: ChannelClock, onMessage: (message: never) => void) {
    this.#port = port;
    this.#clock = clock;
    port.on('message', (batch) => this.#onBatch(batch as Batch<never>, onMessage));
  }

  /** True while the other side is so far behind that nothing more leaves. */
  get isFull(): boolean {
    return this.#inFlight >= BATCHES_IN_FLIGHT_MAX;
  }

  /** Sends `letter` with this trip of the loop. What is `packed` in it is handed over: nobody here may use it again. */
  send(message: Message): void {
    this.#outbox.push(message);
    this.waitingBytes += findTransferable(message)?.length ?? 0;
    this.#flushLater();
  }

  /** Sends it with the next, or a little later: who is woken for nothing takes the processor away from others. */
  sendLazily(message: Message): void {
    this.#outbox.push(message);
    if (this.#isTimerPending) return;
    this.#isTimerPending = true;
    this.#clock.after(LAZY_DELAY_MS, () => {
      this.#isTimerPending = false;
      this.flush();
    });
  }

  /** Takes `letter` back. @returns false if it has left, or another was sent after it. */
  retract(message: Message): boolean {
    if (this.#outbox.at(-1) !== message) return false;
    this.#outbox.pop();
    return true;
  }

  /** Sends all, however far behind the other side is: who ends may not be there any more when it has caught up. */
  sendLast(message: Message): void {
    this.#outbox.push(message);
    this.#postOutbox();
  }

  /**
   * Sends what was gathered now, if the other side is not too far behind. What was taken is
   * acknowledged in any case: if both sides were behind, each would wait for the other.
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
    const memory = messages.flatMap((message) => findTransferable(message)?.buffer ?? []);
    this.#port.postMessage(batch, memory);
  }

  /** Resolves once the other side, which is too far behind, has caught up so far that more may leave. */
  waitForCapacity(): Promise<void> {
    return new Promise((resolve) => void this.#resume.push(resolve));
  }

  /** `source`, from which nothing is taken while the other side is too far behind. */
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
    if (!this.isFull) for (const resume of this.#resume.splice(0)) resume();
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
