import type { Millis } from '../../../lib/raft/types.ts';
import type { LibraryContext } from './context.ts';

/**
 * Runs the simulation until a task of a client has ended. If the task fails, so does the run.
 *
 * @throws {Violation} with the message `failure` if that takes longer than `ms`.
 */
export function finishWithin(
  sim: LibraryContext,
  ms: Millis,
  task: Promise<unknown>,
  failure: string | (() => string),
): Promise<void> {
  let isDone = false;
  task.then(
    () => {
      isDone = true;
    },
    (reason: unknown) => sim.fail(reason),
  );
  return sim.waitFor(ms, () => isDone, typeof failure === 'string' ? () => failure : failure);
}
