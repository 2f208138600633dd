import { storageError } from '../../storage/fs/node-disk.ts';
import { type StorageCode, StorageError } from '../../util/errors.ts';

export type Finding = {
  readonly level: FindingLevel;
  /** The part of the directory that was checked, such as `log`. */
  readonly part: string;
  /**
   * The message: what was found, where, and what to do. Do not rename the fields of `Finding`,
   * because `doctor --json` prints them.
   */
  readonly says: string;
  readonly code: StorageCode | null;
};

/**
 * The severity of a finding:
 * - `ok`: nothing is wrong.
 * - `note`: informational; a starting node handles it.
 * - `warning`: the node starts, but an operator should act.
 * - `refuses`: the node does not start.
 */
export type FindingLevel = 'ok' | 'note' | 'warning' | 'refuses';

export type CheckResult = Omit<Finding, 'part'>;

const withLevel =
  (level: FindingLevel) =>
  (says: string): CheckResult => ({ level, says, code: null });

export const ok = withLevel('ok');
export const note = withLevel('note');
export const warning = withLevel('warning');

export function fatal({ code, message }: StorageError): CheckResult {
  return { level: 'refuses', says: message, code };
}

/** Runs the check for one part. A storage or system error becomes a `refuses` finding. */
export async function* runCheck<T>(
  part: string,
  results: Generator<CheckResult, T> | AsyncGenerator<CheckResult, T>,
): AsyncGenerator<Finding, T | null> {
  try {
    for (;;) {
      const next = await results.next();
      if (next.done) return next.value;
      yield { part, ...next.value };
    }
  } catch (error) {
    if (error instanceof StorageError) yield { part, ...fatal(error) };
    else if (isSystemError(error)) {
      yield { part, ...fatal(storageError('inspect', error.path ?? '', error)) };
    } else throw error;
    return null;
  }
}

export function isSystemError(error: unknown): error is NodeJS.ErrnoException {
  return error instanceof Error && 'syscall' in error;
}
