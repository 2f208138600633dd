import { isDate } from 'node:util/types';
import { OPERATIONS } from '../../protocol/client/operations.ts';
import { describeValue } from '../../util/describe-value.ts';
import { checkArgument, checkOptions, REQUEST_OPTIONS } from '../calls/validate.ts';
import { clientError, isTimeout, TIMEOUT_RANGE } from '../request.ts';
import { resolveDelay } from './delay.ts';
import type { PublishOptions } from './types.ts';

/** The arguments of `queue.publish` that the options of a job set. Defaults are left undefined. */
export type JobArguments = {
  readonly delay?: number | undefined;
  readonly at?: number | undefined;
  readonly priority?: number | undefined;
  readonly once?: string | undefined;
  readonly unique?: string | undefined;
  readonly replace?: true | undefined;
};

const PUBLISH = OPERATIONS['queue.publish'].args;
const JOB_OPTIONS = ['delayMs', 'once', 'at', 'priority', 'unique', 'replace'];
const PUBLISH_OPTIONS = [...JOB_OPTIONS, ...REQUEST_OPTIONS];

/** @throws {RaftmqError} With code `BAD_REQUEST`, as do the other functions of this file. */
export function resolvePublishOptions(options: PublishOptions): JobArguments {
  const op = 'queue.publish';
  checkOptions(op, options, PUBLISH_OPTIONS);
  const { delayMs, at, priority, once, unique, replace, timeoutMs } = options;
  for (const name of ['priority', 'once', 'unique', 'replace'] as const)
    if (options[name] != null) checkArgument(op, name, options[name], PUBLISH[name]);
  if (timeoutMs != null && !isTimeout(timeoutMs))
    throw clientError(op, 'BAD_REQUEST', `timeout must be ${TIMEOUT_RANGE}`);
  if (delayMs != null && at != null)
    throw clientError(op, 'BAD_REQUEST', 'specify either delayMs or at, not both');
  if (replace && unique == null)
    throw clientError(op, 'BAD_REQUEST', 'replace needs the key of the job to replace; set unique');
  // Older clusters reject the newer arguments even if they have their default values.
  return {
    delay: resolveDelay(op, delayMs ?? 0) || undefined,
    at: at == null ? undefined : resolveTime(at),
    priority: Number(priority ?? 0) || undefined,
    once: once ?? undefined,
    unique: unique ?? undefined,
    replace: replace || undefined,
  };
}

function resolveTime(at: unknown): number {
  const ms = isDate(at) ? at.getTime() : at;
  if (typeof ms === 'number' && Number.isFinite(ms) && ms <= PUBLISH.at.max)
    return Math.max(0, Math.ceil(ms));
  const found = isDate(at) ? String(at) : describeValue(at);
  const message = `at must be a Date or epoch milliseconds up to ${PUBLISH.at.max}, found ${found}`;
  throw clientError('queue.publish', 'BAD_REQUEST', message);
}

/** Other libraries take settings with the name of a queue. Ignoring them could make a job run twice. */
export function rejectQueueSettings(settings: unknown): void {
  if (typeof settings !== 'object' || settings === null || Object.keys(settings).length === 0)
    return;
  const message = `queue() takes only a name, found ${describeValue(settings)} too; pass settings to queue(name).configure()`;
  throw clientError('queue', 'BAD_REQUEST', message);
}
