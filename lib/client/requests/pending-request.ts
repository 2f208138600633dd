import {
  isIdempotentOperation,
  isReadOnly,
  takesSessionSeq,
} from '../../protocol/client/operations.ts';
import type { RequestRouting } from '../../protocol/client/request.ts';
import type { ClientErrorReply } from '../common/error.ts';
import type { Result } from '../common/request.ts';
import type { Connection } from '../connections/connection.ts';
import type { CallClock } from '../time/blocked-time.ts';
import type { OrderPosition } from './order/position.ts';
import type { QuorumCheck } from './quorum-read.ts';
import type { ClientRequestSpec } from './request-spec.ts';

/** What a request waits for. lifecycle.ts describes the states, and makes all transitions. */
export type RequestState =
  | { readonly name: 'held' }
  | { readonly name: 'awaitingSession' }
  | {
      readonly name: 'queued';
      /** An attempt on a node that has fallen silent, which counts again if that node recovers first. */
      readonly withdrawn: Attempt | null;
    }
  | Attempt
  | { readonly name: 'backoff'; readonly cancelTimer: () => void }
  | { readonly name: 'settled' };

/** The state of the requests of one message. */
export type Attempt = {
  readonly name: 'sent';
  readonly connection: Connection;
  /** The epoch of the connection. No reply arrives in a later one. */
  readonly epoch: number;
  readonly sentAtMs: number;
};

export type CallPosition = OrderPosition<ClientRequest>;

/** The end of a request. */
export type RequestSettlement = { readonly result: Result } | { readonly error: ClientErrorReply };

export const HELD: RequestState = { name: 'held' };

/** A request that has been submitted, with what it keeps through all of its states. */
export class ClientRequest {
  id: number;
  readonly spec: ClientRequestSpec;
  state: RequestState = HELD;

  frame: Uint8Array;
  /** The size of the frame as first encoded. It counts toward `pendingBytesMax`. */
  readonly bytes: number;
  /** The session ID and sequence number of a write, or null if it has none. */
  sessionFields: RequestRouting | null;
  /** Whether it is a write that has yet to get them. */
  needsSeq = false;
  /** Whether it has been sent with its current sequence number. */
  isNumberUsed = false;
  /** Whether it follows another batch of its publisher, which then keeps its order and sends it again. */
  isChained = false;

  attempts = 0;
  lastAttempt: Attempt | null = null;
  lastError: ClientErrorReply | null = null;
  /** Whether an earlier attempt may have been executed, or may still be. */
  mayHaveExecuted = false;
  /** The check that accompanied the first attempt of a quorum read, whose reply may arrive in any state. */
  quorum: QuorumCheck | null = null;

  readonly callClock: CallClock;
  /** The deadline on `callClock`. */
  deadlineMs = 0;
  /** Whether the deadline has passed and only the grace period remains. */
  isOverdue = false;

  /** Null if the request names no key or queue, or if the library has made it for a lock, a lease or a job. */
  position: CallPosition | null = null;
  /** Removes the abort listener when the request settles. */
  cleanup: (() => void) | null = null;

  constructor(
    id: number,
    spec: ClientRequestSpec,
    frame: Uint8Array,
    sessionFields: RequestRouting | null,
    callClock: CallClock,
  ) {
    this.id = id;
    this.spec = spec;
    this.bytes = frame.length;
    this.frame = frame;
    this.sessionFields = sessionFields;
    this.callClock = callClock;
  }

  get isSettled(): boolean {
    return this.state.name === 'settled';
  }

  /** The connection that carries the current attempt, or null if no attempt is in flight. */
  get sentOn(): Connection | null {
    return this.state.name === 'sent' ? this.state.connection : null;
  }

  get sentAtMs(): number {
    return this.lastAttempt?.sentAtMs ?? 0;
  }
}

/** Returns the logged read for which a get is being held, or null. */
export function findLoggedRead(pending: ClientRequest): ClientRequest | null {
  const { state, position } = pending;
  return state.name === 'held' && position?.gets?.has(pending) ? position.write : null;
}

/** Whether the request can be resent even though an earlier attempt may have been executed. */
export function isSafeToResend({ spec, sessionFields }: ClientRequest): boolean {
  const { op, isBuiltIn, isRepeatable, customWrites, target } = spec;
  const isIdempotent =
    isRepeatable ||
    sessionFields !== null ||
    (isIdempotentOperation(op, isBuiltIn) && !customWrites.has(op));
  return isIdempotent && target === null;
}

/** Whether the request is a write that an earlier attempt may have applied. */
export function isInDoubt({ spec, mayHaveExecuted }: ClientRequest): boolean {
  return (
    mayHaveExecuted && (!isReadOnly(spec.op, spec.isBuiltIn) || spec.customWrites.has(spec.op))
  );
}

/** Whether the request is a write or a linearizable read. */
export function needsLeader({ spec, sessionFields }: ClientRequest): boolean {
  return (
    sessionFields !== null || spec.isLinearizableRead || takesSessionSeq(spec.op, spec.isBuiltIn)
  );
}
