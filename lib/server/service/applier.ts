import { type Entry, recordBytes } from '../../raft/log/entry.ts';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import type { ApplyBatch } from '../../raft/output.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Index } from '../../raft/types.ts';
import type { Applied, ApplyBudget, StateMachine } from '../../storage/state-machine.ts';
import { assert } from '../../util/assert.ts';
import { countWithin } from '../../util/count-within.ts';
import { describeException } from '../../util/describe-exception.ts';
import { Timer } from '../common/timer.ts';
import type { ServiceContext } from '../context.ts';
import { isBuiltIn } from '../requests/built-in.ts';
import type { OutputSummary } from '../turns/output-summary.ts';
import type { ApplyDemand } from './apply-demand.ts';

/**
 * The maximum number of entries in one batch. A full batch takes a few milliseconds, so the event
 * loop stays responsive. A lower limit would reduce throughput: clients that get their replies
 * together send their next requests together, so a batch that is split once stays split.
 */
const BATCH_ENTRIES_MAX = 1024;
/**
 * The maximum size of one batch. Applying a batch holds several copies of its changes in memory.
 */
const BATCH_BYTES_MAX = 1 << 20;
/**
 * The number of changes after which a batch ends early. One small entry, such as a range delete or
 * a clock entry, can change thousands of keys.
 */
const BATCH_CHANGES_MAX = 8192;
/** The longest time for one batch. A short heartbeat interval lowers it (`NodeLimits.applyMs`). */
const BATCH_MS_MAX = 15;
/**
 * A custom state machine may be slow and may ignore its budget, so it receives a batch in slices
 * that start at this size and grow while there is time left.
 */
const FIRST_SLICE_ENTRIES = 8;
const SLICE_GROWTH = 4;
/** The size of one read from the log while a restarted node catches up. */
const READ_BYTES = 1 << 20;
/** The memory limit for queued entries, since the state machine may lag the log indefinitely. */
const QUEUE_BYTES_MAX = 16 << 20;
/**
 * The limits on what a follower collects while nothing observes it (apply-demand.ts). They keep the
 * batch short, because the next acknowledgement or request may have to wait for it.
 */
const COLLECT_MAX = { ms: 25, entries: 64, bytes: 32 << 10 } as const;

export type ApplyContext = Pick<
  ServiceContext,
  'stateMachine' | 'log' | 'clock' | 'logger' | 'serviceMetrics'
> &
  Partial<Pick<ServiceContext, 'limits'>> & { readonly demand?: ApplyDemand };
export type SnapshotInstaller = (snapshot: Snapshot) => Promise<void>;

/** Receives the applier's results. An RxJS subscriber has this shape. */
type ApplyListener = {
  next(batch: readonly Applied[]): void;
  error(reason: unknown): void;
  /** True once the node has stopped. */
  readonly closed: boolean;
};

/**
 * Applies committed entries to the state machine in bounded batches.
 *
 * The first batch is applied immediately, unless `demand` allows a delay, and each further batch in a
 * later event loop iteration.
 *
 * Entries that are no longer in memory (after a restart, or when the state machine is far behind)
 * are read from the log. Committed entries never change, so they can be read at any time.
 */
export class Applier {
  readonly #context: ApplyContext;
  readonly #listener: ApplyListener;
  readonly #installer: SnapshotInstaller | undefined;
  readonly #queue: Entry[][] = [];
  readonly #batchMs: number;
  /** Pending while entries are being collected. */
  readonly #collectTimer: Timer;
  #queuedBytes = 0;
  /** The index up to which entries are committed and must be applied. */
  #targetIndex: Index;
  #isBusy = false;
  /** The newest snapshot that still has to be installed. */
  #pendingSnapshot: Snapshot | null = null;

  constructor(context: ApplyContext, listener: ApplyListener, install?: SnapshotInstaller) {
    this.#context = context;
    this.#listener = listener;
    this.#installer = install;
    this.#batchMs = Math.min(BATCH_MS_MAX, context.limits?.applyMs ?? BATCH_MS_MAX);
    this.#targetIndex = context.stateMachine.applied;
    this.#collectTimer = new Timer(context.clock, this.#advance);
    if (context.demand) context.demand.catchUp = this.#endCollecting;
  }

