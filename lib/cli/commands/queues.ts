import { type Client, connect, type Queue } from '../../client/client.ts';
import { QUEUE_SETTINGS } from '../../protocol/client/queue-fields.ts';
import { toJson } from '../../protocol/msgpack/to-text.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { plural } from '../../util/plural.ts';
import { resolveTarget } from '../connection-options.ts';
import { reportRequestFailure } from '../queues/failure.ts';
import { readFlags, type Values } from '../queues/field-flags.ts';
import {
  formatCounts,
  formatDeadLetter,
  formatJob,
  formatJobDetails,
  formatSettings,
  formatSummary,
} from '../queues/format.ts';
import { describeGroup, formatGroups, listGroups } from '../queues/groups.ts';
import { parseName, queueExists } from '../queues/queue-name.ts';
import { printResult } from '../queues/result.ts';
import { formatInvocation } from '../settings.ts';
import { QUEUE_ACTIONS, type QUEUES, SETTING_FLAGS } from '../syntax/queues.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { BufferedOutput, printLine, warn } from '../terminal.ts';

type Args = ParsedArgs<typeof QUEUES>;

type Options = Args['options'];

/**
 * `raftmq queues`: lists the queues, or shows or changes one of them.
 *
 * @returns 1 if the queue or a named job does not exist, or a request failed.
 */
export async function run(args: Args): Promise<number> {
  const { options } = args;
  const isJson = options.json === true;
  const action = QUEUE_ACTIONS.flat().find((flag) => flag in options);
  const isSetting = SETTING_FLAGS.some((flag) => flag === action);
  const [word] = args.positionals;
  const settings = parseSettings(options, word);
  if (action && word === undefined) throwConfigError(`--${action} requires QUEUE`);
  if (options.for !== undefined && options.group === undefined)
    throwConfigError('--for requires --group, because only a group can be paused for a time');
  if (options.group !== undefined && options.state === 'completed')
    throwConfigError('completed jobs cannot be selected by group; omit --group or --state');
  const name = word === undefined ? null : parseName('queue', word);
  const [shown, removedKey] = [options.get ?? options['get-key'], options['remove-key']];
  const target = resolveTarget(args);
  await using client = connect({
    ...target.options,
    timeoutMs: options.timeout,
    awaitStart: false,
  });
  try {
    if (name === null) {
      const queues = await client.queues();
      await printEach(isJson ? queues.map(toJson) : formatCounts(queues), String);
    } else if (!isSetting && !(await queueExists(client, name))) {
      const remedy = `to list the queues, run: ${formatInvocation('queues')}`;
      warn(`raftmq: there is no queue ${toJson(name)}; ${remedy}`);
      return 1;
    } else if (shown) return await showJob(client.queue(name), shown, isJson);
    else if (options.result)
      return await printResult(client.queue(name), { id: options.result }, options, target);
    else if (action === 'promote' || action === 'remove' || action === 'retry')
      return await changeJobs(client.queue(name), action, options[action] ?? [], isJson);
    else if (removedKey) return await removeByKey(client.queue(name), removedKey, isJson);
    else if (options.groups) await showGroups(client.queue(name), options);
    else if (action === 'group' || action === 'counts')
      await showGroup(client, client.queue(name), options);
    else if (action === 'state' || action === 'repeating')
      await listJobs(client.queue(name), options);
    else if (action) {
      const [result, text] = await change(client.queue(name), options, settings);
      printLine(isJson ? toJson(result) : text);
    } else await showQueue(client.queue(name), isJson);
    return 0;
  } catch (reason) {
    return reportRequestFailure(reason, isJson, target);
  }
}

async function showQueue(queue: Queue, isJson: boolean): Promise<void> {
  const info = await queue.info();
  printLine(isJson ? toJson(info) : formatSummary(info).join('\n'));
  await printEach(queue.deadLetters(), isJson ? toJson : formatDeadLetter);
}

async function showGroups(queue: Queue, options: Options): Promise<void> {
  const { 'starting-with': prefix, limit = Infinity, json } = options;
  const groups = listGroups(queue, limit, prefix);
  if (json) await printEach(groups, toJson);
  else await printEach(formatGroups(await Array.fromAsync(groups)), String);
}

/** The JSON is either the counts or the jobs, so that all its lines have the same fields. */
async function showGroup(client: Client, queue: Queue, options: Options): Promise<void> {
  const { group = '', counts, json } = options;
  if (!json) await printEach(await describeGroup(client, queue, group), String);
  else if (counts) printLine(toJson(await queue.info({ group })));
  if (!counts) await listJobs(queue, options);
}

async function listJobs(queue: Queue, options: Options): Promise<void> {
  const { state, group, reverse, offset, limit, json } = options;
  const others = state ? { state, reverse, offset } : ({ repeating: true } as const);
  const ofGroup = group && { group, ...(state && state !== 'completed' && { state }) };
  const jobs = queue.list({ ...(ofGroup || others), limit });
  await printEach(jobs, json ? toJson : formatJob);
}

async function printEach<Item>(
  items: AsyncIterable<Item> | Iterable<Item>,
  format: (item: Item) => string,
): Promise<void> {
  const output = new BufferedOutput();
  try {
    for await (const item of items) await output.line(format(item));
  } finally {
    await output.flush();
  }
}

