import { on, once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type Arguments,
  type Client,
  connect,
  type MembersResult,
  RaftmqError,
  type WatchOptions,
} from '../../client/client.ts';
import { ConfigError } from '../../util/errors.ts';
import type { ParsedArgs } from '../arguments.ts';
import { adviseOnce, parseTimeout, resolveTarget } from '../connection-options.ts';
import { formatFailure, formatWatchItem } from '../format/reply.ts';
import { findCommand, LINE_COMMANDS, parseLine, usage, WATCH } from '../request-parser.ts';
import { type CliRequest, formatResult, sendRequest } from '../request-runner.ts';
import { formatTable, type Paint, paintFor, printLine, warn } from '../terminal.ts';
import { complete, HISTORY_MAX, type LineReader, openHistory, pipedLines } from './lines.ts';

/** `raftmq shell`: an interactive prompt for requests, with completion and history. */
export async function run(args: ParsedArgs): Promise<number> {
  const target = resolveTarget(args);
  const isTerminal = process.stdin.isTTY === true;
  const hasTypedValues = args.options['typed'] !== undefined;
  // A script may run before the cluster that it started is ready, so wait unless a user is typing.
  const client = connect({
    ...target.options,
    ...parseTimeout(args),
    awaitStart: !isTerminal,
    rawValues: hasTypedValues,
  });
  const history = openHistory(isTerminal ? args.options['history'] : 'none');
  let historyLines: readonly string[] = history.lines;
  const openTerminal = (): LineReader =>
    createInterface({
      input: process.stdin,
      output: process.stdout,
      terminal: true,
      prompt: 'raftmq> ',
      history: history.lines,
      historySize: HISTORY_MAX,
      removeHistoryDuplicates: true,
      completer: (line: string, done: (error: null, completed: [string[], string]) => void) => {
        void complete(line, client).then((completed) => done(null, completed));
      },
    }).on('history', (lines: string[]) => {
      historyLines = lines;
    });
  if (isTerminal)
    printLine(
      `${target.endpoints.join(', ')}\nType help to list the commands. Press Ctrl-D to exit.`,
    );
  process.stdout.prependListener('error', warnAboutClosedOutput);
  await runRepl(
    isTerminal ? openTerminal() : pipedLines(process.stdin),
    { client, isTerminal, advise: adviseOnce(target) },
    hasTypedValues,
  );
  process.stdout.off('error', warnAboutClosedOutput);
  if (isTerminal) printLine('');
  await client.close();
  const problem = history.save(historyLines);
  if (problem !== null) warn(problem);
  return 0;
}

function warnAboutClosedOutput({ message }: Error): void {
  warn(
    `raftmq: cannot print: ${message}. Further commands do not run; redirect the output to a file`,
  );
}

/**
 * Runs the lines one at a time. Piped or pasted lines can arrive faster than replies, so they are
 * queued.
 */
async function runRepl(
  lines: LineReader,
  shell: Omit<ShellContext, 'paint' | 'abort'>,
  hasTypedValues: boolean,
): Promise<void> {
  const paint = paintFor(process.stdout);
  let running: { readonly abort: AbortController; readonly isWatch: boolean } | null = null;
  let isClosed = false;
  // Line counters. Lines up to `discardUpTo` were queued when the user pressed Ctrl-C.
  let [received, handled, discardUpTo] = [0, 0, 0];
  lines.on('line', () => {
    received += 1;
  });
  lines.on('close', () => {
    isClosed = true;
    if (running?.isWatch) running.abort.abort();
  });
  // Ctrl-C discards queued lines and cancels the current wait or input, but does not exit the
  // shell.
  lines.on('SIGINT', () => {
    printLine('^C');
    discardUpTo = received;
    if (running) return running.abort.abort();
    // Clear the input by sending Ctrl-E (end of line) and Ctrl-U (delete to the start).
    lines.write(null, { ctrl: true, name: 'e' });
    lines.write(null, { ctrl: true, name: 'u' });
    lines.prompt();
  });
  lines.prompt();
  for await (const [line] of on(lines, 'line', { close: ['close'] })) {
    handled += 1;
    if (handled <= discardUpTo) continue;
    const [firstWord = '', topic] = typeof line === 'string' ? line.trim().split(/\s+/) : [];
    if (firstWord === 'exit' || firstWord === 'quit') return lines.close();
    const command = parseLine(line, hasTypedValues);
    if (firstWord === 'help' || firstWord === '?') printLine(formatHelp(topic));
    else if (command.kind === 'Invalid') printLine(paint('red', command.message));
    else if (command.kind === 'Request') {
      running = { abort: new AbortController(), isWatch: command.op === WATCH };
      const context = { ...shell, paint, abort: running.abort.signal };
      if (!running.isWatch) await runRequest(command, context);
      else if (!isClosed) await printChanges(command.args, context);
      running = null;
    }
    if (!isClosed && handled === received) lines.prompt();
  }
}

type ShellContext = {
  readonly client: Client;
  readonly paint: Paint;
  readonly isTerminal: boolean;
  readonly advise: ReturnType<typeof adviseOnce>;
  /** Aborts when the user stops waiting for the command. */
  readonly abort: AbortSignal;
};

async function runRequest(
  request: CliRequest,
  { client, paint, isTerminal, advise, abort }: ShellContext,
): Promise<void> {
  const aborted = once(abort, 'abort').then(() => null);
  const result = await Promise.race([sendRequest(request, client), aborted]);
  if (result === null) return printLine('stopped waiting; the request may still take effect');
  const { head, items } = formatResult(result, paint);
  for (const text of [head, ...items.map((item) => `  ${item}`)]) printLine(text);
  advise(result.reply);
  if (result.reply['ok'] !== true || !isTerminal || request.op !== 'member.add') return;
  await Promise.race([printJoinProgress(client, request.args, abort), aborted]);
}

/** Prints changes until the watch is canceled or fails, for example because of compaction. */
async function printChanges(
  options: WatchOptions,
  { client, paint, abort }: ShellContext,
): Promise<void> {
  try {
    const watch = client.watch({ ...options, signal: abort });
    for await (const change of watch) printLine(formatWatchItem(change, paint));
  } catch (error) {
    if (error instanceof ConfigError) printLine(paint('red', error.message));
    else if (error instanceof RaftmqError) printLine(formatFailure(error.reply, paint).head);
    else throw error;
  }
}

function formatHelp(topic: string | undefined): string {
  const command = topic === undefined ? null : findCommand(topic.toLowerCase());
  if (command !== null) return `${usage(command)}: ${command.help}`;
  const rows = [
    ...LINE_COMMANDS.map((known) => [usage(known), known.help]),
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
  for (let previous = ''; ; ) {
    const [line, isFinal = false] = await fetchJoinState(client, id);
    if (abort.aborted) return;
    if (line !== previous) printLine(line);
    if (isFinal) return;
    previous = line;
    await sleep(POLL_INTERVAL_MS);
  }
}

/** A progress message, and whether it is the last one. */
type JoinState = readonly [line: string, isFinal?: true];

async function fetchJoinState(client: Pick<Client, 'members'>, id: number): Promise<JoinState> {
  try {
    return describeJoinState(await client.members({ timeoutMs: POLL_TIMEOUT_MS }), id);
  } catch (reason) {
    if (!(reason instanceof RaftmqError)) throw reason;
    return [`cannot get the progress of node ${id}: ${reason.reply.message}`];
  }
}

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
