/**
 * Keeps secrets and data out of version control, since they are often written inside a project. Each
 * function appends one line to a `.gitignore` that lacks it, and that line matches only what raftmq wrote.
 */
import { appendFileSync, closeSync, constants, existsSync, openSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

export const GIT_IGNORE_FILE = '.gitignore';

const { O_APPEND, O_CREAT, O_NOFOLLOW, O_NONBLOCK, O_RDWR } = constants;

/** Hides a file by its name. Returns a warning if that fails, or else null. */
export function hideFile(path: string): string | null {
  // A pattern cannot contain a line break, but a wildcard matches one.
  const name = basename(path)
    .replace(/[\\*?[ ]/g, '\\$&')
    .replace(/[\r\n]/g, '?');
  const error = appendPattern(dirname(path), `/${name}`, 0o666);
  return error && `cannot hide ${path} from Git: ${error}; keep it out of version control yourself`;
}

/** Hides a private directory of raftmq from the inside, so it stays hidden when it is moved or copied. */
export function hideDirectory(path: string): void {
  appendPattern(path, '*', 0o600);
}

/** Returns true if the absolute `path` is inside a Git working tree. */
export function isInWorkingTree(path: string): boolean {
  const parent = dirname(path);
  return parent !== path && (existsSync(join(parent, '.git')) || isInWorkingTree(parent));
}

/** Returns the message of a failure instead of throwing, because everything works without the line. */
function appendPattern(directory: string, pattern: string, mode: number): string | null {
  // Git does not follow a link either, and in a shared directory one could lead to any file.
  const flags = O_RDWR | O_APPEND | O_CREAT | O_NOFOLLOW | O_NONBLOCK;
  try {
    const fd = openSync(join(directory, GIT_IGNORE_FILE), flags, mode);
    try {
      const text = readFileSync(fd, 'utf8');
      if (text.split(/\r?\n/).includes(pattern)) return null;
      const newline = text.includes('\r\n') ? '\r\n' : '\n';
      const separator = text === '' || text.endsWith('\n') ? '' : newline;
      appendFileSync(fd, `${separator}${pattern}${newline}`);
      return null;
    } finally {
      closeSync(fd);
    }
  } catch (error) {
    return (error as Error).message;
  }
}
