import { InvariantViolation } from './errors.ts';

/** States what must be true here. A failure is a bug in this program and ends the process. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new InvariantViolation(message);
}

/** The end of an exhaustive switch: adding a variant makes its caller fail to compile. */
export function unreachable(value: never): never {
  throw new InvariantViolation(`no case for ${JSON.stringify(value)}`);
}
