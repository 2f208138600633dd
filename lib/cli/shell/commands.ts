import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type Arguments,
  type Client,
  type JobRecord,
  type MembersResult,
  type Queue,
  RaftmqError,
  type WatchOptions,
} from '../../client/client.ts';
import { abortable } from '../../client/common/abort.ts';
import type { JobState } from '../../protocol/client/queue-fields.ts';
import { toJson } from '../../protocol/msgpack/to-text.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { ConfigError } from '../../util/errors.ts';
import { plural } from '../../util/plural.ts';
import type { adviseOnce } from '../connection-options.ts';
import { formatFailure, formatWatchItem } from '../format/reply.ts';
import { formatCounts, formatJob, formatSummary } from '../queues/format.ts';
import { describeGroup, formatGroups, listGroups } from '../queues/groups.ts';
import { queueExists } from '../queues/queue-name.ts';
import { type ParsedLine, usage, WATCH } from '../request-parser.ts';
import { type CliRequest, formatResult, sendRequest } from '../request-runner.ts';
import { formatTable, type Paint, printLine } from '../terminal.ts';
import type { ShellLocks } from './locks.ts';
import { LISTED_JOBS_MAX, type LibraryCall, SHELL_COMMANDS } from './syntax.ts';

/** One more item shows whether a listing is complete. */
const PAGE = { limit: LISTED_JOBS_MAX + 1 };

export type ShellContext = {
  readonly client: Client;
  readonly locks: ShellLocks;
  readonly paint: Paint;
  readonly isTerminal: boolean;
  readonly advise: ReturnType<typeof adviseOnce>;
  /** Aborts when the user stops waiting for the command. */
  readonly abort: AbortSignal;
};

/** Runs a command and prints its result. Returns false if it has failed. */
export async function runShellCommand(
  command: LibraryCall | Extract<ParsedLine, { kind: 'Request' }>,
  context: ShellContext,
): Promise<boolean> {
  if (command.kind === 'Call') return await runCall(command, context);
  if (command.op === WATCH) return await printChanges(command.args, context);
  return await runRequest(command, context);
}

const STOPPED_WAITING = 'stopped waiting; the request may still take effect';

async function runRequest(
  request: CliRequest,
  { client, paint, isTerminal, advise, abort }: ShellContext,
): Promise<boolean> {
  const aborted = once(abort, 'abort').then(() => null);
  const result = await Promise.race([sendRequest(request, client), aborted]);
  if (result === null) {
    printLine(STOPPED_WAITING);
    return false;
  }
  const { head, items } = formatResult(result, paint);
  for (const text of [head, ...items.map((item) => `  ${item}`)]) printLine(text);
  advise(result.reply);
  const isOk = result.reply['ok'] === true;
  if (isOk && isTerminal && request.op === 'member.add')
    await Promise.race([printJoinProgress(client, request.args, abort), aborted]);
  return isOk;
}

async function runCall(call: LibraryCall, context: ShellContext): Promise<boolean> {
  const { paint, advise, abort } = context;
  try {
    for (const text of await abortable(startCall(call, context), abort)) printLine(text);
    return true;
  } catch (error) {
    if (!abort.aborted) printFailure(error, paint);
    // A canceled `lock` leaves nothing behind.
    else if (call.name !== 'lock') printLine(STOPPED_WAITING);
    if (error instanceof RaftmqError) advise(error.reply);
    return false;
  }
}

/** Resolves to the lines to print. */
async function startCall(
  call: LibraryCall,
  { client, locks, abort }: ShellContext,
): Promise<readonly string[]> {
  switch (call.name) {
    case 'publish': {
      const [queue, value] = call.values;
      const { id } = await client.queue(queue).publish(value);
      return [`ok  job ${id}`];
    }
    case 'queues':
      return inspectQueues(client, ...call.values);
    case 'groups':
      return inspectGroups(client, ...call.values);
    case 'lock':
      return locks.acquire(...call.values, abort);
    case 'unlock':
      return locks.release(...call.values);
  }
}

/** Prints changes until the watch is canceled or fails, for example because of compaction. */
async function printChanges(
  options: WatchOptions,
  { client, paint, abort }: ShellContext,
): Promise<boolean> {
  try {
    const watch = client.watch({ ...options, signal: abort });
    for await (const change of watch) printLine(formatWatchItem(change, paint));
    return true;
  } catch (error) {
    printFailure(error, paint);
    return false;
  }
}

/** @throws `error`, if it is a bug. */
function printFailure(error: unknown, paint: Paint): void {
  if (error instanceof ConfigError) printLine(paint('red', error.message));
  else if (error instanceof RaftmqError) printLine(formatFailure(error.reply, paint).head);
  else throw error;
}

