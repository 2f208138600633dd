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

/** Lines that nobody types: decoded strictly, which readline does not do. */
export function pipedLines(input: AsyncIterable<Uint8Array>): LineReader {
  const lines = Object.assign(new EventEmitter(), { close() {}, prompt() {}, write() {} });
  const read = async (): Promise<void> => {
    for await (const line of readLines(input)) lines.emit('line', line);
  };
  // an input that breaks has ended
  void read()
    .catch(() => {})
    .then(() => lines.emit('close'));
  return lines;
}

export const HISTORY_MAX = 1000;

/** Lines that were typed, latest first, as readline has them. `save` says why they could not be kept, or null. */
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
    return []; // there is none yet, and if the file is unreadable `save` will say so
  }
}

/** The file is in the order of time, and for its owner's eyes: values may be private. */
function writeHistory(file: string, lines: readonly string[]): string | null {
  const kept = lines.slice(0, HISTORY_MAX).reverse();
  try {
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, kept.map((line) => `${line}\n`).join(''), { mode: 0o600 });
    return null;
  } catch (error) {
    return `the history could not be kept in ${file}: ${error instanceof Error ? error.message : error}`;
  }
}

/** What readline wants: the candidates, and the part of the line that they would replace. */
type Completion = [candidates: string[], replaced: string];

const KEYS_MAX = 50;
/** A pause in typing is worth less than a complete list. */
const COMPLETION_TIMEOUT_MS = 500;

/** The names of the shell's own commands, besides those of the database. */
const SHELL_COMMANDS = ['help', 'exit'] as const;

export async function complete(line: string, client: Client): Promise<Completion> {
  const [, command = '', word] = /^\s*(\S*)(?:\s+(\S*))?$/.exec(line) ?? [];
  const names = [...LINE_COMMANDS.map(({ name }) => name), ...SHELL_COMMANDS];
  if (word === undefined) return [startingWith(command, names), command];
  if (command === 'help') return [startingWith(word, names), word];
  const type = findCommand(command)?.parameters[0]?.type;
  try {
    if (type === 'key') {
      const options = { limit: KEYS_MAX, read: 'stale', timeoutMs: COMPLETION_TIMEOUT_MS } as const;
      const { entries } = await client.prefix(word, options);
      // keys that need quotes would not fit onto what is typed already
      return [entries.map(({ key }) => key).filter((key) => formatKey(key) === key), word];
    }
    if (type === 'member') {
      const { members } = await client.members({ timeoutMs: COMPLETION_TIMEOUT_MS });
      return [members.map(({ id }) => `${id}`).filter((id) => id.startsWith(word)), word];
    }
  } catch {
    // no cluster, no candidates: typing goes on as if nothing had been asked
  }
  return [[], word];
}

function startingWith(prefix: string, names: readonly string[]): string[] {
  return names.filter((name) => name.startsWith(prefix)).map((name) => `${name} `);
}
