import type { ErrorReply, Reply, RequestId } from '../../protocol/client/request.ts';

/** A mistake in a state machine's reply. Its message is safe to send to the client. */
export class InvalidReplyError extends Error {}

/**
 * Checks a state machine's reply before it is sent. Its fields share one map with the request ID,
 * so a field named `id` would deliver it to another caller.
 *
 * @throws {InvalidReplyError} if the client could not recognize the reply as its own.
 */
export function toSendableReply(
  reply: Reply | ErrorReply | null | undefined,
  requestId: RequestId | null,
): Reply | ErrorReply {
  if (typeof reply?.ok !== 'boolean') {
    throw new InvalidReplyError('the state machine must return an object with the field `ok`');
  }
  if ('id' in reply && reply['id'] !== requestId) {
    throw new InvalidReplyError(
      'the state machine returned a field named `id`, which is reserved for the request ID; rename it',
    );
  }
  if (reply.ok) return reply;
  // The client library would ignore an error reply without these fields.
  const {
    code = 'FAILED',
    message = 'the state machine returned an error without a message',
    outcome = 'unknown',
  } = reply;
  return { ...reply, code, message, outcome };
}
