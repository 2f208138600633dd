import type { Message } from '../../raft/message.ts';
import type { SnapshotAction } from '../../raft/output.ts';
import { Timer } from '../timer.ts';
import { type SnapshotContext, sendToPeer } from './context.ts';
import type { OutgoingSnapshot } from './transfers.ts';

/** The sender probes again if the follower has not replied for this long. */
const RETRY_MS = 500;

export type SendAction = SnapshotAction & { readonly kind: 'send' };

/**
 * Sends one snapshot to one follower.
 *
 *     probe ─► reply (offset, credit) ─► chunks, up to the credit ─► reply (offset, credit) ─┐
 *       ▲                                  ▲                                                 │
 *       └── timeout                        └─────────────────────────────────────────────────┘
 *
 * Flow control is credit-based: each reply grants an offset up to which chunks may be sent. That
 * bounds memory on both sides, and keeps chunks from delaying other messages for long. After a gap,
 * the follower asks to resume. After a lost connection, the next probe finds the offset.
 */
export class SnapshotSender {
  readonly action: SendAction;
  readonly #context: SnapshotContext;
  readonly #unpinSnapshot: () => void;
  /** The progress that `status` reports. `done` is the offset acknowledged by the follower. */
  readonly #progress: OutgoingSnapshot;
  #sentOffset = 0;
  #grantedOffset = 0;
  /**
   * The last resume offset. The follower repeats it for every chunk after a gap, but the sender
   * rewinds once.
   */
  #resumeOffset: number | null = null;
  #isReading = false;
  #isStopped = false;
  readonly #retryTimer: Timer;

  constructor(action: SendAction, context: SnapshotContext) {
    const { to, attempt, snapshot } = action;
    this.action = action;
    this.#context = context;
    this.#retryTimer = new Timer(context.clock, () => this.#probe());
    this.#unpinSnapshot = context.store.pin(snapshot);
    this.#progress = { to, index: snapshot.index, bytes: snapshot.bytes, done: 0, attempt };
    context.traffic.outgoing.set(to, this.#progress);
    this.#probe();
  }

  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#retryTimer.stop();
    this.#unpinSnapshot();
    this.#context.traffic.outgoing.delete(this.action.to);
  }

  onReply({ index, checksum, offset, granted, result }: Message<'InstallSnapshotReply'>): void {
    const { snapshot } = this.action;
    if (this.#isStopped || index !== snapshot.index || checksum !== snapshot.checksum) return;
    if (result === 'complete') return this.#finish(true);
    const hasAdvanced = offset > this.#progress.done;
    if (result === 'resume' && offset !== this.#resumeOffset) {
      this.#resumeOffset = offset;
      this.#progress.done = offset;
      this.#sentOffset = offset;
    }
    if (hasAdvanced) {
      this.#progress.done = offset;
      this.#sentOffset = Math.max(this.#sentOffset, offset);
    }
    this.#grantedOffset = granted;
    this.#retryTimer.start(RETRY_MS);
    this.#sendNextChunk();
  }

  /** Asks for the follower's offset with an empty chunk, and forgets unacknowledged chunks. */
  #probe(): void {
    this.#resumeOffset = null;
    this.#grantedOffset = 0;
    this.#send(this.#progress.done, EMPTY_CHUNK);
    this.#retryTimer.start(RETRY_MS);
  }

  #sendNextChunk(): void {
    const { snapshot } = this.action;
    const offset = this.#sentOffset;
    const upTo = Math.min(this.#grantedOffset, snapshot.bytes);
    if (this.#isReading || this.#isStopped || offset >= upTo) return;
    this.#isReading = true;
    const { store, chunkBytes, onError } = this.#context;
    store
      .read(snapshot, offset, Math.min(chunkBytes, upTo - offset))
      .then((chunk) => this.#onChunkRead(offset, chunk))
      .catch(onError);
  }

  #onChunkRead(offset: number, chunk: Uint8Array | null): void {
    this.#isReading = false;
    if (this.#isStopped) return;
    if (chunk === null) return this.#finish(false);
    // The follower may have asked for a different offset during the read.
    if (offset === this.#sentOffset) {
      // If the chunk cannot be queued, the retry timer probes again.
      if (!this.#send(offset, chunk)) return;
      this.#sentOffset = offset + chunk.length;
    }
    this.#sendNextChunk();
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