export function formatShellHelp(topic: string | undefined): string {
  const command = SHELL_COMMANDS.find(({ name }) => name === topic?.toLowerCase());
  if (command !== undefined) return `${usage(command)}: ${command.help}`;
  const rows = [
    ...SHELL_COMMANDS.map((known) => [usage(known), known.help]),
    ['{"op": …}', 'send any protocol request as JSON'],
    ['help [COMMAND]', 'list the commands, or describe one'],
    ['exit', 'exit the shell (or press Ctrl-D)'],
  ];
  return formatTable(rows).join('\n');
}

const POLL_INTERVAL_MS = 300;
const POLL_TIMEOUT_MS = 2000;

/**
 * Prints the progress of a newly added node until it becomes a voter. It does nothing for a node
 * that was added as a permanent learner.
 */
async function printJoinProgress(
  client: Pick<Client, 'members'>,
  { node, learner }: Arguments,
  abort: AbortSignal,
): Promise<void> {
  const id = (node as { readonly id?: unknown } | undefined)?.id;
  if (learner === true || typeof id !== 'number') return;
  for (let previous = ''; ;) {
    const [line, isFinal = false] = await client.members({ timeoutMs: POLL_TIMEOUT_MS }).then(
      (result) => describeJoinState(result, id),
      (reason: unknown): JoinState => {
        if (!(reason instanceof RaftmqError)) throw reason;
        return [`cannot get the progress of node ${id}: ${reason.reply.message}`];
      },
    );
    if (abort.aborted) return;
    if (line !== previous) printLine(line);
    if (isFinal) return;
    previous = line;
    await sleep(POLL_INTERVAL_MS);
  }
}

/** A progress message, and whether it is the last one. */
type JoinState = readonly [line: string, isFinal?: true];

function describeJoinState({ members, catchingUp, joint }: MembersResult, id: number): JoinState {
  const member = members.find((entry) => entry.id === id);
  if (!member) return [`node ${id} is no longer a member`, true];
  if (member.role === 'voter') {
    return joint ? [`node ${id} is being promoted to voter`] : [`node ${id} is a voter`, true];
  }
  const progress = catchingUp.find((entry) => entry.id === id);
  if (!progress) return [`node ${id} is a learner`];
  const { match, target, round } = progress;
  // `match` is the index at the start of the round, so it is 0 whether or not a new node is running.
  return match === 0
    ? [
        `node ${id} is a learner; waiting for it to start and catch up (press Ctrl-C to stop waiting)`,
      ]
    : [`node ${id} is catching up: ${match} of ${target} entries (round ${round})`];
}

/** Returns the output of `queues`. */
async function inspectQueues(
  client: Client,
  name?: string,
  state?: JobState,
): Promise<readonly string[]> {
  if (name === undefined) return formatCounts(await client.queues());
  const queue = await findQueue(client, name);
  if (state === undefined) return formatSummary(await queue.info());
  return listJobs(queue.list({ state, ...PAGE }), `${state} job`, `--state ${state}`);
}

/** Returns the output of `groups`. */
async function inspectGroups(
  client: Client,
  name: string,
  group?: string,
): Promise<readonly string[]> {
  const queue = await findQueue(client, name);
  if (group !== undefined) {
    const head = await describeGroup(client, queue, group);
    return [...head, ...(await listJobs(queue.list({ group, ...PAGE }), 'job', '--group'))];
  }
  const groups = await Array.fromAsync(listGroups(queue, PAGE.limit));
  const table = formatGroups(groups.slice(0, LISTED_JOBS_MAX));
  return groups.length > LISTED_JOBS_MAX ? [describeCut('group', '--groups'), ...table] : table;
}

/** @throws {ConfigError} if the queue does not exist. */
async function findQueue(client: Client, name: string): Promise<Queue> {
  if (await queueExists(client, name)) return client.queue(name);
  return throwConfigError(`there is no queue ${toJson(name)}; to list the queues, type queues`);
}

async function listJobs(
  records: AsyncIterable<JobRecord>,
  noun: string,
  flags: string,
): Promise<readonly string[]> {
  const jobs = await Array.fromAsync(records, (job) => `  ${formatJob(job)}`);
  if (jobs.length <= LISTED_JOBS_MAX) return [plural(jobs.length, noun), ...jobs];
  return [describeCut(noun, flags), ...jobs.slice(0, LISTED_JOBS_MAX)];
}

function describeCut(noun: string, flags: string): string {
  return `the first ${plural(LISTED_JOBS_MAX, noun)}; to list all, use raftmq queues with ${flags}`;
}
