import { COPIED_BYTES_MAX } from './retained-bytes.ts';
import { REPLY_MESSAGES_MAX } from './sockets.ts';

/** A message that ZeroMQ may still hold. `number` counts the messages sent to its client. */
type Sent = { readonly number: number; readonly bytes: number };

/** Its callbacks must not capture a frame, which would then never be collected. */
const FRAMES = new FinalizationRegistry<() => void>((onCollected) => onCollected());

/**
 * Counts the messages for one client that may still be inside ZeroMQ, which does not report when it
 * has written one. A message counts from the moment it is sent, until either later messages have
 * replaced all of ZeroMQ's queue, or one of its frames is garbage collected.
 * zeromq.js references a frame until it is written or dropped.
 */
export class SentMessages {
  bytes = 0;
  readonly #sent: Sent[] = [];
  #count = 0;
  readonly #onReleased: (bytes: number) => void;

  constructor(onReleased: (bytes: number) => void) {
    this.#onReleased = onReleased;
  }

  /** Records a message that ZeroMQ has accepted. It counts only if it has a `marker`. */
  add(bytes: number, marker: Uint8Array | null): void {
    const number = ++this.#count;
    if (marker) {
      this.#sent.push({ number, bytes });
      this.bytes += bytes;
      FRAMES.register(marker, this.#releaseUpTo.bind(this, number));
    }
    // ZeroMQ holds a full queue, and the message that it is writing.
    this.#releaseUpTo(number - REPLY_MESSAGES_MAX - 1);
  }

  /** Call this when the client has disconnected. */
  releaseAll(): void {
    this.#releaseUpTo(this.#count);
  }

  #releaseUpTo(number: number): void {
    let bytes = 0;
    while (this.#sent[0] && this.#sent[0].number <= number) {
      bytes += (this.#sent.shift() as Sent).bytes;
    }
    if (bytes === 0) return;
    this.bytes -= bytes;
    this.#onReleased(bytes);
  }
}

/**
 * Replaces the last frame that zeromq.js will reference by a view that nothing else references, and
 * returns that view. Returns null if zeromq.js will copy all frames.
 */
export function insertMarker(frames: Uint8Array[]): Uint8Array | null {
  const index = frames.findLastIndex(({ length }) => length > COPIED_BYTES_MAX);
  if (index === -1) return null;
  frames[index] = (frames[index] as Uint8Array).subarray();
  return frames[index];
}
