import { EventEmitter } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { clearLine, createInterface, cursorTo, type Interface } from 'node:readline';
import type { Client } from '../../client/client.ts';
import { JOB_STATES } from '../../protocol/client/queue-fields.ts';
import { attempt } from '../../util/attempt.ts';
import { readLines } from '../../util/decode.ts';
import { formatKey } from '../format/reply.ts';
import { findCommand } from '../request-parser.ts';
import { printLine } from '../terminal.ts';
import { SHELL_COMMANDS } from './syntax.ts';

export type LineReader = EventEmitter & Pick<Interface, 'close' | 'prompt' | 'write'>;

/** Reads lines from a terminal, with a prompt, history and completion. */
export function terminalLines(
  history: string[],
  completeLine: (line: string) => Promise<Completion>,
): LineReader {
  const lines = createInterface({
    input: process.stdin,
    output: process.stdout,
    terminal: true,
    prompt: 'raftmq> ',
    history,
    historySize: HISTORY_MAX,
    removeHistoryDuplicates: true,
    completer: (line: string, done: (error: null, completed: Completion) => void) => {
      // readline throws if it gets a completion after a signal has closed it.
      void completeLine(line).then((completed) => isClosed || done(null, completed));
    },
  });
  let isClosed = false;
  lines.once('close', () => (isClosed = true));
  // A terminal that has hung up fails with EIO, even to leave raw mode. That ends the input.
  process.stdin.prependListener('error', () => lines.emit('close'));
  return lines.on('error', () => {});
}

/** Prints a line on a terminal, and keeps the text that the user is typing. */
export function printAbovePrompt(lines: LineReader, text: string): void {
  cursorTo(process.stdout, 0);
  clearLine(process.stdout, 0);
  printLine(text);
  lines.prompt(true);
}

/**
 * Reads lines from a pipe or a file. Unlike readline, it reports invalid UTF-8 instead of replacing
 * it.
 */
export function pipedLines(input: AsyncIterable<Uint8Array>): LineReader {
  const close = (): void => void lines.emit('close');
  const lines: LineReader = Object.assign(new EventEmitter(), { close, prompt() {}, write() {} });
  const read = async (): Promise<void> => {
    for await (const line of readLines(input)) lines.emit('line', line);
  };
  void read()
    .catch(({ message }: Error) =>
      lines.emit('line', { problem: `cannot read standard input: ${message}` }),
    )
    .then(close);
  return lines;
}

export const HISTORY_MAX = 1000;

/**
 * Loads the shell history, newest line first as readline expects. `save` returns an error message,
 * or null on success.
 */
export function openHistory(option: string | undefined) {
  if (option === 'none') return { lines: [], save: () => null };
  const file = option ?? join(homedir(), '.raftmq_history');
  // The file may not exist yet. If it is inaccessible, `save` reports that.
  const text = attempt(() => readFileSync(file, 'utf8')) ?? '';
  return {
    lines: text.split('\n').filter(Boolean).reverse().slice(0, HISTORY_MAX),
    /** Writes the oldest line first. Only the owner can read the file, because values may be secret. */
    save(lines: readonly string[]): string | null {
      const kept = lines.slice(0, HISTORY_MAX).reverse();
      try {
        mkdirSync(dirname(file), { recursive: true });
        writeFileSync(file, kept.map((line) => `${line}\n`).join(''), { mode: 0o600 });
        return null;
      } catch (error) {
        return `cannot save the shell history to ${file}: ${(error as Error).message}`;
      }
    },
  };
}

/** A readline completion: the candidates, and the part of the line that they replace. */
type Completion = [candidates: string[], replaced: string];

const KEY_CANDIDATES_MAX = 50;
/** The timeout is short, because a stalled prompt is worse than missing completions. */
const COMPLETION_TIMEOUT_MS = 500;

/** The commands that the shell handles itself. */
const LOCAL_COMMANDS = ['help', 'exit'] as const;

/** @param locks the names of the locks that the shell holds. */
export async function complete(
  line: string,
  client: Client,
  locks: readonly string[] = [],
): Promise<Completion> {
  const state = /^\s*queues\s+\S+\s+(\S*)$/.exec(line)?.[1];
  if (state !== undefined) return [startingWith(state, JOB_STATES), state];
  const [, command = '', word] = /^\s*(\S*)(?:\s+(\S*))?$/.exec(line) ?? [];
  const names = [...SHELL_COMMANDS.map(({ name }) => name), ...LOCAL_COMMANDS];
  if (word === undefined) return [startingWith(command, names), command];
  if (command === 'help') return [startingWith(word, names), word];
  if (command === 'unlock') return [startingWith(word, locks.filter(needsNoQuotes)), word];
  const type = findCommand(command)?.parameters[0]?.type;
  const stale = { read: 'stale', timeoutMs: COMPLETION_TIMEOUT_MS } as const;
  try {
    if (type === 'key') {
      const { entries } = await client.prefix(word, { ...stale, limit: KEY_CANDIDATES_MAX });
      return [entries.map(({ key }) => key).filter(needsNoQuotes), word];
    }
    if (['publish', 'queues', 'groups'].includes(command)) {
      const queues = await client.queues(stale);
      return [startingWith(word, queues.map(({ name }) => name).filter(needsNoQuotes)), word];
    }
    if (type === 'member') {
      const { members } = await client.members({ timeoutMs: COMPLETION_TIMEOUT_MS });
      return [members.map(({ id }) => `${id}`).filter((id) => id.startsWith(word)), word];
    }
  } catch {
    // Completion is best effort, so an unreachable cluster just yields no candidates.
  }
  return [[], word];
}

/** A name that needs quotes cannot be appended to the unquoted prefix. */
function needsNoQuotes(name: string): boolean {
  return formatKey(name) === name;
}

function startingWith(prefix: string, names: readonly string[]): string[] {
  return names.filter((name) => name.startsWith(prefix)).map((name) => `${name} `);
}
