import { pack } from '../../protocol/msgpack/encode.ts';
import type { NodeIdentity } from '../../protocol/peer/envelope.ts';
import type { Turn } from '../../raft/input.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { DiskFile, Timer } from '../../storage/fs/disk.ts';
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

/** How long a turn may wait before it is written, in ms: what kill -9 takes at most. */
const FLUSH_MS = 50;

export type RecorderOptions = {
  readonly owner: NodeIdentity;
  readonly version: string;
  /** `now` is the clock of the turns, `wall` ms since the epoch. */
  readonly clock: Timer & { readonly wall: () => number };
  readonly logger: Logger;
};

type OpenSegment = { readonly file: DiskFile; fullAt: number; bytes: number };

/**
 * Writes down what goes into the fold of a node: states and turns. Whoever has both can take every
 * step again (replay.ts).
 *
 * It must not harm the node that it watches. Turns become bytes at once and wait in memory for
 * FLUSH_MS at most; then they are written in this thread, like the log, because that costs less than
 * to wake another one. If the next file is not there in time, turns are left out until it is, and
 * the recording goes on with a new state. Whatever fails ends the recording, not the node.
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
  /** An end of the process that nothing else sees, such as an uncaught exception. */
  readonly #onExit = (): void => this.flush();

  constructor(ring: SegmentRing, options: RecorderOptions) {
    this.#ring = ring;
    this.#options = options;
    this.#startedAt = options.clock.wall();
    process.once('exit', this.#onExit);
  }

  /** A turn is about to be taken. Told before, so that one which ends the node is in the recording. */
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

  after(outcome: Output): void {
    this.#withSegment((segment) => {
      this.#buffer.add(pack(computeDigest(outcome)));
      if (this.#buffer.size >= BLOCK_BYTES) this.#write(segment);
      if (segment.bytes + this.#buffer.size >= segment.fullAt) this.#closeSegment(segment, 'f');
    });
  }

  #openSegment(state: RaftState): void {
    const file = this.#ring.takeNext();
    if (!file) return;
    const segment: OpenSegment = { file, fullAt: 0, bytes: 0 };
    // whoever stops from here on closes it
    this.#segment = segment;
    const { owner, version, clock, logger } = this.#options;
    const skippedTurns = this.#skippedTurns;
    const times = { startedAt: this.#startedAt, wall: clock.wall(), now: clock.now() };
    const start = { ...owner, version, ...times, turnsBefore: this.#turns, skippedTurns };
    const block = encodeBlock('S', encodeStart(start, state));
    const head = encodeMagic();
    file.write(0, [head, block]);
    if (skippedTurns > 0) logger.warn('record.gap', { turns: skippedTurns });
    this.#skippedTurns = 0;
    segment.bytes = head.length + block.length;
    segment.fullAt = this.#ring.fullAt(segment.bytes);
    this.#preparing = this.#ring.prepareNext(segment.bytes).catch((error) => this.#stop(error));
  }

  /** The operating system keeps them if the process is killed. */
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

  /** Nothing that goes wrong here may touch the node. */
  #stop(error: unknown): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#cancelFlush?.();
    this.#buffer.clear();
    void this.#segment?.file.close().catch(() => {}); // it cannot matter any more
    this.#segment = null;
    warnStopped(this.#options.logger, error);
  }

  async close(): Promise<void> {
    process.off('exit', this.#onExit);
    this.#withSegment((segment) => this.#closeSegment(segment, 'c'));
    this.#isStopped = true;
    await this.#preparing;
    await this.#ring.close().catch(() => {}); // an empty file is left, which the next run removes
  }
}

function warnStopped(logger: Logger, error: unknown): void {
  const message = error instanceof Error ? error.message : String(error);
  logger.warn('record.stopped', { reason: message });
}

/** Goes on after recordings of earlier runs. Null if nothing can be written there: the log says why. */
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
