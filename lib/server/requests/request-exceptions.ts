import { type ErrorReply, errorReply } from '../../protocol/client/request.ts';
import { describeException } from '../../util/describe-exception.ts';
import { StorageError } from '../../util/errors.ts';
import { type Logger, rateLimited } from '../../util/logger.ts';
import type { ServiceContext } from '../context.ts';
import { InvalidReplyError } from './check-reply.ts';

/**
 * Turns an exception in the handling of one request into an error reply, so that a bug in a parser
 * or in a custom state machine does not let a client stop the node.
 *
 * An exception while an entry is applied is not handled here, because skipping the entry would make
 * replicas diverge.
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
   * Logs and counts `error`, and returns the reply for a request that has had no effect: a read, or
   * a write that has not been proposed.
   *
   * @param op the operation, or null if the request could not be parsed.
   * @throws {StorageError} if `error` is one. A node with a failed disk or database must stop.
   */
  report(error: unknown, op: string | null): ErrorReply {
    if (error instanceof StorageError) throw error;
    this.#logger.error('request.failed', { op, ...describeException(error) });
    this.#metrics?.requests.countException();
    return error instanceof InvalidReplyError
      ? errorReply('INTERNAL_ERROR', `the reply to ${op} cannot be sent: ${error.message}`)
      : this.#reply;
  }

  /** Like `report`, for a write that was applied but whose reply cannot be sent. */
  reportUnsendable(error: unknown, op: string): ErrorReply {
    const { reason } = describeException(error);
    this.#logger.error('reply.invalid', { op, reason });
    this.#metrics?.requests.countException();
    return errorReply('FAILED', `${op} was applied, but its reply cannot be sent: ${reason}`);
  }
}
