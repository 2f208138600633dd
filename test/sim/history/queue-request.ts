/** The requests and replies of work queues, as simulated clients see them on the wire. */
import { findOperation } from '../../../lib/protocol/client/operations.ts';
import type { JobState } from '../../../lib/protocol/client/queue-fields.ts';
import { FEATURES } from '../../../lib/raft/membership/cluster-version.ts';

export type Repeat = {
  readonly cron?: string;
  readonly timeZone?: string;
  readonly every?: number;
};
export type KeepDead = { readonly count?: number; readonly age?: number };

/** The arguments of the queue operations that simulated clients and the leader send. */
export type QueueRequest = {
  readonly op: string;
  readonly queue?: string;
  readonly values?: readonly unknown[];
  readonly delay?: number;
  readonly at?: number;
  readonly priority?: number;
  readonly once?: string;
  readonly window?: number;
  readonly unique?: string;
  readonly key?: string;
  readonly keys?: readonly (string | null)[];
  readonly group?: string;
  readonly groups?: readonly (string | null)[];
  readonly prefix?: string;
  readonly replace?: boolean;
  readonly repeat?: Repeat;
  readonly job?: number;
  readonly state?: JobState;
  readonly lease?: number | 'keep';
  readonly crashed?: boolean;
  readonly worker?: string;
  readonly limit?: number;
  readonly prefetch?: number;
  readonly serial?: number;
  readonly wait?: number;
  readonly claim?: number;
  readonly ids?: readonly number[];
  readonly as?: 'retry' | 'dead' | 'unused' | 'interrupted';
  readonly reason?: string;
  /** A name for `queue.list` and `queue.groups`, and otherwise a job ID. */
  readonly from?: string | number;
  readonly maxAttempts?: number;
  readonly maxBytes?: number;
  readonly backoff?: number;
  readonly keepDead?: KeepDead;
  readonly redeliver?: boolean;
  readonly rateLimit?: { readonly count?: number; readonly period?: number };
  readonly maxRunning?: number;
  readonly maxRunningPerGroup?: number;
  readonly rateLimitPerGroup?: QueueRequest['rateLimit'];
  readonly for?: number;
  readonly deadLetterQueue?: string;
  readonly room?: number;
  readonly queues?: readonly (string | null)[];
  readonly bytesMax?: number | null;
  readonly keepCompleted?: KeepDead;
  readonly results?: readonly {
    readonly id: number;
    readonly value?: unknown;
    readonly error?: string;
  }[];
  readonly noRecord?: boolean;
  readonly value?: unknown;
  readonly keep?: number;
  readonly offset?: number;
  readonly keepRepeating?: boolean;
  readonly repeating?: boolean;
  readonly reverse?: boolean;
  readonly serials?: readonly number[];
  readonly times?: readonly number[];
};

/** Returns whether a cluster at `version` lacks something that version 6 or a later one has added to a request. */
export function isTooNewFor(request: QueueRequest, version: number): boolean {
  return (
    (version < FEATURES.crashReports && request.crashed !== undefined) ||
    (version < FEATURES.jobRemoval && request.op === 'queue.lost') ||
    (version < FEATURES.waitingNotices && request.queues !== undefined) ||
    (version < FEATURES.scheduleUpdates && replacesInGroup(request)) ||
    (version < FEATURES.jobControl && needsVersion6(request)) ||
    (version < FEATURES.jobHistory && needsHistory(request)) ||
    (version < FEATURES.jobKeys && needsVersion7(request)) ||
    (version < FEATURES.runTicks && needsVersion8(request)) ||
    (version < FEATURES.queueLimits && needsLimits(request)) ||
    (version < FEATURES.groupLimits && needsGroupLimits(request)) ||
    (version < FEATURES.groupIndex && needsGroupIndex(request)) ||
    (version < FEATURES.jobGroups && needsVersion10(request))
  );
}

