import type { Clock } from '../context.ts';

/**
 * Bytes on their way to another thread, in memory of their own: it is handed over as a whole, and
 * costs no further copy. (A view that is posted as it is takes a copy of all the memory that it is a
 * part of, such as 8 KiB of a socket's receive batch for a request of 200 bytes.)
 */
export type Packed = Uint8Array<ArrayBuffer>;

/** One end of a channel between two threads, as Node has it. */
export type LinePort = {
  postMessage(value: unknown, transfer: readonly ArrayBuffer[]): void;
  on(event: 'message', listener: (value: unknown) => void): unknown;
};

/** Parcels on their way before whoever has more to say must keep it. */
export const PARCELS_MAX = 64;
/** How long a letter may wait for another to travel with, in ms. */
const QUIET_MS = 10;
/** Parcels that are taken without a word: they are acknowledged with the next one that leaves. */
const OWED_MAX = PARCELS_MAX / 4;

export type LineClock = Pick<Clock, 'defer' | 'after'>;

type Parcel<Letter> = { readonly letters: readonly Letter[]; readonly taken: number };

/**
 * A line to another thread: letters are gathered, and those of one trip round the event loop travel
 * as one parcel, since a message costs much more than what is in it. At most PARCELS_MAX are on
 * their way. Whoever sends more must see to it that what it says meanwhile is bounded (`isFull`).
 */
export class Line<Letter> {
  readonly #port: LinePort;
  readonly #clock: LineClock;
  #letters: Letter[] = [];
  /** Packed in letters that have not left. */
  waitingBytes = 0;
  /** Parcels that the other side has not said to have taken. */
  #ahead = 0;
  /** Parcels that we have taken without saying so. */
  #owed = 0;
  #isDeferred = false;
  #isTimed = false;
  #resume: (() => void)[] = [];

  /** @param take called with each letter of the other side, in order. */
  constructor(port: LinePort, clock: LineClock, take: (letter: never) => void) {
    this.#port = port;
    this.#clock = clock;
    port.on('message', (parcel) => this.#onParcel(parcel as Parcel<never>, take));
  }

  /** True while the other side is so far behind that nothing more leaves. */
  get isFull(): boolean {
    return this.#ahead >= PARCELS_MAX;
  }

  /** Sends `letter` with this trip of the loop. What is `packed` in it is handed over: nobody here may use it again. */
  send(letter: Letter): void {
    this.#letters.push(letter);
    this.waitingBytes += packedIn(letter)?.length ?? 0;
    this.#flushLater();
  }

  /** Sends it with the next, or a little later: who is woken for nothing takes the processor away from others. */
  sendQuietly(letter: Letter): void {
    this.#letters.push(letter);
    if (this.#isTimed) return;
    this.#isTimed = true;
    this.#clock.after(QUIET_MS, () => {
      this.#isTimed = false;
      this.flush();
    });
  }

  /** Takes `letter` back. @returns false if it has left, or another was sent after it. */
  takeBack(letter: Letter): boolean {
    if (this.#letters.at(-1) !== letter) return false;
    this.#letters.pop();
    return true;
  }

  /** Sends all, however far behind the other side is: who ends may not be there any more when it has caught up. */
  sendLast(letter: Letter): void {
    this.#letters.push(letter);
    this.#postLetters();
  }

  /**
   * Sends what was gathered now, if the other side is not too far behind. What was taken is
   * acknowledged in any case: if both sides were behind, each would wait for the other.
   */
  flush(): void {
    if (this.#letters.length > 0 && !this.isFull) this.#postLetters();
    else if (this.#owed >= OWED_MAX) this.#post([]);
  }

  #postLetters(): void {
    const letters = this.#letters;
    this.#letters = [];
    this.waitingBytes = 0;
    this.#ahead += 1;
    this.#post(letters);
  }

  #post(letters: readonly Letter[]): void {
    const parcel: Parcel<Letter> = { letters, taken: this.#owed };
    this.#owed = 0;
    const memory = letters.flatMap((letter) => packedIn(letter)?.buffer ?? []);
    this.#port.postMessage(parcel, memory);
  }

  /** Resolves once the other side, which is too far behind, has caught up so far that more may leave. */
  room(): Promise<void> {
    return new Promise((resolve) => void this.#resume.push(resolve));
  }

  /** `source`, from which nothing is taken while the other side is too far behind. */
  heldBack<T>(source: AsyncIterable<T>): AsyncIterable<T> {
    return {
      [Symbol.asyncIterator]: () => {
        const iterator = source[Symbol.asyncIterator]();
        const next = (): Promise<IteratorResult<T>> =>
          this.isFull ? this.room().then(next) : iterator.next();
        return { next };
      },
    };
  }

  #onParcel({ letters, taken }: Parcel<never>, take: (letter: never) => void): void {
    this.#ahead -= taken;
    if (letters.length > 0) this.#owed += 1;
    for (const letter of letters) take(letter);
    if (!this.isFull) for (const resume of this.#resume.splice(0)) resume();
    if (this.#letters.length > 0 || this.#owed >= OWED_MAX) this.#flushLater();
  }

  #flushLater(): void {
    if (this.#isDeferred) return;
    this.#isDeferred = true;
    this.#clock.defer(() => {
      this.#isDeferred = false;
      this.flush();
    });
  }
}

function packedIn(letter: unknown): Packed | null | undefined {
  return (letter as { readonly said?: { readonly packed?: Packed | null } }).said?.packed;
}
