import { on, once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import {
  type Arguments,
  type Client,
  connect,
  type MembersResult,
  RaftmqError,
  type WatchOptions,
} from '../../client/client.ts';
import { ConfigError } from '../../util/errors.ts';
import type { Arguments as Given } from '../arguments.ts';
import { accessOf, endpointsOf, timeoutOf } from '../connection-options.ts';
import { showFailure, showItem } from '../format/reply.ts';
import { findCommand, LINE_COMMANDS, parseLine, usage, WATCH } from '../request-parser.ts';
import { type Asked, answerTo, showAnswer } from '../request-runner.ts';
import { type Paint, paintFor, say, table, warn } from '../terminal.ts';
import { complete, HISTORY_MAX, type Lines, openHistory, pipedLines } from './lines.ts';

export async function run(given: Given): Promise<number> {
  const endpoints = endpointsOf(given, 'client');
  const isTerminal = process.stdin.isTTY === true;
  const isTyped = given.options['typed'] !== undefined;
  const reach = { ...accessOf(given), ...timeoutOf(given) };
  // a script may be quicker than the cluster that it has started
  const client = connect({ endpoints, ...reach, awaitStart: !isTerminal, rawValues: isTyped });
  const history = openHistory(isTerminal ? given.options['history'] : 'none');
  let typed: readonly string[] = history.lines;
  const typing = (): Lines =>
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
    }).on('history', (all: string[]) => {
      typed = all;
    });
  if (isTerminal) say(`${endpoints.join(', ')}\nhelp lists the commands; Ctrl-D leaves`);
  await converse(isTerminal ? typing() : pipedLines(process.stdin), client, isTerminal, isTyped);
  if (isTerminal) say('');
  await client.close();
  const problem = history.save(typed);
  if (problem !== null) warn(problem);
  return 0;
}

/** One line after another: they may come faster than answers, from a pipe or the clipboard. */
async function converse(
  lines: Lines,
  client: Client,
  isTerminal: boolean,
  isTyped: boolean,
): Promise<void> {
  const paint = paintFor(process.stdout);
  let running: { readonly over: AbortController; readonly isWatch: boolean } | null = null;
  let isEnded = false;
  let [came, taken, dropped] = [0, 0, 0];
  lines.on('line', () => {
    came += 1;
  });
  lines.on('close', () => {
    isEnded = true;
    if (running?.isWatch) running.over.abort();
  });
  // Ctrl-C: away with what is typed, or with the waiting, but not with the shell
  lines.on('SIGINT', () => {
    say('^C');
    dropped = came;
    if (running) return running.over.abort();
    // the same as deleting what is left and right of the cursor by hand
    lines.write(null, { ctrl: true, name: 'e' });
    lines.write(null, { ctrl: true, name: 'u' });
    lines.prompt();
  });
  lines.prompt();
  for await (const [line] of on(lines, 'line', { close: ['close'] })) {
    taken += 1;
    if (taken <= dropped) continue;
    const [first = '', topic] = typeof line === 'string' ? line.trim().split(/\s+/) : [];
    if (first === 'exit' || first === 'quit') return lines.close();
    const command = parseLine(line, isTyped);
    if (first === 'help' || first === '?') say(help(topic));
    else if (command.kind === 'Problem') say(paint('red', command.message));
    else if (command.kind === 'Request') {
      running = { over: new AbortController(), isWatch: command.op === WATCH };
      const talk = { client, paint, isTerminal, over: running.over.signal };
      if (!running.isWatch) await carryOut(command, talk);
      else if (!isEnded) await showChanges(command.args, talk);
      running = null;
    }
    if (!isEnded && taken === came) lines.prompt();
  }
}

type Talk = {
  readonly client: Client;
  readonly paint: Paint;
  readonly isTerminal: boolean;
  /** Nobody wants to wait any longer. */
  readonly over: AbortSignal;
};

async function carryOut(asked: Asked, { client, paint, isTerminal, over }: Talk): Promise<void> {
  const gaveUp = once(over, 'abort').then(() => null);
  const answer = await Promise.race([answerTo(asked, client), gaveUp]);
  if (answer === null) return say('not waiting any longer; it may still be carried out');
  const { head, items } = showAnswer(answer, paint);
  for (const text of [head, ...items.map((item) => `  ${item}`)]) say(text);
  if (answer.reply['ok'] !== true || !isTerminal || asked.op !== 'member.add') return;
  await Promise.race([followMember(client, asked.args, over), gaveUp]);
}

/** Until it is over, or what it cannot go on without is gone. */
async function showChanges(options: WatchOptions, { client, paint, over }: Talk): Promise<void> {
  try {
    const watch = client.watch({ ...options, signal: over });
    for await (const change of watch) say(showItem(change, paint));
  } catch (error) {
    if (error instanceof ConfigError) say(paint('red', error.message));
    else if (error instanceof RaftmqError) say(showFailure(error.reply, paint).head);
    else throw error;
  }
}

function help(topic: string | undefined): string {
  const command = topic === undefined ? null : findCommand(topic.toLowerCase());
  if (command !== null) return `${usage(command)}: ${command.help}`;
  const rows = [
    ...LINE_COMMANDS.map((known) => [usage(known), known.help]),
    ['{"op": …}', 'any request as JSON, as it would be on the wire'],
    ['help [COMMAND]', 'this list, or what one command does'],
    ['exit', 'leave, as Ctrl-D does'],
  ];
  return table(rows).join('\n');
}

const LOOK_EVERY_MS = 300;
const LOOK_MS = 2000;

/**
 * How a node gets on that was added, a line each time that there is something new to say. One that stays a learner has
 * nowhere to get to.
 */
async function followMember(
  client: Pick<Client, 'members'>,
  { node, learner }: Arguments,
  over: AbortSignal,
): Promise<void> {
  const id = (node as { readonly id?: unknown } | undefined)?.id;
  if (learner === true || typeof id !== 'number') return;
  for (let said = ''; ; ) {
    const [line, isEnd = false] = await stateOf(client, id);
    if (over.aborted) return;
    if (line !== said) say(line);
    if (isEnd) return;
    said = line;
    await pause(LOOK_EVERY_MS);
  }
}

/** How a node gets on, and whether there is more to come. */
type State = readonly [line: string, isEnd?: true];

async function stateOf(client: Pick<Client, 'members'>, id: number): Promise<State> {
  try {
    return tell(await client.members({ timeoutMs: LOOK_MS }), id);
  } catch (reason) {
    if (!(reason instanceof RaftmqError)) throw reason;
    return [`nobody says how node ${id} gets on: ${reason.reply.message}`];
  }
}

function tell({ members, catchingUp, joint }: MembersResult, id: number): State {
  const member = members.find((one) => one.id === id);
  if (!member) return [`node ${id} is no member any more`, true];
  if (member.role === 'voter') {
    return joint ? [`node ${id} is about to vote`] : [`node ${id} votes`, true];
  }
  const behind = catchingUp.find((one) => one.id === id);
  if (!behind) return [`node ${id} is a learner`];
  const { match, target, round } = behind;
  return match === 0
    ? [`node ${id} is a learner, and was not heard yet (Ctrl-C does not wait for it)`]
    : [`node ${id} catches up: holds ${match} of ${target} entries (round ${round})`];
}
