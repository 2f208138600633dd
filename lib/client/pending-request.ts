import { isIdempotentOperation, isReadOnly } from '../protocol/client/operations.ts';
import type { RequestRouting } from '../protocol/client/request.ts';
import type { Connection } from './connection.ts';
import { type Failure, failure } from './error.ts';
import type { Others } from './quorum-read.ts';
import type { Result } from './request.ts';

export type Asked = {
  readonly op: string;
  /** The client asks it on its own account, of one node or for its session: limits are for callers. */
  readonly isOwn: boolean;
  /** Asked of this node only, and once; it goes before all that waits there. */
  readonly only: Connection | null;
  readonly timeoutMs: number;
  /** Somebody has said how long: it is waited for that long, whatever is known of the cluster. */
  readonly isPatient: boolean;
  /** It reads what is so now, and not changes: by itself that takes one trip (quorum.ts). */
  readonly isFresh: boolean;
  readonly resolve: (result: Result | Promise<never>) => void;
};

export class Pending {
  readonly id: number;
  readonly asked: Asked;
  readonly bytes: number;
  frame: Uint8Array;
  /** Where a write stands in the session of the client, if it does. */
  place: RequestRouting | null;
  isSettled = false;
  /** Where it was handed to the network; null while that is certain not to have happened. */
  sentOn: Connection | null = null;
  sentInLife = 0;
  attempts = 0;
  /** An earlier attempt may have had its effect, or may yet. */
  isUncertain = false;
  endsAtMs = 0;
  /** It is up, and only the grace for a reply that is on its way is left. */
  isOverdue = false;
  refusal: Failure | null = null;
  /** Whom the client asked besides, the first time. */
  others: Others | null = null;
  forgotten: (() => void) | null = null;

  constructor(id: number, asked: Asked, frame: Uint8Array, place: RequestRouting | null) {
    this.id = id;
    this.asked = asked;
    this.bytes = frame.length;
    this.frame = frame;
    this.place = place;
  }
}

/** Whether it may be sent again although an attempt may have had its effect. */
export function isRepeatable({ asked: { op, isOwn, only }, place }: Pending): boolean {
  return (isIdempotentOperation(op) || place !== null || isOwn) && only === null;
}

/** Whether it may have had an effect, as far as earlier attempts go. */
export function isInDoubt({ asked, isUncertain }: Pending): boolean {
  return isUncertain && !isReadOnly(asked.op);
}

/** As the caller is told: a refusal speaks of the last copy only, or answers the write itself. */
export function failureOf(pending: Pending, failure: Failure): Failure {
  const isCertain = !isInDoubt(pending) || failure.code === 'LEASE_EXPIRED';
  return isCertain ? failure : { ...failure, outcome: 'unknown' };
}

/** Why a request fails of which no copy is under way in the end. `nobody` is for one never sent. */
export function neverAnswered(
  pending: Pending,
  nobody: string,
  outage: Failure | null,
  suspicion: string,
): Failure {
  const { attempts, asked } = pending;
  const { timeoutMs } = asked;
  // a node that has another reason has been there
  const isOut = pending.refusal === null || pending.refusal.code === 'NO_LEADER';
  const refusal = (isOut ? outage : null) ?? pending.refusal;
  if (isInDoubt(pending)) {
    const last = refusal === null ? suspicion : `; at last: ${refusal.message}`;
    const message = `not known within ${timeoutMs} ms (asked ${attempts} times)${last}`;
    return failure('TIMEOUT', message, 'unknown');
  }
  if (refusal === null) return failure('UNREACHABLE', `${nobody}; is the cluster running?`);
  if (refusal === outage) return outage;
  if (attempts > 0) {
    const message = `${refusal.message} (asked ${attempts} times in ${timeoutMs} ms)`;
    return { ...refusal, message };
  }
  const code = refusal.outcome === 'rejected' ? refusal.code : 'UNREACHABLE';
  return failure(code, `no session could be opened for it: ${refusal.message}`);
}
