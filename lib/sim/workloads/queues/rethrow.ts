import { withoutStack } from '../../../client/queues/reason.ts';

/**
 * Rethrows the error of a simulated handler. A worker stores the stack in the job's reason, so the run
 * of a seed would otherwise depend on where raftmq is installed.
 */
export function rethrowWithoutStack(reason: unknown): never {
  throw reason instanceof Error ? withoutStack(reason) : reason;
}
