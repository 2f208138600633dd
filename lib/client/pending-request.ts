import { isIdempotentOperation, isReadOnly } from '../protocol/client/operations.ts';
import type { RequestRouting } from '../protocol/client/request.ts';
import type { Connection } from './connection.ts';
import { type ClientErrorReply, clientErrorReply } from './error.ts';
import type { QuorumCheck } from './quorum-read.ts';
import type { Result } from './request.ts';

export type RequestSpec = {
  readonly op: string;
  /** The client asks it on its own account, of one node or for its session: limits are for callers. */
  readonly isInternal: boolean;
  /** Asked of this node only, and once; it goes before all that waits there. */
  readonly target: Connection | null;
  readonly timeoutMs: number;
  /** Somebody has said how long: it is waited for that long, whatever is known of the cluster. */
  readonly hasExplicitTimeout: boolean;
  /** It reads what is so now, and not changes: by itself that takes one trip (quorum.ts). */
  readonly isLinearizableRead: boolean;
  readonly resolve: (result: Result | Promise<never>) => void;
};

export class PendingRequest {
  readonly id: number;
  readonly spec: RequestSpec;
  readonly bytes: number;
  frame: Uint8Array;
  /** Where a write stands in the session of the client, if it does. */
  sessionFields: RequestRouting | null;
  isSettled = false;
  /** Where it was handed to the network; null while that is certain not to have happened. */
  sentOn: Connection | null = null;
  sentInEpoch = 0;
  attempts = 0;
  /** An earlier attempt may have had its effect, or may yet. */
  mayHaveExecuted = false;
  deadlineMs = 0;
  /** It is up, and only the grace for a reply that is on its way is left. */
  isOverdue = false;
  lastError: ClientErrorReply | null = null;
  /** Whom the client asked besides, the first time. */
  quorum: QuorumCheck | null = null;
  cleanup: (() => void) | null = null;

  constructor(
    id: number,
    spec: RequestSpec,
    frame: Uint8Array,
    sessionFields: RequestRouting | null,
  ) {
    this.id = id;
    this.spec = spec;
    this.bytes = frame.length;
    this.frame = frame;
    this.sessionFields = sessionFields;
  }
}

/** Whether it may be sent again although an attempt may have had its effect. */
export function isSafeToResend({
  spec: { op, isInternal, target },
  sessionFields,
}: PendingRequest): boolean {
  return (isIdempotentOperation(op) || sessionFields !== null || isInternal) && target === null;
}

/** Whether it may have had an effect, as far as earlier attempts go. */
export function isInDoubt({ spec, mayHaveExecuted }: PendingRequest): boolean {
  return mayHaveExecuted && !isReadOnly(spec.op);
}

/** As the caller is told: a refusal speaks of the last copy only, or answers the write itself. */
export function withFinalOutcome(
  pending: PendingRequest,
  errorReply: ClientErrorReply,
): ClientErrorReply {
  const isCertain = !isInDoubt(pending) || errorReply.code === 'LEASE_EXPIRED';
  return isCertain ? errorReply : { ...errorReply, outcome: 'unknown' };
}

/** Why a request fails of which no copy is under way in the end. `nobody` is for one never sent. */
export function createDeadlineError(
  pending: PendingRequest,
  unreachableMessage: string,
  outage: ClientErrorReply | null,
  hint: string,
): ClientErrorReply {
  const { attempts, spec } = pending;
  const { timeoutMs } = spec;
  // a node that has another reason has been there
  const isOutageLikely = pending.lastError === null || pending.lastError.code === 'NO_LEADER';
  const lastError = (isOutageLikely ? outage : null) ?? pending.lastError;
  if (isInDoubt(pending)) {
    const detail = lastError === null ? hint : `; at last: ${lastError.message}`;
    const message = `not known within ${timeoutMs} ms (asked ${attempts} times)${detail}`;
    return clientErrorReply('TIMEOUT', message, 'unknown');
  }
  if (lastError === null)
    return clientErrorReply('UNREACHABLE', `${unreachableMessage}; is the cluster running?`);
  if (lastError === outage) return outage;
  if (attempts > 0) {
    const message = `${lastError.message} (asked ${attempts} times in ${timeoutMs} ms)`;
    return { ...lastError, message };
  }
  const code = lastError.outcome === 'rejected' ? lastError.code : 'UNREACHABLE';
  return clientErrorReply(code, `no session could be opened for it: ${lastError.message}`);
}
