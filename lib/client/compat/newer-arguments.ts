import { findOperation } from '../../protocol/client/operations.ts';
import type { ErrorReply, RequestRouting } from '../../protocol/client/request.ts';
import { LOGGED_GET } from '../../protocol/client/sessions.ts';
import { FEATURES, hasFeature } from '../../raft/membership/cluster-version.ts';
import type { ClientErrorReply } from '../common/error.ts';

const UNKNOWN_ARGUMENT = /unknown argument "(\w+)"/;

const LABEL_LIST = /argument (?:keys|groups) requires/;
/** The errors of releases up to 0.7.0 for the values that the library now accepts. */
const NEWER_VALUES =
  /state must be one of ready, delayed, running, dead$|reverse applies only to the state dead/;

/** An older node takes a name of a later release for a misspelling. This adds the real cause. */
export function explainNewerArgument(op: string, reply: ClientErrorReply): ClientErrorReply {
  const [name, since] = findNewerName(op, reply);
  if (!since) return reply;
  const cause = `The node runs an older release, and ${name} needs cluster version ${since}; upgrade every node before you use it`;
  return { ...reply, message: `${reply.message}. ${cause}` };
}

function findNewerName(
  op: string,
  { code, message }: ClientErrorReply,
): readonly [name?: string, since?: number | undefined] {
  if (code === 'UNKNOWN_OP') {
    // A custom state machine lacks all queues, but its callers fail before they have a job to name.
    const { touches, since = 0 } = findOperation(op, true) ?? {};
    return touches === 'queues' && since >= FEATURES.jobHistory ? [op, since] : [];
  }
  if (code !== 'BAD_REQUEST') return [];
  if (NEWER_VALUES.test(message)) return ['this selection of jobs', FEATURES.jobHistory];
  const name = UNKNOWN_ARGUMENT.exec(message)?.[1];
  // The library sends the publishes that have keys as steps of a transaction.
  const isPublishStep = op === 'txn' && message.includes('arguments are queue, values');
  return name
    ? [name, findOperation(isPublishStep ? 'queue.publish' : op, true)?.args[name]?.since]
    : [];
}

/**
 * The client uses `behind`, `get.logged` and the lists of a publish only once the cluster has enabled them. A node that rejects one
 * has yet to receive that upgrade, which is no fault of the request. A caller of `request` can send the lists earlier.
 */
export function excuseLaggingNode(
  reply: ErrorReply,
  { spec, sessionFields }: { spec: { op: string }; sessionFields: RequestRouting | null },
  clusterVersion: number,
): ErrorReply {
  const { requiresVersion } = reply;
  const behind = sessionFields?.behind;
  const isBitmap = Array.isArray(behind) && behind[1] instanceof Uint8Array;
  const isLabelList = hasFeature(clusterVersion, 'jobLabels') && LABEL_LIST.test(reply.message);
  const isLagging =
    ((spec.op === LOGGED_GET || isBitmap || isLabelList) && requiresVersion !== undefined) ||
    (behind !== undefined && requiresVersion === FEATURES.keyOrder);
  return isLagging ? { ...reply, code: 'NOT_READY' } : reply;
}
