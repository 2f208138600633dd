import { InvariantViolation } from '../util/errors.ts';

/** Of any moment, of what clients saw, of peace, of what users feel while a part is in trouble, or of one seed played twice. */
export type ViolationKind = 'invariant' | 'history' | 'liveness' | 'service' | 'determinism';

export class Violation extends Error {
  override readonly name = 'Violation';
  readonly kind: ViolationKind;

  constructor(kind: ViolationKind, sentence: string) {
    super(sentence);
    this.kind = kind;
  }
}

/** @throws {InvariantViolation} saying `otherwise`, unless it `holds`. */
export function rule(holds: boolean, otherwise: string): asserts holds {
  if (!holds) throw new InvariantViolation(otherwise);
}
