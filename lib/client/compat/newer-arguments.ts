import { findOperation } from '../../protocol/client/operations.ts';
import type { ErrorReply, RequestRouting } from '../../protocol/client/request.ts';
import { FEATURES } from '../../raft/membership/cluster-version.ts';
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

/**
 * The client adds `behind` to a write only once the cluster has enabled it. A node that rejects the field
 * has yet to receive that upgrade, which is no fault of the request.
 */
export function excuseLaggingNode(reply: ErrorReply, routing: RequestRouting | null): ErrorReply {
  const isLagging = routing?.behind !== undefined && reply.requiresVersion === FEATURES.keyOrder;
  return isLagging ? { ...reply, code: 'NOT_READY' } : reply;
}
