import { ConfigError } from './errors.ts';

/** Reports invalid user input, such as settings, options or arguments. */
export function throwConfigError(...problems: readonly string[]): never {
  throw new ConfigError(problems);
}

export function throwConfigErrorIf(problem: string | false | null): void {
  if (problem) throwConfigError(problem);
}

/** Throws a ConfigError that explains why a path given by the user cannot be read. */
export function throwUnreadable(path: string, reason: unknown): never {
  const { code = '', message } = reason as NodeJS.ErrnoException;
  return throwConfigError(`cannot read ${path}: ${UNREADABLE_REASONS[code] ?? message}`);
}

const UNREADABLE_REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'no such file or directory',
  ENOTDIR: 'not a directory; specify a directory such as data/1',
  EISDIR: 'it is a directory',
  EACCES: 'permission denied; run this command as the owner, or change the owner with chown',
};

/** Returns the result of `parse`, or null after it has added the reasons of a ConfigError to `problems`. */
export function tryParse<T>(problems: string[], parse: () => T): T | null {
  try {
    return parse();
  } catch (reason) {
    if (!(reason instanceof ConfigError)) throw reason;
    problems.push(...reason.problems);
    return null;
  }
}
