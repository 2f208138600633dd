import { findOperation } from '../../protocol/client/operations.ts';
import type { ClientErrorReply } from '../common/error.ts';

const UNKNOWN_ARGUMENT = /unknown argument "(\w+)"/;

/** An older node takes an argument of a later release for a misspelling. This adds the real cause. */
export function explainNewerArgument(op: string, reply: ClientErrorReply): ClientErrorReply {
  const name = reply.code === 'BAD_REQUEST' ? UNKNOWN_ARGUMENT.exec(reply.message)?.[1] : undefined;
  // The library sends the publishes that have keys as steps of a transaction.
  const isPublishStep = op === 'txn' && reply.message.includes('arguments are queue, values');
  const since =
    name && findOperation(isPublishStep ? 'queue.publish' : op, true)?.args[name]?.since;
  if (!since) return reply;
  const cause = `The node runs an older release, and ${name} needs cluster version ${since}; upgrade every node before you use it`;
  return { ...reply, message: `${reply.message}. ${cause}` };
}