  /** Cancels the timer, once the node has stopped. */
  stop(): void {
    this.#collectTimer.stop();
  }

  onOutput({ applyBatch, status }: OutputSummary): void {
    if (applyBatch) this.#enqueue(applyBatch);
    if (this.#isBusy || !(applyBatch || this.#collectTimer.isPending)) return;
    if (!this.#mayCollect(status)) this.#start(status);
    else if (!this.#collectTimer.isPending) this.#collectTimer.start(COLLECT_MAX.ms);
  }

  #enqueue(applyBatch: ApplyBatch): void {
    if (applyBatch.install) {
      this.#pendingSnapshot = applyBatch.install;
      this.#queue.length = 0;
      this.#queuedBytes = 0;
    }
    this.#targetIndex = applyBatch.upTo;
    const { entries } = applyBatch;
    const bytes = recordBytes(entries);
    if (bytes === 0 || this.#queuedBytes + bytes > QUEUE_BYTES_MAX) return;
    this.#queuedBytes += bytes;
    const collected = this.#collectTimer.isPending ? this.#queue.at(-1) : undefined;
    if (collected?.at(-1)?.index === (entries[0] as Entry).index - 1) {
      for (const entry of entries) collected.push(entry);
    } else this.#queue.push([...entries]);
  }

  #mayCollect(status: RaftStatus): boolean {
    const { demand, stateMachine } = this.#context;
    if (!demand?.allowsDelay(status) || this.#pendingSnapshot !== null) return false;
    const count = this.#targetIndex - stateMachine.applied;
    // Entries that have to be read from the log could not be applied at once for a client.
    const areInMemory = this.#queue[0]?.length === count;
    return areInMemory && count < COLLECT_MAX.entries && this.#queuedBytes < COLLECT_MAX.bytes;
  }

  readonly #endCollecting = (): void => {
    if (!this.#collectTimer.isPending) return;
    this.#collectTimer.stop();
    this.#advance();
  };

  /** Passes an error downstream, where it stops the node. */
  readonly fail = (reason: unknown): void => this.#listener.error(reason);

  /**
   * Starts applying. A follower first lets its current log write finish, because the leader waits
   * for that write but not for the follower's state machine.
   */
  #start({ role }: RaftStatus): void {
    const { log, clock } = this.#context;
    // Collecting continues during the write, so that a client can still end it at once.
    const isCollecting = this.#collectTimer.isPending;
    const advance = isCollecting ? this.#endCollecting : this.#advance;
    const pendingWrite = role === 'leader' ? null : log.pendingCommit;
    if (!pendingWrite) return advance();
    this.#isBusy = !isCollecting;
    // If the write fails, the persist stage reports the error.
    const resume = (): void => clock.defer(advance);
    pendingWrite.then(resume, resume);
  }

  readonly #advance = (): void => {
    // A stopped node has already closed its state machine.
    if (this.#listener.closed) return;
    this.#isBusy =
      this.#pendingSnapshot !== null || this.#context.stateMachine.applied < this.#targetIndex;
    const paused = this.#isBusy && this.#context.stateMachine.applyPausedUntil;
    if (paused) return void paused.then(this.#advance, this.fail);
    try {
      if (this.#pendingSnapshot) this.#installSnapshot(this.#pendingSnapshot);
      else if (this.#isBusy) this.#applyBatch();
    } catch (reason) {
      this.fail(reason);
    }
  };

  #installSnapshot(target: Snapshot): void {
    assert(
      this.#installer !== undefined,
      'a node that receives snapshots must have a snapshot installer',
    );
    const onInstalled = (): void => {
      if (this.#pendingSnapshot === target) this.#pendingSnapshot = null;
      if (!this.#listener.closed) this.#listener.next([]);
      this.#advance();
    };
    this.#installer(target).then(onInstalled).catch(this.fail);
  }

  /** Applies one batch of entries, or as much of it as time allows. */
  #applyBatch(): void {
    const { stateMachine, clock, serviceMetrics } = this.#context;
    const nextIndex = stateMachine.applied + 1;
    const [queued] = this.#queue;
    const firstQueued = queued?.[0]?.index ?? this.#targetIndex + 1;
    if (!queued || firstQueued > nextIndex) return this.#loadFromLog(nextIndex, firstQueued);
    assert(firstQueued === nextIndex, 'entries must be applied in order and exactly once');
    const batch = queued.slice(0, BATCH_ENTRIES_MAX);
    batch.length = countWithin(batch, ({ bytes }) => bytes, BATCH_BYTES_MAX);
    const startedAt = clock.now();
    const isTimeUp = (): boolean => clock.now() - startedAt >= this.#batchMs;
    const budget = { isTimeUp, maxChanges: BATCH_CHANGES_MAX };
    const applied = isBuiltIn(stateMachine)
      ? this.#apply(batch, budget)
      : this.#applyInSlices(batch, budget);
    this.#queuedBytes -= recordBytes(queued.splice(0, stateMachine.applied + 1 - nextIndex));
    if (queued.length === 0) this.#queue.shift();
    serviceMetrics?.recordApply(stateMachine, clock.now() - startedAt);
    this.#listener.next(applied);
    if (stateMachine.applied < this.#targetIndex) clock.defer(this.#advance);
    else this.#isBusy = false;
  }

  #applyInSlices(batch: readonly Entry[], budget: ApplyBudget): readonly Applied[] {
    const { stateMachine } = this.#context;
    const appliedBefore = stateMachine.applied;
    const results: Applied[] = [];
    for (let done = 0, size = FIRST_SLICE_ENTRIES; done < batch.length; size *= SLICE_GROWTH) {
      results.push(...this.#apply(batch.slice(done, done + size), budget));
      done = stateMachine.applied - appliedBefore;
      if (budget.isTimeUp() || stateMachine.applyPausedUntil) break;
    }
    return results;
  }

  /** Calls the state machine. A failure is logged here, where the entries are known. */
  #apply(entries: readonly Entry[], budget: ApplyBudget): readonly Applied[] {
    const { stateMachine, logger } = this.#context;
    const first = stateMachine.applied + 1;
    const last = first + entries.length - 1;
    try {
      const results = stateMachine.apply(entries, budget);
      checkProgress(stateMachine, results, first, last);
      return results;
    } catch (error) {
      logger.error('apply.failed', { first, last, ...describeException(error) });
      throw error;
    }
  }

  /** Loads entries from the log, starting at `nextIndex` and stopping before `firstQueued`. */
  #loadFromLog(nextIndex: Index, firstQueued: Index): void {
    const resume = (entries: readonly Entry[]): void => {
      const missing = entries.filter(({ index }) => index < firstQueued);
      if (!this.#pendingSnapshot) {
        this.#queue.unshift(missing);
        this.#queuedBytes += recordBytes(missing);
      }
      this.#advance();
    };
    // A pending snapshot replaces the log, so a failed read no longer matters.
    const onReadError = (reason: unknown): void =>
      this.#pendingSnapshot ? this.#advance() : this.fail(reason);
    this.#context.log.read(nextIndex, READ_BYTES).then(resume, onReadError).catch(this.fail);
  }
}

/** Catches mistakes in a custom `apply` that would otherwise repeat or skip entries. */
function checkProgress(
  { applied }: StateMachine,
  results: readonly Applied[],
  first: Index,
  last: Index,
): void {
  if (!Array.isArray(results)) {
    throw new TypeError('apply must be synchronous and return an array with a result per entry');
  }
  if (!(applied >= first && applied <= last)) {
    throw new RangeError(
      `apply received the entries ${first} to ${last}, but left \`applied\` at ${applied}; ` +
        'set it to the index of each entry, including those that are not commands',
    );
  }
}
