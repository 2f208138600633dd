/** The jobs and queues of the reference model (queue-model.ts). */
import type { JobState } from '../../../lib/protocol/client/queue-fields.ts';
import type { KeepDead, QueueRequest, Repeat } from './queue-request.ts';

/** What a publish gives a job, and what `replace` exchanges. */
export type JobContent = {
  value: unknown;
  bytes: number;
  priority: number;
  /** Null if the setting of the queue applies. */
  maxAttempts: number | null;
  repeat: Repeat | null;
  publishedAt: number | null;
};

/** When a job becomes ready. */
export type DueTime = {
  /** In cluster time. */
  readyAt: number;
  /** The time on the wall clock that ends a delay before version 11, or 0. */
  wallAt: number;
};

export type Replacement = Readonly<JobContent & DueTime>;

export type Holder = {
  readonly lease: number;
  readonly claim: number;
  readonly startedAt: number | null;
  readonly expectsResults: boolean;
};

/** A run that waits for the current one. With `untilMs`, it needs a plan, and counts only up to that time. */
export type OwedRun = { readonly tick: number; readonly spared: number; readonly untilMs?: number };

/** The place of a job that is in its group. */
export type Membership = {
  /** Orders the held jobs of a group. It is null if the job has a turn. */
  readonly heldAs: number | null;
  /** The ID of the job that began the group, which orders the groups in a listing. */
  readonly founder: number;
  /** True if the job has a turn, and waits for the pause or the rate limit of its group. */
  readonly isGated?: boolean;
};

/** The pause and the rate of a group (queue-gates.ts). */
export type GroupGate = {
  readonly pausedUntil: number;
  /** The time of each delivery in the latest period. */
  readonly deliveredAt: readonly number[];
  /** The turns that have ended since jobs were last released, and the time of the latest. */
  readonly vacancies: number;
  readonly vacatedAt: number;
};

export type ModelJob = JobContent &
  DueTime & {
    readonly id: number;
    /** Null once the job has started. */
    unique: string | null;
    readonly key: string | null;
    group: string | null;
    /** Null if the job has no group, or has yet to join it, or has left it. */
    membership: Membership | null;
    /** When a ready job that was held got its turn. It then orders the job instead of `readyAt`. */
    turnAt: number | null;
    /** True for a running job that has been removed, and for a later job with its key. */
    isRemoved: boolean;
    awaitsKey: boolean;
    isNotice: boolean;
    /** True for a dead letter whose notice waits for room. */
    isUnforwarded: boolean;
    /** The last letter that a repeating job has left beyond `maxBytes`, and the notices that such a letter still gets. */
    standIn: number;
    notices: number;
    /** The replacement that waits for the current run to end. */
    successor: Replacement | null;
    /** The tick that a repeating job waits or runs for. While `plan` is set, the tick comes after this. */
    tick: number;
    /** The serial under which a job with a cron expression waits for the leader to compute its tick. */
    plan: number | null;
    /** The tick that the leader must log, if the plan is for a backoff or for a replaced expression. */
    expectedTick: number | null;
    /** When the expression of that tick was replaced. */
    expectedUntil: number;
    owed: readonly OwedRun[];
    /** The tick of the current run, if that is not `tick`. */
    runTick: number | null;
    /** When the first delivery of the current run started, once that delivery has ended. */
    runStartedAt: number | null;
    attempts: number;
    /** The deliveries of the current run that have used no attempt. */
    spared: number;
    shutdowns: number;
    /** Orders the jobs with the same `readyAt` before their IDs do. It is set if the job had to go last. */
    place: readonly number[];
    /** The `readyAt` to which a job returns after shutdowns have delayed it. */
    keptReadyAt?: number | undefined;
    /** True if a process runs the job beside no other isolated one. */
    isIsolated: boolean;
    crashes: number;
    /** The crashes of a suspect since any other job last came under suspicion. */
    strikes: number;
    /** `ModelState.suspects` at the job's last crash. */
    suspectsSeen: number;
    isDead: boolean;
    failedAt: number | null;
    /** Orders the dead letters with the same `failedAt`. It is 0 below version 7. */
    deathNumber: number;
    /** True for a dead letter whose key a later job has taken. */
    isSuperseded: boolean;
    /** Describes the last failed attempt. */
    reason: string | null;
    holder: Holder | null;
    progress: { readonly value: unknown; readonly claim: number; readonly serial: number } | null;
  };

/** A completed job, as `queue.get` shows it. `maxAttempts` is absent if the setting of the queue applies. */
export type CompletedRecord = {
  readonly id: number;
  readonly completedAt: number;
  readonly [field: string]: unknown;
};

