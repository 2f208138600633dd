/** Checks the options of jobs and the settings of queues, and converts them to their wire form. */
import { excludeRemoval, moveToFront } from '../../../protocol/client/field-spec.ts';
import type { Argument, ArgumentTable } from '../../../protocol/client/operations.ts';
import {
  DELAY_MS_MAX,
  JOB_OPTIONS,
  QUEUE_SETTINGS,
  type WireOptions,
} from '../../../protocol/client/queue-fields.ts';
import { describeValue } from '../../../util/describe-value.ts';
import {
  findJobProblem,
  JOB_HINTS,
  toWireRepeat,
  toWireReplace,
  toWireTime,
} from '../../calls/job-options.ts';
import { checkArgument, checkOptions, REQUEST_OPTIONS } from '../../calls/validate.ts';
import { isOptionsObject } from '../../common/options.ts';
import {
  type Arguments,
  checkTimeout,
  clientError,
  invalidValue,
  NO_OPTIONS,
} from '../../common/request.ts';
import type { PublishOptions } from './types.ts';

/** The arguments of `queue.publish` that the options of a job set. Defaults are left undefined. */
export type JobArguments = {
  readonly [Name in keyof WireOptions]?:
    | (Name extends 'replace' ? boolean : WireOptions[Name])
    | undefined;
};

const NO_ARGUMENTS: JobArguments = {};
/** Errors suggest these names in this order. */
const PUBLISH_OPTIONS = [
  ...listNames(
    moveToFront(JOB_OPTIONS, 'delay key once at priority unique replace maxAttempts'.split(' ')),
  ),
  ...REQUEST_OPTIONS,
];
const SETTING_HINTS = new Map([
  ['attempts', 'use maxAttempts, with redeliver: true if an interrupted job must run again'],
  ['limiter', 'use rateLimit: { count, periodMs }'],
  ['concurrency', 'use maxRunning for all workers together, or pass concurrency to work()'],
  ['removeOnComplete', 'use keepCompleted: { count, ageMs }'],
  ['removeOnFail', 'use keepDead: { count, ageMs }'],
]);

/** Returns the names that the library has for the rows of a table. */
function listNames(table: ArgumentTable): readonly string[] {
  return Object.entries(table).map(([name, { libraryName }]) => libraryName ?? name);
}

/**
 * Returns the arguments of `queue.publish`. It names each option, because a loop over their table
 * makes it about 50% slower, and it runs for every job.
 * @throws {RaftmqError} With code `BAD_REQUEST`, as do the other functions of this file.
 */
export function resolvePublishOptions(options: PublishOptions): JobArguments {
  if (options === NO_OPTIONS) return NO_ARGUMENTS;
  const op = 'queue.publish';
  checkOptions(op, options, PUBLISH_OPTIONS, JOB_HINTS);
  const { delayMs, at, priority, once, unique, replace, key, maxAttempts, repeat, group } = options;
  if (priority != null) checkArgument(op, 'priority', priority, JOB_OPTIONS.priority);
  if (once != null) checkArgument(op, 'once', once, JOB_OPTIONS.once);
  if (unique != null) checkArgument(op, 'unique', unique, JOB_OPTIONS.unique);
  if (replace != null) checkArgument(op, 'replace', replace, JOB_OPTIONS.replace);
  if (key != null) checkArgument(op, 'key', key, JOB_OPTIONS.key);
  if (maxAttempts != null) checkArgument(op, 'maxAttempts', maxAttempts, JOB_OPTIONS.maxAttempts);
  if (repeat != null) checkArgument(op, 'repeat', repeat, JOB_OPTIONS.repeat);
  if (group != null) checkArgument(op, 'group', group, JOB_OPTIONS.group);
  checkTimeout(op, options.timeoutMs);
  const problem = findJobProblem(options);
  if (problem !== null) throw clientError(op, 'BAD_REQUEST', problem);
  // Defaults are omitted, so that equal options compare equal and take no space in the log.
  return {
    delay: resolveDelay(op, delayMs ?? 0) || undefined,
    at: at == null ? undefined : toWireTime(at),
    priority: Number(priority ?? 0) || undefined,
    once: once ?? undefined,
    unique: unique ?? undefined,
    replace: repeat == null ? replace || undefined : toWireReplace(options),
    key: key ?? undefined,
    maxAttempts: maxAttempts ?? undefined,
    repeat: repeat == null ? undefined : toWireRepeat(repeat),
    group: group ?? undefined,
  } satisfies Record<keyof WireOptions, unknown>;
}

/**
 * Returns the arguments of `queue.configure`. It converts the maps, and the settings that null removes.
 * The call checks and renames the others, and rejects a map that is not an object.
 */
export function resolveSettings(settings: Arguments): Arguments {
  const op = 'queue.configure';
  checkOptions(op, settings, listNames(QUEUE_SETTINGS), SETTING_HINTS);
  const args = { ...settings };
  for (const [wireName, argument] of Object.entries<Argument>(QUEUE_SETTINGS)) {
    const { libraryName: name = wireName, fields, removal } = argument;
    const value = settings[name];
    if (fields && isOptionsObject(value)) args[name] = resolveMap(name, value, fields);
    else if (removal === undefined || value === undefined) continue;
    else if (value === null) args[name] = removal;
    else if (!fields) checkArgument(op, name, value, excludeRemoval(argument));
  }
  return args;
}

function resolveMap(setting: string, map: Arguments, fields: ArgumentTable): Arguments {
  const op = 'queue.configure';
  const bullNames = setting.startsWith('rateLimit') ? ['max', 'duration'] : [];
  const hints = new Map(bullNames.map((name) => [name, `use ${setting}: { count, periodMs }`]));
  checkOptions(op, map, listNames(fields), hints);
  const entries = Object.entries(fields).map(([name, argument]) => {
    const { libraryName = name } = argument;
    const value = map[libraryName];
    if (value != null || argument.isAlwaysSet)
      checkArgument(op, `${setting}: ${libraryName}`, value, argument);
    return [name, value ?? undefined];
  });
  return Object.fromEntries(entries);
}

/** Rounds a delay up, because a random one usually has a fraction. */
export function resolveDelay(op: string, delayMs: unknown, name = 'delayMs'): number {
  const ms = typeof delayMs === 'bigint' ? Number(delayMs) : delayMs;
  if (typeof ms === 'number' && ms >= 0 && ms <= DELAY_MS_MAX) return Math.ceil(ms);
  throw invalidValue(op, `${name} must be a number from 0 to ${DELAY_MS_MAX}`, delayMs);
}

/** Returns the key of an argument such as `{ key: 'a' }`. */
export function resolveKey(op: string, job: object): string {
  checkOptions(op, job, ['key']);
  const { key } = job as Arguments;
  checkArgument(op, 'key', key, JOB_OPTIONS.key);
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
