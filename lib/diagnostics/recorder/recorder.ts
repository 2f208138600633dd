import { pack } from '../../protocol/msgpack/encode.ts';
import type { NodeIdentity } from '../../protocol/peer/envelope.ts';
import type { Turn } from '../../raft/input.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { BackgroundTimer, DiskFile } from '../../storage/fs/disk.ts';
import { makeDirectory, realDisk } from '../../storage/fs/node-disk.ts';
import type { Logger } from '../../util/logger.ts';
import { encodeTurn } from './codecs.ts';
import { computeDigest } from './digest.ts';
import { SegmentRing } from './ring.ts';
import {
  BLOCK_BYTES,
  type EndReason,
  encodeBlock,
  encodeMagic,
  encodeStart,
  TurnsBlock,
} from './segment.ts';

/**
 * The longest time that a turn is buffered in memory. `kill -9` loses at most the turns of this
 * period.
 */
const FLUSH_MS = 50;

export type RecorderOptions = {
  readonly owner: NodeIdentity;
  readonly version: string;
  /** `now` is the monotonic clock that turns use. `wall` returns milliseconds since the epoch. */
  readonly clock: BackgroundTimer & { readonly wall: () => number };
  readonly logger: Logger;
};

/** The segment being written. `bytes` is its current size, and it is closed at size `fullAt`. */
type OpenSegment = { readonly file: DiskFile; fullAt: number; bytes: number };

/**
 * Records the inputs of a node's Raft core: a starting state per segment, and every turn after it.
 * That is enough to replay each step (replay.ts).
 * The recorder must never harm the node. It encodes turns immediately and buffers them for at most
 * `FLUSH_MS`. Like the WAL, it writes from the calling thread, which is cheaper than waking another
 * thread. If the next file is not ready in time, the recorder skips turns and resumes with a new
 * starting state. Any error stops the recording but not the node.
 */
export class FlightRecorder {
  readonly #ring: SegmentRing;
  readonly #options: RecorderOptions;
  readonly #startedAt: number;
  #segment: OpenSegment | null = null;
  readonly #buffer = new TurnsBlock();
  #cancelFlush: (() => void) | null = null;
  #preparing: Promise<void> = Promise.resolve();
  #turns = 0;
  #skippedTurns = 0;
  #isStopped = false;

  constructor(ring: SegmentRing, options: RecorderOptions) {
    this.#ring = ring;
    this.#options = options;
    this.#startedAt = options.clock.wall();
    if (OPEN_RECORDERS.size === 0) process.on('exit', flushAll);
    OPEN_RECORDERS.add(this);
  }

  /** Records a turn before it runs, so that a turn that crashes the node is in the recording. */
  before(state: RaftState, turn: Turn): void {
    if (this.#isStopped) return;
    try {
      if (!this.#segment) this.#openSegment(state);
      this.#turns += 1;
      if (!this.#segment) {
        this.#skippedTurns += 1;
        return;
      }
      this.#buffer.add(pack(encodeTurn(turn)));
      this.#cancelFlush ??= this.#options.clock.after(FLUSH_MS, () => this.flush());
    } catch (error) {
      this.#stop(error);
    }
  }

  /** Records the digest of the turn that was passed to `before`. */
  after(output: Output): void {
    this.#withSegment((segment) => {
      this.#buffer.add(pack(computeDigest(output)));
      if (this.#buffer.size >= BLOCK_BYTES) this.#write(segment);
      if (segment.bytes + this.#buffer.size >= segment.fullAt) this.#closeSegment(segment, 'f');
    });
  }

  #openSegment(state: RaftState): void {
    const file = this.#ring.takeNext();
    if (!file) return;
    const segment: OpenSegment = { file, fullAt: 0, bytes: 0 };
    // Set this first, so that `#stop` closes the file if anything below throws.
    this.#segment = segment;
    const { owner, version, clock, logger } = this.#options;
    const skippedTurns = this.#skippedTurns;
    const times = { startedAt: this.#startedAt, wall: clock.wall(), now: clock.now() };
    const start = { ...owner, version, ...times, turnsBefore: this.#turns, skippedTurns };
    const block = encodeBlock('S', encodeStart(start, state));
    const magic = encodeMagic();
    file.write(0, [magic, block]);
    if (skippedTurns > 0) logger.warn('record.gap', { turns: skippedTurns });
    this.#skippedTurns = 0;
    segment.bytes = magic.length + block.length;
    segment.fullAt = this.#ring.fullAt(segment.bytes);
    this.#preparing = this.#ring.prepareNext(segment.bytes).catch((error) => this.#stop(error));
  }

  /**
   * Writes the buffered turns without syncing. Once they are in the page cache, they survive even
   * if the process is killed.
   */
  flush(): void {
    this.#withSegment((segment) => this.#write(segment));
  }

  #withSegment(work: (segment: OpenSegment) => void): void {
    try {
      if (this.#segment) work(this.#segment);
    } catch (error) {
      this.#stop(error);
    }
  }

  #write(segment: OpenSegment): void {
    this.#cancelFlush?.();
    this.#cancelFlush = null;
    if (this.#buffer.size === 0) return;
    const block = this.#buffer.drain();
    segment.file.write(segment.bytes, [block]);
    segment.bytes += block.length;
  }

  #closeSegment(segment: OpenSegment, end: EndReason): void {
    this.#write(segment);
    const block = encodeBlock('E', Buffer.from(end));
    segment.file.write(segment.bytes, [block]);
    this.#segment = null;
    this.#ring.retain(segment.file.name, segment.bytes + block.length);
    segment.file.close().catch((error: unknown) => this.#stop(error));
  }

  /** Stops recording after an error. This must not throw, or the error would reach the node. */
  #stop(error: unknown): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#cancelFlush?.();
    this.#buffer.clear();
    void this.#segment?.file.close().catch(() => {}); // The recording has already failed.
    this.#segment = null;
    warnStopped(this.#options.logger, error);
  }

  async close(): Promise<void> {
    OPEN_RECORDERS.delete(this);
    if (OPEN_RECORDERS.size === 0) process.off('exit', flushAll);
    this.#withSegment((segment) => this.#closeSegment(segment, 'c'));
    this.#isStopped = true;
    await this.#preparing;
    // On failure an empty file remains, which the next start removes.
    await this.#ring.close().catch(() => {});
  }
}

function warnStopped(logger: Logger, error: unknown): void {
  const message = error instanceof Error ? error.message : String(error);
  logger.warn('record.stopped', { reason: message });
}

/**
 * Opens a recorder that continues after any earlier recordings in `directory`. If the directory is
 * not writable, logs a warning and returns null.
 */
export async function openRecorder(
  directory: string,
  bytesMax: number,
  options: RecorderOptions,
): Promise<FlightRecorder | null> {
  try {
    await makeDirectory(directory);
    return new FlightRecorder(await SegmentRing.open(realDisk(directory), bytesMax), options);
  } catch (error) {
    warnStopped(options.logger, error);
    return null;
  }
}

/** The nodes of a process share one `exit` listener, since Node.js warns about more than ten. */
const OPEN_RECORDERS = new Set<FlightRecorder>();

/** Runs when the process exits without closing its recorders, as after an uncaught exception. */
function flushAll(): void {
  for (const recorder of OPEN_RECORDERS) recorder.flush();
}

/** Returns the size of a node's flight recordings, which must not crowd out its data. */
export function computeRecordingBytes(configured: number, diskSize: number): number {
  return Math.min(configured, Math.max(1 << 20, Math.floor(diskSize / 16)));
}
