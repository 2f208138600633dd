import { OPERATIONS } from '../../../protocol/client/operations.ts';
import { KEEP_DEAD_FIELDS } from '../../../protocol/client/queue-operations.ts';
import { describeValue } from '../../../util/describe-value.ts';
import {
  findJobProblem,
  JOB_HINTS,
  toWireRepeat,
  toWireTime,
  type WireRepeat,
} from '../../calls/job-options.ts';
import { checkArgument, checkOptions, REQUEST_OPTIONS } from '../../calls/validate.ts';
import { isOptionsObject } from '../../common/options.ts';
import { type Arguments, checkTimeout, clientError, NO_OPTIONS } from '../../common/request.ts';
import { resolveDelay } from './delay.ts';
import type { PublishOptions } from './types.ts';

/** The arguments of `queue.publish` that the options of a job set. Defaults are left undefined. */
export type JobArguments = {
  readonly delay?: number | undefined;
  readonly at?: number | undefined;
  readonly priority?: number | undefined;
  readonly once?: string | undefined;
  readonly window?: number | undefined;
  readonly unique?: string | undefined;
  readonly replace?: true | undefined;
  readonly key?: string | undefined;
  readonly maxAttempts?: number | undefined;
  readonly repeat?: WireRepeat | undefined;
};

const PUBLISH = OPERATIONS['queue.publish'].args;
const JOB_OPTIONS = ['delayMs', 'key', 'once', 'at', 'priority', 'unique', 'replace'];
const PUBLISH_OPTIONS = [...JOB_OPTIONS, 'maxAttempts', 'repeat', ...REQUEST_OPTIONS];
const NO_ARGUMENTS: JobArguments = {};
const SETTINGS = [
  'maxAttempts',
  'maxBytes',
  'backoffMs',
  'keepDead',
  'keepCompleted',
  'redeliver',
  'rateLimit',
  'maxRunning',
];
const SETTING_HINTS = new Map([
  ['attempts', 'use maxAttempts, with redeliver: true if an interrupted job must run again'],
  ['limiter', 'use rateLimit: { count, periodMs }'],
  ['concurrency', 'use maxRunning for all workers together, or pass concurrency to work()'],
  ['removeOnComplete', 'use keepCompleted: { count, ageMs }'],
  ['removeOnFail', 'use keepDead: { count, ageMs }'],
]);

/** @throws {RaftmqError} With code `BAD_REQUEST`, as do the other functions of this file. */
export function resolvePublishOptions(options: PublishOptions): JobArguments {
  if (options === NO_OPTIONS) return NO_ARGUMENTS;
  const op = 'queue.publish';
  checkOptions(op, options, PUBLISH_OPTIONS, JOB_HINTS);
  const { delayMs, at, priority, once, unique, replace, key, maxAttempts, repeat } = options;
  if (priority != null) checkArgument(op, 'priority', priority, PUBLISH.priority);
  if (once != null) checkArgument(op, 'once', once, PUBLISH.once);
  if (unique != null) checkArgument(op, 'unique', unique, PUBLISH.unique);
  if (replace != null) checkArgument(op, 'replace', replace, PUBLISH.replace);
  if (key != null) checkArgument(op, 'key', key, PUBLISH.key);
  if (maxAttempts != null) checkArgument(op, 'maxAttempts', maxAttempts, PUBLISH.maxAttempts);
  if (repeat != null) checkArgument(op, 'repeat', repeat, PUBLISH.repeat);
  checkTimeout(op, options.timeoutMs);
  const problem = findJobProblem(options);
  if (problem !== null) throw clientError(op, 'BAD_REQUEST', problem);
  // Older clusters reject the newer arguments even if they have their default values.
  return {
    delay: resolveDelay(op, delayMs ?? 0) || undefined,
    at: at == null ? undefined : toWireTime(at),
    priority: Number(priority ?? 0) || undefined,
    once: once ?? undefined,
    unique: unique ?? undefined,
    replace: replace || undefined,
    key: key ?? undefined,
    maxAttempts: maxAttempts ?? undefined,
    repeat: repeat == null ? undefined : toWireRepeat(repeat),
  };
}

/** Returns the arguments of `queue.configure`. Null removes a setting that has no default value. */
export function resolveSettings(settings: Arguments): Arguments {
  checkOptions('queue.configure', settings, SETTINGS, SETTING_HINTS);
  const { keepDead, keepCompleted } = settings;
  return {
    ...settings,
    keepDead: keepDead === null ? {} : resolveRetention('keepDead', keepDead),
    keepCompleted:
      keepCompleted === null ? { count: 0 } : resolveRetention('keepCompleted', keepCompleted),
  };
}

function resolveRetention(name: string, limits: unknown): unknown {
  const op = 'queue.configure';
  // The call rejects a value that is not an object.
  if (!isOptionsObject(limits)) return limits;
  checkOptions(op, limits, ['count', 'ageMs']);
  const { count, ageMs } = limits;
  if (ageMs != null) checkArgument(op, `${name}: ageMs`, ageMs, KEEP_DEAD_FIELDS.age);
  return { count: count ?? undefined, age: ageMs ?? undefined };
}

/** Returns the key of an argument such as `{ key: 'a' }`. */
export function resolveKey(op: string, job: object): string {
  checkOptions(op, job, ['key']);
  const { key } = job as Arguments;
  checkArgument(op, 'key', key, PUBLISH.key);
  return key as string;
}

/** In other libraries, the ID of a job is a string that the application chooses. */
export function rejectBareKey(op: string, id: unknown): void {
  if (typeof id !== 'string') return;
  const message = `the id must be an integer, found ${describeValue(id)}; to find a job by its key, pass { key }`;
  throw clientError(op, 'BAD_REQUEST', message);
}

/** Other libraries take settings with the name of a queue. Ignoring them could make a job run twice. */
export function rejectQueueSettings(settings: unknown): void {
  if (typeof settings !== 'object' || settings === null || Object.keys(settings).length === 0)
    return;
  const message = `queue() takes only a name, found ${describeValue(settings)} too; pass settings to queue(name).configure()`;
  throw clientError('queue', 'BAD_REQUEST', message);
}