export type ModelQueue = {
  readonly jobs: Map<number, ModelJob>;
  readonly onceKeys: Map<
    string,
    { readonly ids: readonly number[]; readonly expiresAt: number; readonly values: unknown }
  >;
  /** In the order of their acknowledgements. */
  completed: readonly CompletedRecord[];
  /** The records of the last acknowledgement, which a caller that waits sees even if they are not kept. */
  lastCompleted: readonly CompletedRecord[];
  options: {
    readonly maxAttempts: number;
    readonly maxBytes: number;
    readonly backoff: number;
    readonly keepDead?: KeepDead;
    readonly keepCompleted?: KeepDead;
    readonly redeliver?: true;
    readonly maxRunningPerGroup?: number;
    readonly rateLimitPerGroup?: QueueRequest['rateLimit'];
    readonly deadLetterQueue?: string;
  };
  /** The time from which the age of a dead letter without `failedAt` counts. */
  ageLimitedAt: number;
  paused: boolean;
  limits: Pick<QueueRequest, 'rateLimit' | 'maxRunning'>;
  /** The log time of each delivery in the latest period of the rate limit. */
  deliveredAt: readonly number[];
  gates: ReadonlyMap<string, GroupGate>;
  published: number;
  acknowledged: number;
};

/** What the model counts for the coverage of a run, because replies do not reveal it. */
export type ModelEvent =
  | 'waitingJobReplaced'
  | 'successorStarted'
  | 'deadCopyMade'
  | 'jobRepeated'
  | 'queue.plan'
  | 'deadLetterDropped'
  | 'deadLetterAged'
  | 'rateLimitReached'
  | 'maxRunningReached'
  | 'jobCompleted'
  | 'completedJobDropped'
  | 'jobPrefetched'
  | 'prefetchStopped'
  | 'jobSuspected'
  | 'suspectWithheld'
  | 'diedOfCrashes'
  | 'jobHeld'
  | 'turnPassed'
  | 'runningJobRemoved'
  | 'keyPassed'
  | 'jobGated'
  | 'gateOpened'
  | 'noticePublished'
  | 'queue.forward';

/** Everything that a transaction must be able to undo. */
export type ModelState = {
  readonly queues: Map<string, ModelQueue>;
  version: number;
  /** The cluster time. */
  now: number;
  /** The last recorded wall clock minus the log time of that record, or null. */
  wallOffsetMs: number | null;
  /** Whether that offset may yet be raised. A job with `at` then keeps a deadline on the wall clock. */
  mayBeBehind: boolean;
  /** The last recorded wall clock, or 0. */
  wallMs: number;
  /** True from a restore until a job ID has skipped ahead. */
  isRestored: boolean;
  lastJobId: number;
  lastPlace: number;
  lastPlanSerial: number;
  lastDeath: number;
  /** The space that the leader has left for notices. */
  noticeRoom: number;
  /** By lease, the name in its last take that had one and delivered jobs. */
  readonly workers: Map<number, string>;
  /** By lease, the number of its jobs that have been removed or deleted. */
  readonly removals: Map<number, number>;
  /** How often a job that was not isolated has come under suspicion. */
  suspects: number;
  readonly events: Map<ModelEvent, number>;
};

/** These repeat the figures of docs/queues.md, so that a wrong constant in lib/kv is detected. */
const DEFAULT_OPTIONS = { maxAttempts: 5, maxBytes: 256 << 20, backoff: 1000 };

export const OWED_RUNS_MAX = 32;
export const NEW_RUN = { attempts: 0, spared: 0, runTick: null, runStartedAt: null } as const;

/** The state of a job that has not run since it was published, replaced or retried. */
export const NOT_RUN = {
  ...NEW_RUN,
  reason: null,
  isDead: false,
  failedAt: null,
  deathNumber: 0,
  isSuperseded: false,
  isUnforwarded: false,
} as const;

export const NO_INTERRUPTIONS = {
  isIsolated: false,
  crashes: 0,
  strikes: 0,
  suspectsSeen: 0,
  shutdowns: 0,
} as const;

export function createState(): ModelState {
  const counters = { lastJobId: 0, lastPlace: 0, lastPlanSerial: 0, lastDeath: 0, suspects: 0 };
  return {
    queues: new Map(),
    events: new Map(),
    workers: new Map(),
    removals: new Map(),
    version: 0,
    now: 0,
    wallOffsetMs: null,
    mayBeBehind: false,
    wallMs: 0,
    isRestored: false,
    noticeRoom: Number.POSITIVE_INFINITY,
    ...counters,
  };
}

export function copyState(state: ModelState): ModelState {
  const copyQueue = (queue: ModelQueue): ModelQueue => ({
    ...queue,
    jobs: new Map(listJobs(queue).map((job) => [job.id, { ...job }])),
    onceKeys: new Map(queue.onceKeys),
  });
  const queues = new Map([...state.queues].map(([name, queue]) => [name, copyQueue(queue)]));
  return { ...state, queues, events: new Map(state.events), removals: new Map(state.removals) };
}

