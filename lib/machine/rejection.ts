import { brand } from '../util/brand.ts';

/**
 * Rejects a command or a query for a reason of the application's own, such as insufficient funds.
 * The caller receives a `Rejection` with the same `code` and `details`.
 *
 * Throw it before changing the state, because nothing is rolled back.
 */
export class Rejection extends Error {
  static {
    brand(Rejection, 'Rejection');
  }

  override readonly name = 'Rejection';
  readonly code: string;
  readonly details: unknown;
  /** As for a `RaftmqError`, this means that the call had no effect. */
  readonly outcome = 'rejected';

  /** Creates a rejection. The caller receives a copy of `details`. */
  constructor(code: string, details?: unknown) {
    super(typeof details === 'string' ? `${code}: ${details}` : code);
    this.code = code;
    this.details = details;
  }
}
