import { printable } from '../util/characters.ts';

/** Returns a command line of `raftmq queues` that is safe to paste into a shell, whatever the name. */
export function formatQueueCommand(queue: string, options: string): string {
  const word = quoteForShell(queue);
  return queue.startsWith('-')
    ? `raftmq queues ${options} -- ${word}`
    : `raftmq queues ${word} ${options}`;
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
