import type { CommandTarget } from '../protocol/dashboard-events.ts';
import { printable } from '../util/characters.ts';

/**
 * Returns a command line of `raftmq queues` that is safe to paste into a shell, whatever the name. It
 * names the endpoint, because the default one may belong to another cluster with the same queue.
 */
export function formatQueueCommand(queue: string, options: string, target: CommandTarget): string {
  const word = quoteForShell(queue);
  const flags = `${formatTarget(target)} ${options}`;
  return queue.startsWith('-')
    ? `raftmq queues ${flags} -- ${word}`
    : `raftmq queues ${word} ${flags}`;
}

/** With `=`, a name that starts with a hyphen is not taken for an option. */
export function formatGroupOption(group: string): string {
  return `--group${group.startsWith('-') ? '=' : ' '}${quoteForShell(group)}`;
}

/** Returns the options with which a command reaches the node. */
export function formatTarget({ endpoint, needsKeys, needsData }: CommandTarget): string {
  if (needsData) return '--data DIR';
  return `--endpoints ${quoteForShell(endpoint)}${needsKeys ? ' --keys FILE' : ''}`;
}

function quoteForShell(text: string): string {
  if (/^[\w./:@-]+$/.test(text)) return text;
  if (printable(text) === text) return `'${text.replaceAll("'", String.raw`'\''`)}'`;
  // Invisible characters are written as bytes, so that the command is what it appears to be.
  const bytes = [...new TextEncoder().encode(text)].map((byte) => {
    const character = String.fromCharCode(byte);
    return /[\w ./:-]/.test(character) ? character : `\\x${byte.toString(16).padStart(2, '0')}`;
  });
  return `$'${bytes.join('')}'`;
}
