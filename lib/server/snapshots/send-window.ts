import type { Millis } from '../../raft/types.ts';

/** The window never shrinks below this size, which takes a quarter of a second at 64 kbit/s. */
const WINDOW_BYTES_MIN = 2048;
const CHUNK_BYTES_MIN = 1024;
/** A window holds several chunks, so that the link stays busy while replies are on their way. */
const CHUNKS_PER_WINDOW = 4;
/** The delay is the minimum of this many samples, because a sync or a busy process delays some. */
const SAMPLE_COUNT = 4;

/** The acknowledgement of one chunk. */
export type WindowSample = {
  readonly chunkBytes: number;
  /** The bytes that were in flight once the chunk had been sent, including the chunk. */
  readonly inflightBytes: number;
  readonly roundTripMs: Millis;
  /** The part of the round trip by which the reply was late (see `ReplyDelay`). */
  readonly replyDelayMs: Millis;
};

/**
 * The congestion window of a snapshot transfer: the number of bytes that may be unacknowledged.
 *
 * TCP fills every buffer on the path, and heartbeats would wait in those buffers until followers
 * start an election. This window therefore reacts to delay, as TCP Vegas does. It doubles in each
 * round trip while chunks hardly queue, and shrinks when they queue for longer than the target.
 */
export class ChunkWindow {
  bytes = WINDOW_BYTES_MIN;
  readonly #targetDelayMs: Millis;
  /** The round-trip time without queueing. */
  #baseMs = Number.POSITIVE_INFINITY;
  readonly #recent: WindowSample[] = [];

  /** @param targetDelayMs the time that the transfer may add to other messages on its link. */
  constructor(targetDelayMs: Millis) {
    this.#targetDelayMs = targetDelayMs;
  }

  get chunkBytes(): number {
    return Math.max(CHUNK_BYTES_MIN, Math.floor(this.bytes / CHUNKS_PER_WINDOW));
  }

  /** The longest recent round trip, or null if none has been measured. */
  get roundTripMs(): Millis | null {
    return this.#recent.length === 0 ? null : Math.max(...this.#recent.map((it) => it.roundTripMs));
  }

  onAcknowledged(sample: WindowSample): void {
    const { chunkBytes, inflightBytes } = sample;
    if (this.#recent.push(sample) > SAMPLE_COUNT) this.#recent.shift();
    const currentMs = Math.min(...this.#recent.map(measureLinkMs));
    // Delay that remains at the smallest window comes from other traffic or a new route. Yielding
    // to it would only starve the transfer, so it becomes part of the base.
    const isSmallest = inflightBytes <= WINDOW_BYTES_MIN;
    this.#baseMs = isSmallest ? currentMs : Math.min(this.#baseMs, currentMs);
    const queuedMs = currentMs - this.#baseMs;
    if (queuedMs > this.#targetDelayMs) {
      // Aim for half of the target. The link delivered `inflightBytes` in `currentMs`.
      const fitting = (inflightBytes * (this.#baseMs + this.#targetDelayMs / 2)) / currentMs;
      this.#resize(Math.min(this.bytes, Math.max(fitting, this.bytes - chunkBytes)));
    } else if (this.#hasRoom(sample)) {
      // A window that the follower's credit keeps from being used must not keep growing.
      this.#resize(Math.max(this.bytes, Math.min(this.bytes + chunkBytes, 2 * inflightBytes)));
    }
  }

  /** A busy leader sends bursts, whose first chunk never queues, so the previous chunk counts too. */
  #hasRoom(latest: WindowSample): boolean {
    const previous = this.#recent.at(-2) ?? latest;
    return (
      measureLinkMs(latest) - this.#baseMs < this.#targetDelayMs / 2 &&
      measureLinkMs(previous) - this.#baseMs <= this.#targetDelayMs
    );
  }

  onLoss(): void {
    this.#resize(this.bytes / 2);
  }

  #resize(bytes: number): void {
    this.bytes = Math.max(WINDOW_BYTES_MIN, Math.floor(bytes));
  }
}

function measureLinkMs({ roundTripMs, replyDelayMs }: WindowSample): Millis {
  return roundTripMs - replyDelayMs;
}
