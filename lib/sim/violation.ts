import { InvariantViolation } from '../util/errors.ts';

/**
 * The kind of check that failed:
 *
 * - `invariant`: a safety property that must hold at all times.
 * - `history`: the consistency of what clients observed.
 * - `liveness`: convergence after the faults end.
 * - `service`: latency and availability under a single fault.
 * - `determinism`: two runs of the same seed differ.
 */
export type ViolationKind = 'invariant' | 'history' | 'liveness' | 'service' | 'determinism';

/** A failed check, which ends the run. */
export class Violation extends Error {
  override readonly name = 'Violation';
  readonly kind: ViolationKind;

  constructor(kind: ViolationKind, message: string) {
    super(message);
    this.kind = kind;
  }
}

/** Treats an error of any other class as a violated invariant. */
export function toViolation(reason: unknown): Violation {
  if (reason instanceof Violation) return reason;
  const violation = new Violation('invariant', String(reason));
  if (reason instanceof Error && reason.stack) violation.stack = reason.stack;
  return violation;
}

/** Throws an `InvariantViolation` with `message` unless `condition` is true. */
export function invariant(condition: boolean, message: string): asserts condition {
  if (!condition) throw new InvariantViolation(message);
}
