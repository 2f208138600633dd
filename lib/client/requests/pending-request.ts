import { isIdempotentOperation, isReadOnly } from '../../protocol/client/operations.ts';
import type { RequestRouting } from '../../protocol/client/request.ts';
import type { ClientErrorReply } from '../common/error.ts';
import type { Result, SubmitOptions, WriteChain } from '../common/request.ts';
import type { Connection } from '../connections/connection.ts';
import { TRANSFER_MS_MAX } from '../time/clock.ts';
import type { WriteGroup } from './own-writes.ts';
import type { QuorumCheck } from './quorum-read.ts';

export type RequestSpec = {
  readonly op: string;
  /** Whether `op` is known to be an operation of the key-value database (see `findOperation`). */
  readonly isBuiltIn: boolean;
  /**
   * The part of the client that made the request. An `internal` request polls a node or manages the
   * session. Only `application` requests are limited, and the others overtake those that wait.
   */
  readonly origin: 'application' | 'upkeep' | 'internal';
  /** Whether the request counts against `pendingMax` and `pendingBytesMax`. */
  readonly isLimited: boolean;
  /** Whether the gateway has made the request for one of its callers. */
  readonly isRelayed: boolean;
  /** Whether it does no harm if the request is executed twice. */
  readonly isRepeatable: boolean;
  /** The cluster's `customWrites`, which may become known only after the request was sent. */
  readonly customWrites: ReadonlySet<string>;
  /** If set, the request is sent once, to this node only, and bypasses the queue. */
  readonly target: Connection | null;
  readonly timeoutMs: number;
  readonly chain?: WriteChain | undefined;
  /**
   * The time for which a node may park the request, in addition to its timeout. Such a request is
   * neither a backlog nor a sign of a stall.
   */
  readonly waitMs: number;
  /**
   * Whether the caller chose the timeout. If so, the request does not fail early during an outage.
   */
  readonly hasExplicitTimeout: boolean;
  /**
   * Whether this is a linearizable `get` or `range`, which can be a quorum read (quorum-read.ts).
   */
  readonly isLinearizableRead: boolean;
  readonly resendUntil?: AbortSignal | undefined;
  readonly onOverdue?: SubmitOptions['onOverdue'];
  readonly isPatient?: boolean | undefined;
  readonly resolve: (result: Result | Promise<never>) => void;
};

export class ClientRequest {
  readonly id: number;
  readonly spec: RequestSpec;
  /** The size of the frame as first encoded. It counts toward `pendingBytesMax`. */
  readonly bytes: number;
  frame: Uint8Array;
  /** The session ID and sequence number of a write, or null if it has none. */
  sessionFields: RequestRouting | null;
  isSettled = false;
  /** The connection that carries the current attempt, or null if no attempt is in flight. */
  sentOn: Connection | null = null;
  lastSentOn: Connection | null = null;
  /** Whether the request is queued again only because its node fell silent. */
  isWithdrawn = false;
  /** The readings of `BlockedTime` when the deadline was set, and at the first attempt. */
  blockedMsAtStart = 0;
  blockedMsAtSend = 0;
  sentInEpoch = 0;
  sentAtMs = 0;
  attempts = 0;
  /** Whether an earlier attempt may have been executed, or may still be. */
  mayHaveExecuted = false;
  /** The deadline on the client's monotonic clock. */
  deadlineMs = 0;
  /** Whether the deadline has passed and only the grace period remains. */
  isOverdue = false;
  lastError: ClientErrorReply | null = null;
  /** The quorum check that accompanied the first attempt of a quorum read. */
  quorum: QuorumCheck | null = null;
  /** What this write has recorded in `OwnWrites`, and whether this read waits there. */
  writes: readonly WriteGroup[] | null = null;
  isBehindWrite = false;
  /** Removes the abort listener when the request settles. */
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

/** Whether a write keeps its sequence number past its deadline, in order to learn its outcome. */
export function outlastsDeadline(pending: ClientRequest): boolean {
  const { spec, sessionFields, sentOn, mayHaveExecuted } = pending;
  const isUnresolved = sentOn !== null || mayHaveExecuted;
  const needsOutcome = spec.onOverdue !== undefined || spec.resendUntil?.aborted === false;
  return needsOutcome && sessionFields !== null && isUnresolved;
}

/** Whether a request stays pending past its deadline, because its reply is probably on a slow link. */
export function awaitsTransfer({ spec, sentOn, sentAtMs }: ClientRequest, nowMs: number): boolean {
  const mayWait = spec.isPatient === true && nowMs - sentAtMs < TRANSFER_MS_MAX;
  return mayWait && sentOn?.detector.isCongested === true;
}