export function countEvent({ events }: ModelState, event: ModelEvent): void {
  events.set(event, (events.get(event) ?? 0) + 1);
}

export function createQueue(): ModelQueue {
  const totals = { published: 0, acknowledged: 0 };
  return {
    jobs: new Map(),
    onceKeys: new Map(),
    completed: [],
    lastCompleted: [],
    options: DEFAULT_OPTIONS,
    ageLimitedAt: 0,
    paused: false,
    limits: {},
    deliveredAt: [],
    gates: new Map(),
    ...totals,
  };
}

export function createJob(id: number, content: JobContent, key: string | null): ModelJob {
  const times = { readyAt: 0, wallAt: 0, place: [], tick: 0, plan: null, expectedTick: null };
  const unset = {
    unique: null,
    group: null,
    membership: null,
    turnAt: null,
    isRemoved: false,
    awaitsKey: false,
    isNotice: false,
    standIn: 0,
    notices: 0,
    successor: null,
    holder: null,
    progress: null,
    expectedUntil: 0,
    owed: [],
  };
  return { id, key, ...toContent(content), ...times, ...unset, ...NOT_RUN, ...NO_INTERRUPTIONS };
}

export function toContent(source: Readonly<JobContent>): JobContent {
  const { value, bytes, priority, maxAttempts, repeat, publishedAt } = source;
  return { value, bytes, priority, maxAttempts, repeat, publishedAt };
}

/** Returns the jobs in the order of their IDs. */
export function listJobs({ jobs }: ModelQueue): ModelJob[] {
  return [...jobs.values()];
}

export function listAllJobs({ queues }: ModelState): ModelJob[] {
  return [...queues.values()].flatMap(listJobs);
}

/** Returns the ready, delayed or running job that has a key. */
export function findByKey(queue: ModelQueue, key: string): ModelJob | undefined {
  return listJobs(queue).find((job) => job.key === key && !job.isDead && !job.isRemoved);
}

export function maxAttemptsOf({ options }: ModelQueue, job: ModelJob): number {
  return job.maxAttempts ?? options.maxAttempts;
}

export function runsAtMostOnce(queue: ModelQueue, job: ModelJob): boolean {
  return maxAttemptsOf(queue, job) === 1 && !queue.options.redeliver;
}

export function tickOf({ runTick, repeat, tick }: ModelJob): number | null {
  return runTick ?? (repeat ? tick : null);
}

export function stateOf(job: ModelJob, now: number): Exclude<JobState, 'completed'> {
  if (job.isDead) return 'dead';
  if (job.holder) return 'running';
  return job.readyAt > now ? 'delayed' : 'ready';
}

/** Returns whether a ready job waits for its turn, its key or the gate of its group. */
export function isHeld(job: ModelJob, now: number): boolean {
  if (job.membership?.isGated) return true;
  return waitsForTurn(job) || (job.awaitsKey && stateOf(job, now) === 'ready');
}

export function waitsForTurn({ membership }: ModelJob): boolean {
  return membership !== null && membership.heldAs !== null;
}

/** Returns the jobs in a state, in the order of `queue.jobs`. */
export function listInState(queue: ModelQueue, state: JobState, now: number): ModelJob[] {
  const sortKey = (job: ModelJob): number[] => {
    const { id, readyAt, turnAt, place, priority, isIsolated, holder, membership } = job;
    if (state === 'dead') return [id];
    if (state === 'running') return [Number(holder?.claim), id];
    if (state === 'delayed') return [readyAt, id];
    if (membership?.isGated)
      return [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY, membership.founder, readyAt, id];
    if (membership?.heldAs)
      return [Number.POSITIVE_INFINITY, membership.founder, membership.heldAs];
    if (job.awaitsKey) return [Number.POSITIVE_INFINITY, 0, id];
    return [isIsolated ? Number.NEGATIVE_INFINITY : -priority, turnAt ?? readyAt, ...place, id];
  };
  return listJobs(queue)
    .filter((job) => stateOf(job, now) === state)
    .sort((a, b) => compare(sortKey(a), sortKey(b)));
}

function compare(a: readonly number[], b: readonly number[]): number {
  const at = a.findIndex((field, i) => field !== b[i]);
  if (at === -1 || at === b.length) return a.length - b.length;
  return Number(a[at]) < Number(b[at]) ? -1 : 1;
}

export function countBytes(queue: ModelQueue): number {
  return listJobs(queue).reduce((sum, job) => sum + job.bytes + (job.successor?.bytes ?? 0), 0);
}
