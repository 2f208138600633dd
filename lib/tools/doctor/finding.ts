import { storageError } from '../../storage/fs/node-disk.ts';
import { type StorageCode, StorageError } from '../../util/errors.ts';

export type Finding = {
  readonly level: Level;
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
export type Level = 'ok' | 'note' | 'warning' | 'refuses';

export type Said = Omit<Finding, 'part'>;

const saying =
  (level: Level) =>
  (says: string): Said => ({ level, says, code: null });

export const ok = saying('ok');
export const note = saying('note');
export const warning = saying('warning');

export function refusal({ code, message }: StorageError): Said {
  return { level: 'refuses', says: message, code };
}

/** Carries out the check of a part. What the operating system or the store ends it with is a refusal. */
export async function* check<T>(
  part: string,
  saying: Generator<Said, T> | AsyncGenerator<Said, T>,
): AsyncGenerator<Finding, T | null> {
  try {
    for (;;) {
      const next = await saying.next();
      if (next.done) return next.value;
      yield { part, ...next.value };
    }
  } catch (reason) {
    if (reason instanceof StorageError) yield { part, ...refusal(reason) };
    else if (isFromSystem(reason)) {
      yield { part, ...refusal(storageError('look at', reason.path ?? '', reason)) };
    } else throw reason;
    return null;
  }
}

export function isFromSystem(reason: unknown): reason is NodeJS.ErrnoException {
  return reason instanceof Error && 'syscall' in reason;
}
