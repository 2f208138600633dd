import type { Raw } from '../../../protocol/msgpack/raw.ts';
import { type CallKind, WaitingCall } from '../../calls/waiting-call.ts';
import type { RequestOptions } from '../../common/request.ts';
import type { PendingLimits } from '../../requests/pending-limits.ts';
import type { ClientClock } from '../../time/clock.ts';
import type { CallGroup } from './key-order.ts';
import type { JobArguments } from './options.ts';
import type { PublishResult } from './types.ts';

const PUBLISH: CallKind = { op: 'queue.publish', subject: 'the job', sentGraceMs: 300 };

/** A call of `publish` that has no result yet. */
export class OutgoingJob extends WaitingCall<PublishResult> {
  readonly args: JobArguments;
  /** Whether the job has a key, so that it needs a `queue.publish` of its own, and may add nothing. */
  readonly hasKey: boolean;
  /** The job's place among the calls for its `key`. */
  group: CallGroup | null = null;

  /** @throws {RaftmqError} With code `TOO_MANY_PENDING`. */
  constructor(
    value: Raw,
    args: JobArguments,
    options: RequestOptions,
    limits: PendingLimits,
    clock: ClientClock,
  ) {
    const hasKey = args.once !== undefined || args.unique !== undefined || args.key !== undefined;
    super(PUBLISH, value, options, limits, clock, hasKey ? measureTexts(args) : 0);
    this.args = args;
    this.hasKey = hasKey;
  }

  /** Returns whether both jobs can be values of one `queue.publish`. */
  canShareStep({ hasKey, args }: OutgoingJob): boolean {
    if (hasKey || this.hasKey) return false;
    const { delay, at, priority, maxAttempts } = this.args;
    const hasSameTime = delay === args.delay && at === args.at;
    return hasSameTime && priority === args.priority && maxAttempts === args.maxAttempts;
  }
}

function measureTexts({ once = '', unique = '', key = '', repeat }: JobArguments): number {
  const cron = repeat && 'cron' in repeat ? `${repeat.cron}${repeat.timeZone ?? ''}` : '';
  return Buffer.byteLength(`${once}${unique}${key}${cron}`);
}
