import { storageError } from '../../storage/fs/node-disk.ts';
import { type StorageCode, StorageError } from '../../util/errors.ts';

export type Finding = {
  readonly level: FindingLevel;
  /** What was looked at, such as `log`. */
  readonly part: string;
  /** A sentence: what, where, and what to do if anything is to be done. */
  readonly says: string;
  readonly code: StorageCode | null;
};

/**
 * `ok`: as it should be. `note`: worth knowing, and a start takes care of it. `warning`: the node starts,
 * but somebody should see to it. `refuses`: the node does not start.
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

/** Carries out the check of a part. What the operating system or the store ends it with is a refusal. */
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
      yield { part, ...fatal(storageError('look at', error.path ?? '', error)) };
    } else throw error;
    return null;
  }
}

export function isSystemError(error: unknown): error is NodeJS.ErrnoException {
  return error instanceof Error && 'syscall' in error;
}
