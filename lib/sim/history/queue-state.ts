/** The jobs and queues of the reference model (queue-model.ts). */
import type { JobState } from '../../protocol/client/queue-operations.ts';

export type ModelJob = {
  readonly id: number;
  readonly value: unknown;
  readonly bytes: number;
  readonly priority: number;
  /** Null once the job has started. */
  unique: string | null;
  attempts: number;
  readyAt: number;
  /** Orders the jobs with the same `readyAt` before their IDs do. It is set if the job had to go last. */
  place: readonly number[];
  /** The time on the wall clock that ends a delay, or 0. */
  wallAt: number;
  /** True if the job may have killed its last worker. */
  isIsolated: boolean;
  isDead: boolean;
  /** Describes the last failed attempt. */
  reason: string | null;
  holder: { readonly lease: number; readonly claim: number } | null;
};

export type ModelQueue = {
  readonly jobs: Map<number, ModelJob>;
  readonly onceKeys: Map<string, { readonly ids: readonly number[]; readonly expiresAt: number }>;
  options: { readonly maxAttempts: number; readonly maxBytes: number; readonly backoff: number };
  paused: boolean;
  published: number;
  acknowledged: number;
};

/** These repeat the figures of docs/queues.md, so that a wrong constant in lib/kv is detected. */
const DEFAULT_OPTIONS = { maxAttempts: 5, maxBytes: 256 << 20, backoff: 1000 };

export function createQueue(): ModelQueue {
  const totals = { published: 0, acknowledged: 0 };
  return {
    jobs: new Map(),
    onceKeys: new Map(),
    options: DEFAULT_OPTIONS,
    paused: false,
    ...totals,
  };
}

/** Returns the jobs in the order of their IDs. */
export function listJobs({ jobs }: ModelQueue): ModelJob[] {
  return [...jobs.values()];
}

export function stateOf(job: ModelJob, now: number): JobState {
  if (job.isDead) return 'dead';
  if (job.holder) return 'running';
  return job.readyAt > now ? 'delayed' : 'ready';
}

/** Returns the jobs in a state, in the order of `queue.jobs`. */
export function listInState(queue: ModelQueue, state: JobState, now: number): ModelJob[] {
  const sortKey = ({ id, readyAt, place, priority, isIsolated, holder }: ModelJob): number[] => {
    if (state === 'dead') return [id];
    if (state === 'running') return [Number(holder?.claim), id];
    if (state === 'delayed') return [readyAt, id];
    return [isIsolated ? Number.NEGATIVE_INFINITY : -priority, readyAt, ...place, id];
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

export function countBytes(jobs: readonly ModelJob[]): number {
  return jobs.reduce((sum, { bytes }) => sum + bytes, 0);
}
