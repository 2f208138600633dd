import type { Message } from '../../raft/message.ts';
import type { SnapshotAction } from '../../raft/output.ts';
import type { Millis } from '../../raft/types.ts';
import { Timer } from '../common/timer.ts';
import type { OutgoingSnapshot } from '../observability/snapshot-transfers.ts';
import { type SnapshotContext, sendToPeer } from './context.ts';
import { ReplyDelay } from './reply-delay.ts';
import { ChunkWindow, type WindowSample } from './send-window.ts';

/** The sender probes if the follower has not replied for this long, or longer on a slow link. */
const PROBE_MS_MIN = 500;
/** Chunks that the follower lacks get at least this long to arrive before they count as lost. */
const RESEND_MS_MIN = 20;
/** Both timeouts last this many round trips. */
const TIMEOUT_ROUND_TRIPS = 2;
/** Limits the exponential backoff of the resend timeout. */
const BACKOFF_MAX = 8;
/** The queueing delay is limited even with long election timeouts, since writes wait too. */
const TARGET_DELAY_MS_MAX = 250;

export type SendAction = SnapshotAction & { readonly kind: 'send' };

/** Asks for a newer snapshot than the one that is about to be sent. See `refreshSnapshot`. */
export type Refresh = () => Promise<unknown> | null;

type SentChunk = Pick<WindowSample, 'chunkBytes' | 'inflightBytes'> & {
  readonly end: number;
  /** Null for a chunk that was sent before, because a reply could be to either copy. */
  readonly sentAt: Millis | null;
};

/**
 * Sends one snapshot to one follower.
 *
 *     probe ─► reply (offset, credit) ─► chunks, up to the credit and the window ─► reply ─┐
 *       ▲                                  ▲                                               │
 *       └── timeout                        └───────────────────────────────────────────────┘
 *
 * Each reply grants an offset up to which chunks may be sent, which bounds the follower's memory.
 * The `ChunkWindow` adapts the size and number of chunks in flight to the link.
 *
 * Silence never causes chunks to be sent again, because a slow link may still be delivering them.
 * It causes a probe, which is an empty chunk. The sender goes back only if the follower asks to
 * resume at an earlier offset and then makes no progress.
 *
 * The first credit shows that the follower is running and has room. Unless it already has a part of
 * the snapshot, the sender then calls `refresh`, and ends the transfer if that yields a newer one.
 */
export class SnapshotSender {
  readonly action: SendAction;
  /** True if this transfer has waited for a newer snapshot. */
  hasRefreshed = false;
  readonly #context: SnapshotContext;
  readonly #unpinSnapshot: () => void;
  /** The progress that `status` reports. `done` is the offset acknowledged by the follower. */
  readonly #progress: OutgoingSnapshot;
  readonly #window: ChunkWindow;
  readonly #replyDelay = new ReplyDelay();
  /** The unacknowledged chunks, oldest first. */
  #inflight: SentChunk[] = [];
  #sentOffset = 0;
  #highestSentOffset = 0;
  #grantedOffset = 0;
  #backoff = 1;
  #refresh: Refresh | null;
  #isRefreshing = false;
  #isReading = false;
  #isStopped = false;
  readonly #probeTimer: Timer;
  readonly #resendTimer: Timer;

  /** @param electionMs the minimum election timeout, of which the transfer may use a quarter. */
  constructor(
    action: SendAction,
    context: SnapshotContext,
    electionMs: Millis,
    refresh: Refresh | null = null,
  ) {
    const { to, attempt, snapshot } = action;
    this.#refresh = refresh;
    this.action = action;
    this.#context = context;
    this.#window = new ChunkWindow(Math.min(electionMs / 4, TARGET_DELAY_MS_MAX));
    this.#probeTimer = new Timer(context.clock, () => this.#probe());
    this.#resendTimer = new Timer(context.clock, () => this.#resend());
    this.#unpinSnapshot = context.store.pin(snapshot);
    this.#progress = { to, index: snapshot.index, bytes: snapshot.bytes, done: 0, attempt };
    context.transfers.outgoing.set(to, this.#progress);
    this.#probe();
  }

  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#probeTimer.stop();
    this.#resendTimer.stop();
    this.#unpinSnapshot();
    this.#context.transfers.outgoing.delete(this.action.to);
  }

