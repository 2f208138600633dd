/** One message is tracked for each this many bytes that are sent, and stands for all of them. */
const SAMPLE_BYTES = 512 << 10;
/** A message that is younger than this may simply be in transit, so it does not count. */
const TRANSIT_MS = 50;
/** zeromq.js copies a frame up to this size, and references a larger one. */
export const COPIED_BYTES_MAX = 128;

type Sample<Owner> = { readonly owner: Owner; readonly bytes: number; isReleased: boolean };

/** The bytes of one owner that ZeroMQ still held at the last garbage collection. */
export type Retained<Owner> = Readonly<Sample<Owner>>;

/**
 * Measures the memory of sent messages that ZeroMQ still holds. ZeroMQ limits its queues in
 * messages and does not report their size, but zeromq.js references a frame until it is written or
 * dropped. A frame that survives a full garbage collection is therefore still queued.
 *
 * The measurement is updated by each such collection. V8 starts one whenever buffers have
 * grown by some tens of megabytes, so it is current while the queues grow, and may be too high
 * after they have drained.
 */
export class RetainedBytes<Owner> {
  readonly #onChange: (retained: ReadonlySet<Retained<Owner>>) => void;
  readonly #retained = new Set<Sample<Owner>>();
  readonly #registry = new FinalizationRegistry<() => void>((onCollected) => onCollected());
  #unsampledBytes = 0;
  #isReportScheduled = false;

  /** @param onChange called after each garbage collection that may have changed the result. */
  constructor(onChange: (retained: ReadonlySet<Retained<Owner>>) => void) {
    this.#onChange = onChange;
  }

  /** Returns the frames to send in place of `frames`. */
  track(frames: readonly Uint8Array[], owner: Owner): readonly Uint8Array[] {
    const bytes = totalLength(frames);
    this.#unsampledBytes += bytes;
    if (this.#unsampledBytes < SAMPLE_BYTES) return frames;
    const index = frames.findIndex(({ length }) => length > COPIED_BYTES_MAX);
    if (index === -1) return frames;
    const sampleBytes = Math.min(this.#unsampledBytes, bytes + SAMPLE_BYTES);
    this.#unsampledBytes = 0;
    // Only ZeroMQ references this view, whatever else references the frame.
    const view = (frames[index] as Uint8Array).subarray();
    this.#registry.register(view, this.#watch({ owner, bytes: sampleBytes, isReleased: false }));
    return frames.map((frame, i) => (i === index ? view : frame));
  }

  /** Returns the function to call once the frame is collected. It must not capture the frame. */
  #watch(sample: Sample<Owner>): () => void {
    const onOutlived = (): void => {
      if (!sample.isReleased) this.#retained.add(sample);
      this.#reportLater();
    };
    // Only a full collection frees a symbol. It shares the frame's registry, because the callbacks of
    // another one could run in a different iteration of the event loop.
    setTimeout(() => this.#registry.register(Symbol(), onOutlived), TRANSIT_MS).unref();
    return () => {
      sample.isReleased = true;
      if (this.#retained.delete(sample)) this.#reportLater();
    };
  }

  /** Waits for the other callbacks of the same collection, which come in any order. */
  #reportLater(): void {
    if (this.#isReportScheduled) return;
    this.#isReportScheduled = true;
    setImmediate(() => {
      this.#isReportScheduled = false;
      this.#onChange(this.#retained);
    });
  }
}

export function totalLength(frames: readonly Uint8Array[]): number {
  let total = 0;
  for (const { length } of frames) total += length;
  return total;
}

/** Returns the total size of samples. */
export function sumBytes(samples: Iterable<{ readonly bytes: number }>): number {
  let total = 0;
  for (const { bytes } of samples) total += bytes;
  return total;
}

/** Copies a frame that is a small part of a shared buffer, so that it does not retain the rest. */
export function detach(frame: Uint8Array, sharedBytesMax = 0): Uint8Array {
  const isSmallPart = frame.buffer.byteLength > Math.max(sharedBytesMax, 3 * frame.length);
  return isSmallPart ? new Uint8Array(frame) : frame;
}
