import { inspect } from 'node:util';
import { type ErrorReply, errorReply } from '../../protocol/client/request.ts';
import { StorageError } from '../../util/errors.ts';
import { type Logger, rateLimited } from '../../util/logger.ts';
import type { ServiceContext } from '../context.ts';

/**
 * Turns an exception in the handling of one request into an error reply, so that a bug in a parser
 * or in a custom state machine does not let a client stop the node.
 *
 * Use it only while the request has had no effect: for reads, and for writes before they are
 * proposed. After that, `rejected` would be untrue, and skipping an entry would make replicas
 * diverge.
 */
export class RequestExceptions {
  readonly #logger: Logger;
  readonly #metrics: ServiceContext['serviceMetrics'];
  readonly #reply: ErrorReply;

  constructor(context: Pick<ServiceContext, 'logger' | 'clock' | 'serviceMetrics' | 'identity'>) {
    // Clients control the operation name and parts of the error message, so all log lines share one
    // rate limit.
    this.#logger = rateLimited(context.logger, { by: [], burst: 5, now: context.clock.now });
    this.#metrics = context.serviceMetrics;
    this.#reply = errorReply(
      'INTERNAL_ERROR',
      `the request caused an internal error on node ${context.identity.node} and had no effect; ` +
        "look for request.failed in that node's log",
    );
  }

  /**
   * Logs and counts `error`, and returns the reply for the request.
   *
   * @param op the operation, or null if the request could not be parsed.
   * @throws {StorageError} if `error` is one. A node with a failed disk or database must stop.
   */
  report(error: unknown, op: string | null): ErrorReply {
    if (error instanceof StorageError) throw error;
    const details =
      error instanceof Error
        ? { reason: error.message, stack: error.stack }
        : { reason: inspect(error) };
    this.#logger.error('request.failed', { op, ...details });
    this.#metrics?.requests.countException();
    return this.#reply;
  }
}
