import type { ViolationKind } from '../../../lib/sim/violation.ts';

/** The failure that detected a mutant: a broken invariant, an invalid history, or a lack of progress. */
export type Finding = {
  /** `crash` means that the mutated code threw, for example in an assertion. */
  readonly kind: ViolationKind | 'crash';
  readonly rule: string;
  readonly seed?: number;
};

/** Runs a detector for about `seconds` of CPU time, and at most `seeds` seeds from `firstSeed` on. */
export type Detector = (limits: {
  readonly firstSeed: number;
  readonly seeds: number;
  readonly seconds: number;
}) => Promise<Finding | null>;
