import { EventEmitter } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import type { Interface } from 'node:readline';
import type { Client } from '../../client/client.ts';
import { readLines } from '../../util/decode.ts';
import { formatKey } from '../format/reply.ts';
import { findCommand, LINE_COMMANDS } from '../request-parser.ts';

export type LineReader = EventEmitter & Pick<Interface, 'close' | 'prompt' | 'write'>;

/**
 * Reads lines from a pipe or a file. Unlike readline, it reports invalid UTF-8 instead of replacing
 * it.
 */
export function pipedLines(input: AsyncIterable<Uint8Array>): LineReader {
  const lines = Object.assign(new EventEmitter(), { close() {}, prompt() {}, write() {} });
  const read = async (): Promise<void> => {
    for await (const line of readLines(input)) lines.emit('line', line);
  };
  // A read error counts as the end of the input.
  void read()
    .catch(() => {})
    .then(() => lines.emit('close'));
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
  return {
    lines: readHistory(file),
    save: (lines: readonly string[]) => writeHistory(file, lines),
  };
}

function readHistory(file: string): string[] {
  try {
    const lines = readFileSync(file, 'utf8').split('\n').filter(Boolean);
    return lines.reverse().slice(0, HISTORY_MAX);
  } catch {
    return []; // The file does not exist yet. If it is inaccessible, `save` reports that.
  }
}

/**
 * Writes the history, oldest line first. Only the owner can read the file, because values may be
 * secret.
 */
function writeHistory(file: string, lines: readonly string[]): string | null {
  const kept = lines.slice(0, HISTORY_MAX).reverse();
  try {
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, kept.map((line) => `${line}\n`).join(''), { mode: 0o600 });
    return null;
  } catch (error) {
    return `cannot save the shell history to ${file}: ${error instanceof Error ? error.message : error}`;
  }
}

/** A readline completion: the candidates, and the part of the line that they replace. */
type Completion = [candidates: string[], replaced: string];

const KEY_CANDIDATES_MAX = 50;
/** The timeout is short, because a stalled prompt is worse than missing completions. */
const COMPLETION_TIMEOUT_MS = 500;

/** The commands that the shell handles itself. */
const SHELL_COMMANDS = ['help', 'exit'] as const;

export async function complete(line: string, client: Client): Promise<Completion> {
  const [, command = '', word] = /^\s*(\S*)(?:\s+(\S*))?$/.exec(line) ?? [];
  const names = [...LINE_COMMANDS.map(({ name }) => name), ...SHELL_COMMANDS];
  if (word === undefined) return [startingWith(command, names), command];
  if (command === 'help') return [startingWith(word, names), word];
  const type = findCommand(command)?.parameters[0]?.type;
  try {
    if (type === 'key') {
      const options = {
        limit: KEY_CANDIDATES_MAX,
        read: 'stale',
        timeoutMs: COMPLETION_TIMEOUT_MS,
      } as const;
      const { entries } = await client.prefix(word, options);
      // Skip keys that need quotes, because they cannot be appended to the unquoted prefix.
      return [entries.map(({ key }) => key).filter((key) => formatKey(key) === key), word];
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

function startingWith(prefix: string, names: readonly string[]): string[] {
  return names.filter((name) => name.startsWith(prefix)).map((name) => `${name} `);
}
