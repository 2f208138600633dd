import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import type { Raw } from '../../protocol/msgpack/raw.ts';
import type { WallRange } from '../../raft/log-clock.ts';
import type { TakePreview } from '../../storage/queue-hooks.ts';
import type { Extras, Job } from './job.ts';
import type { Queue } from './queue.ts';
import type { Claim, Worker } from './tables/claims.ts';
import type { LeaseEnd } from './tables/cleanup-tasks.ts';
import type { JobOptions, KeyEntry } from './tables/job-keys.ts';
import type { Details, ListRow } from './tables/list-rows.ts';

type Due = Pick<JobOptions, 'readyAt' | 'wallAt'>;

/** An interrupted job returns to its place in the line, is delayed, or becomes a dead letter. */
export type Outcome =
  | { readonly kind: 'return' }
  | { readonly kind: 'delay'; readonly delayMs: number }
  | { readonly kind: 'dead'; readonly reason: string };

/** The reply to one request of a purge. `next` is the `after` of the next request, or null. */
export type Purged = {
  readonly purged: number;
  readonly remaining?: number;
  readonly next?: string | null;
  readonly repeating?: number;
  /** Set if the purge has taken effect, and will end even without further requests. */
  readonly background?: true;
};

/**
 * The behavior of queues that has changed between cluster versions. Every node must apply an entry by the
 * rules of its version. rules.ts has the current ones, and ../stored-entries has the older ones.
 *
 * A new argument or setting needs no rule, because the parser rejects it at an older version.
 */
export type Rules<Database extends { readonly queues: unknown }> = {
  // Replies
  /** Removes the fields that the replies of this version lack. Sessions store some replies. */
  omitNewerFields<Reply extends object>(reply: Reply): Reply;
  /** Like `omitNewerFields`, for the optional details of a job or a take. */
  omitNewerDetails<Fields extends object>(details: Fields): Partial<Fields>;

  // Stored rows
  readonly indexesLocations: boolean;
  readonly indexesRepeatingJobs: boolean;
  readonly indexesGroups: boolean;
  /** Whether the key of a new job is stored in its label (labels.ts). */
  readonly labelsKeys: boolean;
  /** Whether deleting a queue removes its deduplication keys. */
  readonly removesOnceKeys: boolean;
  /** Whether a deduplication key is stored with the checksum of its values. */
  readonly comparesOnceValues: boolean;
  /** Sets the fields of a job that belong to its current run (current-run.ts). */
  updateRun(job: Job, changes: Partial<Extras>): void;
  storeRetryReason(database: Database, queue: Queue, job: Job, reason: string | null): void;
  eraseValues(database: Database, jobs: readonly Job[]): void;

  /** Builds the next page of each index that the rows of an earlier version lack. */
  continueUpgrades(queues: Database['queues']): void;
  /** Returns the error for a command that needs such an index before it is complete, or null. */
  findUpgradeError(
    queues: Database['queues'],
    command: { readonly op: string; readonly repeating?: boolean | null; readonly group?: unknown },
  ): ErrorReply | null;

  // Time (docs/internals/design-decisions.md#time)
  readonly hasClusterTime: boolean;
  /** Applies the wall clock of a clock entry before anything expires, and returns the downtime to add. */
  recordWallClock(database: Database, range: WallRange | null): number;
  endWallDeadlines(database: Database, range: WallRange | null): void;
  dueAfter(database: Database, delayMs: number): Due;
  dueAt(database: Database, wallMs: number): Due;
  findPublishTime(database: Database, at: number, hasGroups: boolean): Due;
  /** These three deal with the jobs that also have a deadline on the wall clock. */
  resolveDue(database: Database, due: Due): Due;
  retimeOlderJobs(database: Database): void;
  hasOlderDueJobs(database: Database): boolean;
  readonly followsWallClock: boolean;
  readonly wallDeadlinesPerEntry: number;
  readWallTime(database: Database): number;
  dateDeadLetter(database: Database, job: Job): void;

  // Delivery
  findEligibleJobs(
    database: Database,
    queue: Queue | null,
    command: ParsedOperation<'queue.take'>,
    worker: Worker | null,
  ): Exclude<TakePreview, 'decided'>;
  readonly prefetchesGroups: boolean;
  handleLeaseEnd(database: Database, queue: Queue, job: Job, end: LeaseEnd): Outcome;
  readonly keepsPlaceAfterShutdowns: boolean;
  /** Makes a job ready again. */
  requeue(database: Database, queue: Queue, job: Job, details: Details): ListRow;
  keepsPlace(database: Database, row: ListRow, replacement: JobOptions): boolean;
  removeRunning(database: Database, queue: Queue, claim: Claim, ids: Set<number>): number;
  countRemovals(queues: Database['queues'], lease: number, count: number): void;

  /** Purges the jobs of a queue in every state, and keeps the repeating ones. */
  purgeOthers(database: Database, queue: Queue, after: string | null): Purged;
  /** Whether a purge keeps repeating jobs unless it says otherwise. */
  readonly keepsRepeating: boolean;

  // Repeating jobs
  /** Whether `repeat` implies `replace`. */
  readonly updatesSchedules: boolean;
  /** Whether the notice of a failed run waits for room even if the run's own queue is full. */
  readonly keepsNoticesOfRuns: boolean;
  isDeclaredAs(database: Database, job: Job, value: Raw, options: JobOptions): boolean;
  findIntervalWait(
    database: Database,
    knownTick: number,
    everyMs: number,
    afterMs: number,
  ): { readonly tick: number; readonly dueMs?: number };
  scheduleNextRun(
    database: Database,
    queue: Queue,
    job: Job,
    entry: KeyEntry,
    startedAt: number,
  ): ListRow;
  limitBackoff(database: Database, queue: Queue, job: Job, backoffMs: number): number;
  retryRun(
    database: Database,
    queue: Queue,
    dead: ListRow,
    holder: { readonly job: Job; readonly row: ListRow | null },
    entry: KeyEntry,
  ): boolean;
};
