import type { Raw } from '../../../protocol/msgpack/raw.ts';
import { type CallKind, WaitingCall } from '../../calls/waiting-call.ts';
import type { Arguments, RequestOptions } from '../../common/request.ts';
import type { PendingLimits } from '../../requests/pending-limits.ts';
import type { ClientClock } from '../../time/clock.ts';
import type { JobArguments } from './options.ts';
import type { PublishResult } from './types.ts';

const PUBLISH: CallKind = { op: 'queue.publish', subject: 'the job', sentGraceMs: 300 };

/** A call of `publish` that has no result yet. */
export class OutgoingJob extends WaitingCall<PublishResult> {
  readonly args: JobArguments;
  /** Whether the job has a `key`, a `unique` key or a `once` key, so that its publish may add nothing. */
  readonly hasKey: boolean;
  /** Whether the job keeps its order among the others whatever their priorities. */
  readonly isOrdered: boolean;

  /** @throws {RaftmqError} With code `TOO_MANY_PENDING`. */
  constructor(
    value: Raw,
    args: JobArguments,
    options: RequestOptions,
    limits: PendingLimits,
    clock: ClientClock,
  ) {
    const hasKey = args.once !== undefined || args.unique !== undefined || args.key !== undefined;
    const isOrdered = hasKey || args.group !== undefined;
    super(PUBLISH, value, options, limits, clock, isOrdered ? measureTexts(args) : 0);
    this.args = args;
    this.hasKey = hasKey;
    this.isOrdered = isOrdered;
  }

  /** Returns whether both jobs can be values of one `queue.publish`. */
  canShareStep(other: OutgoingJob): boolean {
    if (!this.#canShare || !other.#canShare) return false;
    const [{ delay, at, priority, maxAttempts }, { args }] = [this.args, other];
    const hasSameTime = delay === args.delay && at === args.at;
    return hasSameTime && priority === args.priority && maxAttempts === args.maxAttempts;
  }

  get #canShare(): boolean {
    if (!this.isOrdered) return true;
    const { once, unique, replace, repeat } = this.args;
    return (once ?? unique ?? replace ?? repeat) === undefined;
  }
}

/** Returns the arguments of the `queue.publish` for jobs that can share one. */
export function toPublishArguments(queue: string, jobs: readonly OutgoingJob[]): Arguments {
  const [values, { args }] = [jobs.map(({ value }) => value), jobs[0] as OutgoingJob];
  if (jobs.length === 1 || !jobs.some(({ isOrdered }) => isOrdered))
    return { queue, values, ...args };
  const listLabels = (name: 'key' | 'group'): readonly (string | null)[] | undefined =>
    jobs.some((job) => job.args[name] !== undefined)
      ? jobs.map((job) => job.args[name] ?? null)
      : undefined;
  const labels = { keys: listLabels('key'), groups: listLabels('group') };
  return { queue, values, ...args, key: undefined, group: undefined, ...labels };
}

function measureTexts({
  once = '',
  unique = '',
  key = '',
  group = '',
  repeat,
}: JobArguments): number {
  const cron = repeat && 'cron' in repeat ? `${repeat.cron}${repeat.timeZone ?? ''}` : '';
  return Buffer.byteLength(`${once}${unique}${key}${group}${cron}`);
}