/** @param wanted An ID or a key. */
async function showJob(queue: Queue, wanted: number | string, isJson: boolean): Promise<number> {
  const job = await queue.get(typeof wanted === 'number' ? wanted : { key: wanted });
  if (job) printLine(isJson ? toJson(job) : formatJobDetails(job));
  else warnOfMissingJob(queue, wanted);
  return job ? 0 : 1;
}

async function removeByKey(queue: Queue, key: string, isJson: boolean): Promise<number> {
  const result = await queue.remove({ key });
  printLine(isJson ? toJson(result) : `removed ${plural(result.removed, 'job')}`);
  if (result.removed === 0) warnOfMissingJob(queue, key);
  return result.removed === 0 ? 1 : 0;
}

function warnOfMissingJob(queue: Queue, wanted: number | string): void {
  const problem =
    typeof wanted === 'number'
      ? `job ${wanted}; it may have finished or been removed`
      : `ready, delayed or running job with the key ${toJson(wanted)}; to list the dead letters, use --state dead`;
  warn(`raftmq: the queue ${toJson(queue.name)} has no ${problem}`);
}

/** The method for each flag that names jobs, and what it calls those that it finds. */
const JOB_ACTIONS = {
  promote: ['promote', 'delayed jobs; to list them, use --state delayed'],
  remove: ['remove', 'jobs'],
  retry: ['retryDead', 'dead letters; to list them, use --state dead'],
} as const;

async function changeJobs(
  queue: Queue,
  action: keyof typeof JOB_ACTIONS,
  ids: readonly number[],
  isJson: boolean,
): Promise<number> {
  const [method, kind] = JOB_ACTIONS[action];
  const result = await queue[method](ids);
  const [changed = 0, superseded = 0] = Object.values(result);
  const missing = new Set(ids).size - changed - superseded;
  const text =
    action === 'retry'
      ? describeRetry(changed, superseded)
      : `${action}d ${plural(changed, 'job')}`;
  printLine(isJson ? toJson(result) : text);
  if (missing > 0)
    warn(`raftmq: the queue ${toJson(queue.name)} did not have ${missing} of the ${kind}`);
  return missing + superseded > 0 ? 1 : 0;
}

async function change(
  queue: Queue,
  options: Options,
  changes: SettingChanges,
): Promise<[result: object, text: string]> {
  const scope = options.group === undefined ? undefined : { group: options.group };
  if (options['retry-dead']) {
    const result = await queue.retryDead(scope);
    return [result, describeRetry(result.retried, result.superseded ?? 0)];
  }
  if (options.purge) {
    const [{ state }, keepRepeating] = [options, !options['no-keep-repeating']];
    const result = await queue.purge({ ...scope, ...(state && { state }), keepRepeating });
    const done = `purged ${plural(result.purged, 'job')}`;
    if (!result.repeating) return [result, done];
    const ended = plural(result.repeating, 'repeating job');
    return [result, `${done}, including ${ended} that will not run again`];
  }
  if (options.pause || options.resume) {
    const time = options.for === undefined ? {} : { forMs: options.for };
    await (options.pause ? queue.pause({ ...scope, ...time }) : queue.resume(scope));
    return [{ paused: options.pause === true }, options.pause ? 'paused' : 'resumed'];
  }
  if (options.delete) return [await queue.delete(), 'deleted'];
  const settings = await queue.configure(changes);
  return [settings, formatSettings(settings)];
}

function describeRetry(retried: number, superseded: number): string {
  const done = `retried ${plural(retried, 'dead letter')}`;
  if (superseded === 0) return done;
  const why =
    'a later job has taken the key or its repeating job is gone, and an older value must not run after a newer one; publish the value again if you still want it';
  const later =
    'a repeating job accepts a limited number of retries at once, so repeat this command when it has run them';
  const remedy = 'to remove the remaining dead letters, use --purge --state dead';
  return `${done}\nskipped ${plural(superseded, 'superseded dead letter')}: ${why}\n${later}\n${remedy}`;
}

type SettingChanges = Parameters<Queue['configure']>[0];

/** The settings other than `redeliver`, which a second flag turns off. */
const { redeliver: _, ...SETTINGS } = QUEUE_SETTINGS;

/** @throws {ConfigError} if the flags do not fit together, or do not fit the queue. */
function parseSettings(flags: Values, queue: string | undefined): SettingChanges {
  const { redeliver, 'no-redeliver': isOff } = flags;
  // The period has no default, because changing only the count of an hourly limit would then multiply it.
  for (const scope of ['', '-per-group']) {
    const [count, period] = [`rate-limit${scope}`, `rate-period${scope}`];
    const [hasCount, hasPeriod] = [typeof flags[count] === 'number', flags[period] !== undefined];
    if (hasCount && !hasPeriod)
      throwConfigError(`--${count} N requires --${period} MS, such as 1000 for N jobs per second`);
    if (!hasCount && hasPeriod) throwConfigError(`--${period} requires --${count} N`);
  }
  const target = flags['dead-letter-queue'];
  if (typeof target === 'string' && target !== 'none' && parseName('queue', target) === queue)
    throwConfigError('--dead-letter-queue names the queue itself; name another queue');
  return { ...readFlags(SETTINGS, flags), redeliver: isOff ? false : redeliver } as SettingChanges;
}
