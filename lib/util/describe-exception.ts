import { inspect } from 'node:util';

/** Returns the log fields for a thrown value, which need not be an Error. */
export function describeException(error: unknown): { reason: string; stack?: string | undefined } {
  return error instanceof Error
    ? { reason: error.message, stack: error.stack }
    : { reason: inspect(error) };
}
