import { ConfigError } from './errors.ts';

/** Says what is wrong with what somebody has written. */
export function throwConfigError(...problems: readonly string[]): never {
  throw new ConfigError(problems);
}

export function throwConfigErrorIf(problem: string | false | null): void {
  if (problem) throwConfigError(problem);
}

/** Says why nothing can be read at a path that somebody has named. */
export function throwUnreadable(path: string, reason: unknown): never {
  const { code = '', message } = reason as NodeJS.ErrnoException;
  return throwConfigError(`${path} cannot be read: ${UNREADABLE_REASONS[code] ?? message}`);
}

const UNREADABLE_REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such file or directory',
  ENOTDIR: 'that is no directory; name one such as data/1',
  EISDIR: 'it is a directory',
  EACCES: 'this user may not: run this as its owner, or give it to this one with chown',
};

/** Reads one part after the other, and refuses all that is wrong at once. */
export function parseAll<const Parts extends Readonly<Record<string, () => unknown>>>(
  parts: Parts,
) {
  const problems: string[] = [];
  const results = Object.entries(parts).map(([name, part]) => {
    try {
      return [name, part()];
    } catch (reason) {
      if (!(reason instanceof ConfigError)) throw reason;
      problems.push(...reason.problems);
      return [name, undefined];
    }
  });
  if (problems.length > 0) throwConfigError(...problems);
  return Object.fromEntries(results) as { readonly [Name in keyof Parts]: ReturnType<Parts[Name]> };
}
