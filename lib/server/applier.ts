import { type Entry, recordBytes } from '../raft/log/entry.ts';
import type { Snapshot } from '../raft/log/snapshot.ts';
import type { RaftStatus } from '../raft/state/status.ts';
import type { Index } from '../raft/types.ts';
import type { Applied } from '../storage/state-machine.ts';
import { assert } from '../util/assert.ts';
import { countWithin } from '../util/count-within.ts';
import type { ServiceContext } from './context.ts';
import type { OutputSummary } from './output-summary.ts';

/**
 * Entries applied at a time: a few milliseconds, so that the loop stays responsive. What came together is answered
 * together, and asked and synced together the next time, so a smaller number would cut batches for good.
 */
const BATCH_ENTRIES_MAX = 1024;
/** Bytes in one: until it is over, all that it changes is in memory several times. */
const BATCH_BYTES_MAX = 1 << 20;
/** Read back from disk at once when a node that has restarted catches up. */
const READ_BYTES = 1 << 20;
/** Entries that wait in memory: a database may be slower than the log for as long as it likes. */
const QUEUE_BYTES_MAX = 16 << 20;

export type ApplyContext = Pick<
  ServiceContext,
  'stateMachine' | 'log' | 'clock' | 'serviceMetrics'
>;
export type SnapshotInstaller = (snapshot: Snapshot) => Promise<void>;

/** Receives the applier's results. An RxJS subscriber has this shape. */
type ApplyListener = {
  next(batch: readonly Applied[]): void;
  error(reason: unknown): void;
  /** True once the node has stopped. */
  readonly closed: boolean;
};

/**
 * A small batch is applied at once. A larger one goes on after the loop has made a trip, and what
 * memory no longer holds (after a restart, or far behind) is read back from the log first: committed
 * entries never change, so they may be read at any time.
 */
export class Applier {
  readonly #context: ApplyContext;
  readonly #listener: ApplyListener;
  readonly #install: SnapshotInstaller | undefined;
  readonly #queue: Entry[][] = [];
  #queuedBytes = 0;
  #targetIndex: Index;
  #isBusy = false;
  /** The newest one that is not installed yet. */
  #pendingSnapshot: Snapshot | null = null;

  constructor(context: ApplyContext, listener: ApplyListener, install?: SnapshotInstaller) {
    this.#context = context;
    this.#listener = listener;
    this.#install = install;
    this.#targetIndex = context.stateMachine.applied;
  }

  onOutput({ applyBatch, status }: OutputSummary): void {
    if (!applyBatch) return;
    if (applyBatch.install) {
      this.#pendingSnapshot = applyBatch.install;
      this.#queue.length = 0;
      this.#queuedBytes = 0;
    }
    this.#targetIndex = applyBatch.upTo;
    const bytes = recordBytes(applyBatch.entries);
    if (bytes > 0 && this.#queuedBytes + bytes <= QUEUE_BYTES_MAX) {
      this.#queue.push([...applyBatch.entries]);
      this.#queuedBytes += bytes;
    }
    if (!this.#isBusy) this.#start(status);
  }

  /** An operator hands its errors down the stream, where they end the node. */
  readonly fail = (reason: unknown): void => this.#listener.error(reason);

  /** The leader waits for what a follower writes, and nobody for what it applies: so that comes afterwards. */
  #start({ role }: RaftStatus): void {
    const { log, clock } = this.#context;
    const pendingWrite = role === 'leader' ? null : log.pendingCommit;
    if (!pendingWrite) return this.#advance();
    this.#isBusy = true;
    // how it fails is told to who committed
    const resume = (): void => clock.defer(this.#advance);
    pendingWrite.then(resume, resume);
  }

  readonly #advance = (): void => {
    // A node that has ended has closed its database.
    if (this.#listener.closed) return;
    this.#isBusy =
      this.#pendingSnapshot !== null || this.#context.stateMachine.applied < this.#targetIndex;
    try {
      if (this.#pendingSnapshot) this.#installSnapshot(this.#pendingSnapshot);
      else if (this.#isBusy) this.#applyBatch();
    } catch (reason) {
      this.fail(reason);
    }
  };

  #installSnapshot(target: Snapshot): void {
    assert(this.#install !== undefined, 'whoever receives snapshots can install them');
    const onInstalled = (): void => {
      if (this.#pendingSnapshot === target) this.#pendingSnapshot = null;
      if (!this.#listener.closed) this.#listener.next([]);
      this.#advance();
    };
    this.#install(target).then(onInstalled).catch(this.fail);
  }

  /** Applies what makes one transaction. */
  #applyBatch(): void {
    const { stateMachine, clock, serviceMetrics } = this.#context;
    const next = stateMachine.applied + 1;
    const [queued] = this.#queue;
    const firstQueued = queued?.[0]?.index ?? this.#targetIndex + 1;
    if (!queued || firstQueued > next) return this.#loadFromLog(next, firstQueued);
    const count = countWithin(
      queued.slice(0, BATCH_ENTRIES_MAX),
      ({ bytes }) => bytes,
      BATCH_BYTES_MAX,
    );
    const batch = queued.splice(0, count);
    if (queued.length === 0) this.#queue.shift();
    this.#queuedBytes -= recordBytes(batch);
    assert((batch[0] as Entry).index === next, 'entries are applied in order, each once');
    const startedAt = clock.now();
    const applied = stateMachine.apply(batch);
    serviceMetrics?.recordApply(stateMachine, clock.now() - startedAt);
    this.#listener.next(applied);
    if (stateMachine.applied < this.#targetIndex) clock.defer(this.#advance);
    else this.#isBusy = false;
  }

  /** Reads the entries from `next` on, as far as they lie before `held`, which is in memory. */
  #loadFromLog(next: Index, firstQueued: Index): void {
    const resume = (entries: readonly Entry[]): void => {
      const missing = entries.filter(({ index }) => index < firstQueued);
      if (!this.#pendingSnapshot) {
        this.#queue.unshift(missing);
        this.#queuedBytes += recordBytes(missing);
      }
      this.#advance();
    };
    // a snapshot takes the place of the log, and of what is being read from it
    const onReadError = (reason: unknown): void =>
      this.#pendingSnapshot ? this.#advance() : this.fail(reason);
    this.#context.log.read(next, READ_BYTES).then(resume, onReadError).catch(this.fail);
  }
}