  /** Ends the transfer if there is a newer snapshot, which the core then sends instead. */
  abortIfOutdated(): void {
    if (!this.#isStopped && this.#isOutdated) this.#finish(false);
  }

  get #isOutdated(): boolean {
    return (this.#context.store.newest?.index ?? 0) > this.action.snapshot.index;
  }

  onReply(reply: Message<'InstallSnapshotReply'>): void {
    const { index, checksum, offset, granted, result } = reply;
    const { snapshot } = this.action;
    if (this.#isStopped || index !== snapshot.index || checksum !== snapshot.checksum) return;
    if (result === 'complete') return this.#finish(true);
    // The log is kept for a transfer, so one that waits for disk space must not hold it back.
    if (granted <= offset && this.#isOutdated) return this.#finish(false);
    if (offset > this.#progress.done) this.#acknowledge(reply);
    // The follower has discarded data, after a failed checksum or a restart.
    else if (result === 'resume' && offset < this.#progress.done) this.#rewind(offset);
    const isMissingChunks = result === 'resume' && offset < this.#sentOffset;
    if (isMissingChunks && !this.#resendTimer.isPending) {
      this.#resendTimer.start(this.#backoff * this.#timeoutMs(RESEND_MS_MIN));
    }
    this.#grantedOffset = granted;
    this.#probeTimer.start(this.#timeoutMs(PROBE_MS_MIN));
    if (granted > offset) this.#refreshOnce();
    this.#sendNextChunk();
  }

  #refreshOnce(): void {
    const refreshed = this.#progress.done === 0 ? this.#refresh?.() : null;
    this.#refresh = null;
    if (!refreshed) return;
    this.hasRefreshed = true;
    this.#isRefreshing = true;
    refreshed
      .then(() => {
        this.#isRefreshing = false;
        this.abortIfOutdated();
        this.#sendNextChunk();
      })
      .catch(this.#context.onError);
  }

  #acknowledge({ offset, result, repliedAt }: Message<'InstallSnapshotReply'>): void {
    this.#resendTimer.stop();
    this.#progress.done = offset;
    this.#sentOffset = Math.max(this.#sentOffset, offset);
    const chunk = this.#inflight.find(({ end }) => end === offset);
    this.#inflight = this.#inflight.filter(({ end }) => end > offset);
    // The reply to a probe says nothing about the delay.
    if (result !== 'continue' || !chunk || chunk.sentAt === null) return;
    this.#backoff = 1;
    const now = this.#context.clock.now();
    const replyDelayMs =
      repliedAt === undefined ? 0 : this.#replyDelay.measure(chunk.sentAt, repliedAt, now);
    this.#window.onAcknowledged({ ...chunk, roundTripMs: now - chunk.sentAt, replyDelayMs });
  }

  #timeoutMs(minMs: Millis): Millis {
    const { roundTripMs } = this.#window;
    return roundTripMs === null ? PROBE_MS_MIN : Math.max(minMs, TIMEOUT_ROUND_TRIPS * roundTripMs);
  }

  /** Asks for the follower's offset. */
  #probe(): void {
    this.#send(this.#progress.done, EMPTY_CHUNK);
    this.#probeTimer.start(this.#timeoutMs(PROBE_MS_MIN));
  }

  #resend(): void {
    this.#backoff = Math.min(2 * this.#backoff, BACKOFF_MAX);
    this.#window.onLoss();
    this.#rewind(this.#progress.done);
    this.#sendNextChunk();
  }

  #rewind(offset: number): void {
    this.#resendTimer.stop();
    this.#progress.done = offset;
    this.#sentOffset = offset;
    this.#inflight = [];
  }

  #sendNextChunk(): void {
    const { snapshot } = this.action;
    const { store, chunkBytes, onError } = this.#context;
    const offset = this.#sentOffset;
    const upTo = Math.min(this.#grantedOffset, snapshot.bytes);
    const length = Math.min(chunkBytes, this.#window.chunkBytes, upTo - offset);
    const isWindowFull = offset + length - this.#progress.done > this.#window.bytes;
    const isBusy = this.#isReading || this.#isRefreshing;
    if (isBusy || this.#isStopped || length <= 0 || isWindowFull) return;
    // A copy of a wrong state would side with it, and the two could outvote the right one. The probes continue.
    if (this.#context.stateMachine.digests?.isDisputed) return;
    this.#isReading = true;
    store
      .read(snapshot, offset, length)
      .then((chunk) => this.#onChunkRead(offset, chunk))
      .catch(onError);
  }

  #onChunkRead(offset: number, chunk: Uint8Array | null): void {
    this.#isReading = false;
    if (this.#isStopped) return;
    if (chunk === null) return this.#finish(false);
    // The follower may have asked for a different offset during the read.
    if (offset === this.#sentOffset) {
      // If the chunk cannot be queued, the reply to the next probe resumes the transfer.
      if (!this.#send(offset, chunk)) return;
      this.#recordSent(offset, chunk.length);
    }
    this.#sendNextChunk();
  }

  #recordSent(offset: number, chunkBytes: number): void {
    const end = offset + chunkBytes;
    const sentAt = offset < this.#highestSentOffset ? null : this.#context.clock.now();
    this.#inflight.push({ end, chunkBytes, inflightBytes: end - this.#progress.done, sentAt });
    this.#sentOffset = end;
    this.#highestSentOffset = Math.max(this.#highestSentOffset, end);
  }

  #send(offset: number, chunk: Uint8Array): boolean {
    const { to, term, snapshot } = this.action;
    return sendToPeer(this.#context, to, {
      kind: 'InstallSnapshot',
      term,
      snapshot,
      offset,
      chunk,
    });
  }

  #finish(ok: boolean): void {
    this.stop();
    const { to, term, snapshot } = this.action;
    const inputs = [{ kind: 'SnapshotSendFinished', to, term, index: snapshot.index, ok } as const];
    this.#context.onEvent({ kind: ok ? 'sent' : 'lost', snapshot, to, inputs });
  }
}

const EMPTY_CHUNK = new Uint8Array(0);
