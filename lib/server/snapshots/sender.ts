import type { Message } from '../../raft/message.ts';
import type { SnapshotAction } from '../../raft/output.ts';
import { Timer } from '../timer.ts';
import { type SnapshotContext, sendToPeer } from './context.ts';
import type { OutgoingSnapshot } from './transfers.ts';

/** A word that nobody answers for so long is said again, in ms. */
const PATIENCE_MS = 500;

export type Order = SnapshotAction & { readonly kind: 'send' };

/**
 * One snapshot on its way to one follower.
 *
 *     ask ─► how much is there ─► chunks, as far as granted ─► what was written, what is granted ─┐
 *      ▲                            ▲                                                             │
 *      └ silence: start again       └─────────────────────────────────────────────────────────────┘
 *
 * The follower grants how far it may be sent, so that neither side ever holds more than that, and no
 * chunk waits before other mail for long. What does not follow it asks for again. Nothing is lost
 * with a link: the next question finds out where to go on.
 */
export class SendSnapshot {
  readonly order: Order;
  readonly #site: SnapshotContext;
  readonly #release: () => void;
  /** Where the follower is, as far as it has said, is `done`. */
  readonly #progress: OutgoingSnapshot;
  #sent = 0;
  #granted = 0;
  /** A gap is told of by every chunk after it; only the first word is news. */
  #resumedAt: number | null = null;
  #isReading = false;
  #hasEnded = false;
  readonly #retryTimer: Timer;

  constructor(order: Order, site: SnapshotContext) {
    const { to, attempt, snapshot } = order;
    this.order = order;
    this.#site = site;
    this.#retryTimer = new Timer(site.clock, () => this.#ask());
    this.#release = site.store.pin(snapshot);
    this.#progress = { to, index: snapshot.index, bytes: snapshot.bytes, done: 0, attempt };
    site.traffic.outgoing.set(to, this.#progress);
    this.#ask();
  }

  stop(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#retryTimer.stop();
    this.#release();
    this.#site.traffic.outgoing.delete(this.order.to);
  }

  onReply({ index, checksum, offset, granted, result }: Message<'InstallSnapshotReply'>): void {
    const { snapshot } = this.order;
    if (this.#hasEnded || index !== snapshot.index || checksum !== snapshot.checksum) return;
    if (result === 'complete') return this.#end(true);
    const isNews = offset > this.#progress.done;
    if (result === 'resume' && offset !== this.#resumedAt) {
      this.#resumedAt = offset;
      this.#progress.done = offset;
      this.#sent = offset;
    }
    if (isNews) {
      this.#progress.done = offset;
      this.#sent = Math.max(this.#sent, offset);
    }
    this.#granted = granted;
    this.#retryTimer.start(PATIENCE_MS);
    this.#pump();
  }

  /** How much is there already? What was sent and not answered is forgotten. */
  #ask(): void {
    this.#resumedAt = null;
    this.#granted = 0;
    this.#say(this.#progress.done, NOTHING);
    this.#retryTimer.start(PATIENCE_MS);
  }

  #pump(): void {
    const { snapshot } = this.order;
    const offset = this.#sent;
    const upTo = Math.min(this.#granted, snapshot.bytes);
    if (this.#isReading || this.#hasEnded || offset >= upTo) return;
    this.#isReading = true;
    const { store, chunkBytes, onError } = this.#site;
    store
      .read(snapshot, offset, Math.min(chunkBytes, upTo - offset))
      .then((chunk) => this.#read(offset, chunk))
      .catch(onError);
  }

  #read(offset: number, chunk: Uint8Array | null): void {
    this.#isReading = false;
    if (this.#hasEnded) return;
    if (chunk === null) return this.#end(false);
    // the follower may have asked for another place meanwhile
    if (offset === this.#sent) {
      // what is not taken is asked about, some time later
      if (!this.#say(offset, chunk)) return;
      this.#sent = offset + chunk.length;
    }
    this.#pump();
  }

  #say(offset: number, chunk: Uint8Array): boolean {
    const { to, term, snapshot } = this.order;
    return sendToPeer(this.#site, to, { kind: 'InstallSnapshot', term, snapshot, offset, chunk });
  }

  #end(ok: boolean): void {
    this.stop();
    const { to, term, snapshot } = this.order;
    const inputs = [{ kind: 'SnapshotSendFinished', to, term, index: snapshot.index, ok } as const];
    this.#site.onEvent({ kind: ok ? 'sent' : 'lost', snapshot, to, inputs });
  }
}

const NOTHING = new Uint8Array(0);
