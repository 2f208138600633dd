import { InvariantViolation } from '../util/errors.ts';

/** Of any moment, of what clients saw, of peace, of what users feel while a part is in trouble, or of one seed played twice. */
export type ViolationKind = 'invariant' | 'history' | 'liveness' | 'service' | 'determinism';

export class Violation extends Error {
  override readonly name = 'Violation';
  readonly kind: ViolationKind;

  constructor(kind: ViolationKind, message: string) {
    super(message);
    this.kind = kind;
  }
}

/** @throws {InvariantViolation} saying `otherwise`, unless it `holds`. */
export function invariant(condition: boolean, message: string): asserts condition {
  if (!condition) throw new InvariantViolation(message);
}