function replacesInGroup(request: QueueRequest): boolean {
  const { then = [] } = request as { readonly then?: readonly QueueRequest[] };
  return (
    Boolean(request.replace && (request.group ?? request.groups)) || then.some(replacesInGroup)
  );
}

function needsVersion6(request: QueueRequest): boolean {
  const { then = [] } = request as { readonly then?: readonly QueueRequest[] };
  const { since = 0, args = {} } = findOperation(request.op, true) ?? {};
  const versions = [since, ...Object.keys(request).map((name) => args[name]?.since ?? 0)];
  const isSnooze = request.as === 'unused' && (request.delay ?? 0) > 0;
  return isSnooze || versions.includes(FEATURES.jobControl) || then.some(needsVersion6);
}

function needsVersion10(request: QueueRequest): boolean {
  const { op, keys, group, groups, maxRunningPerGroup, deadLetterQueue } = request;
  const { then = [] } = request as { readonly then?: readonly QueueRequest[] };
  if (!op.startsWith('queue.')) return then.some(needsVersion10);
  const option = keys ?? group ?? groups ?? maxRunningPerGroup ?? deadLetterQueue;
  return op === 'queue.forward' || option !== undefined;
}

function needsGroupLimits({ op, group, rateLimitPerGroup }: QueueRequest): boolean {
  const isPause = op === 'queue.pause' || op === 'queue.resume';
  return (isPause ? group : rateLimitPerGroup) !== undefined;
}

function needsGroupIndex({ op, group, state }: QueueRequest): boolean {
  if (group === undefined) return op === 'queue.groups';
  return op === 'queue.jobs' ? state !== undefined : op !== 'queue.publish';
}

function needsLimits({ op, rateLimit, maxRunning }: QueueRequest): boolean {
  return op === 'queue.promote' || (rateLimit ?? maxRunning) !== undefined;
}

function needsHistory(request: QueueRequest): boolean {
  const { op, state, reverse, keepCompleted, results, noRecord, offset } = request;
  const { then = [] } = request as { readonly then?: readonly QueueRequest[] };
  if (!op.startsWith('queue.')) return then.some(needsHistory);
  if (['queue.progress', 'queue.result', 'queue.trim'].includes(op)) return true;
  if (state === 'completed' || (reverse && state !== 'dead')) return true;
  return (keepCompleted ?? results ?? noRecord ?? offset) !== undefined;
}

function needsVersion8({
  op,
  as,
  redeliver,
  keepRepeating,
  repeating,
  reverse,
}: QueueRequest): boolean {
  const hasOption = (redeliver ?? keepRepeating ?? repeating ?? reverse) !== undefined;
  return op.startsWith('queue.') && (hasOption || as === 'interrupted');
}

function needsVersion7(request: QueueRequest, isStep = false): boolean {
  const { op, key, repeat, maxAttempts, keepDead, worker, prefetch } = request;
  const { then = [] } = request as { readonly then?: readonly QueueRequest[] };
  if (!op.startsWith('queue.')) return then.some((step) => needsVersion7(step, true));
  if (op === 'queue.plan' || (op === 'queue.remove' && isStep)) return true;
  const ownAttempts = op === 'queue.publish' ? maxAttempts : undefined;
  return [key, repeat, ownAttempts, keepDead, worker, prefetch].some((it) => it !== undefined);
}

export type TakenJob = {
  readonly id: number;
  readonly attempt: number;
  readonly value: unknown;
  readonly publishedAt?: number;
  readonly key?: string;
  readonly group?: string;
  readonly maxAttempts?: number;
  readonly crashes?: number;
  readonly delivery?: number;
  readonly tickAt?: number;
};

/** A claim that was taken before cluster version 8 gains two fields if a node reads it afterwards. */
export function asTaken(job: TakenJob, claim: readonly TakenJob[]): TakenJob {
  const { delivery: _, tickAt: __, ...older } = job;
  return claim[0]?.delivery === undefined ? older : job;
}
