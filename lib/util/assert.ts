import { InvariantViolation } from './errors.ts';

/** Checks an invariant. A failure is a bug in raftmq and terminates the process. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new InvariantViolation(message);
}

/** Marks the end of an exhaustive switch, so that an unhandled variant is a compile error. */
export function unreachable(value: never): never {
  throw new InvariantViolation(`unhandled case: ${JSON.stringify(value)}`);
}
