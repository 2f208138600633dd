import { RaftmqError } from './error.ts';

type Code = RaftmqError['code'];

/**
 * What the client does about an error code. Every rule that covers several codes is a flag here. Other
 * files name a code only to handle the one event that it reports, such as a lease that has expired.
 */
export type ErrorPolicy = {
  /**
   * Whether the error can pass.
   *
   * - `transient`: an outage, a failover or an overload causes it, so everything that waits retries.
   * - `possible`: it lasts until something changes, such as a full disk. Workers, watches and
   *   registrations keep trying, because they have no caller. Locks and elections fail.
   * - `fatal`: repeating the same request cannot help.
   */
  readonly recovery: 'transient' | 'possible' | 'fatal';
  /** The request is sent again within its timeout, if that is safe. Another node may serve it. */
  readonly isResent?: true;
  /** The node cannot serve requests at present, so the client prefers others for a while. */
  readonly avoidsNode?: true;
  /** A new leader is probably about to be elected. */
  readonly expectsElection?: true;
  /** The nodes that the client polls for their status afterwards. */
  readonly polls?: 'node' | 'all';
  /** For a transfer, the target cannot lead or another transfer is running, so it is not resent. */
  readonly endsTransfer?: true;
  /** The error is the result of applying a write, so a session repeats it for every attempt. */
  readonly isResult?: true;
  /** One job can cause it for a whole batch, which is then split to find that job. */
  readonly splitsBatch?: true;
  /** A batch that was sent behind another may succeed alone, so its jobs are sent again. */
  readonly breaksChain?: true;
  /** There is no room, so a job that is no smaller would fail too. */
  readonly isFull?: true;
  /** The cluster could not serve the request, so the calls that waited behind it fail too. */
  readonly isOutage?: true;
  /** No later renewal can succeed, so the lease is given up. */
  readonly endsLease?: true;
  /** Another member that leaves at the same time causes it, so a node that leaves tries again. */
  readonly delaysLeave?: true;
};

type Flag = Exclude<keyof ErrorPolicy, 'recovery' | 'polls'>;

const RESENT = { recovery: 'transient', isResent: true } as const;
const UNAVAILABLE = { ...RESENT, avoidsNode: true, polls: 'all' } as const;
const NO_ROOM = { recovery: 'possible', splitsBatch: true, isFull: true } as const;

const ERROR_POLICIES: Readonly<Record<Code, ErrorPolicy>> = {
  NOT_LEADER: { ...UNAVAILABLE, expectsElection: true },
  NO_LEADER: { ...UNAVAILABLE, expectsElection: true, isOutage: true },
  SHUTTING_DOWN: { ...UNAVAILABLE, expectsElection: true },
  NOT_READY: { ...UNAVAILABLE, endsTransfer: true },
  LEADERSHIP_LOST: { ...RESENT, expectsElection: true, polls: 'all', delaysLeave: true },
  TRANSFERRING: { ...RESENT, expectsElection: true, endsTransfer: true },
  TIMEOUT: { ...RESENT, polls: 'all', isOutage: true },
  BUSY: RESENT,
  UNREACHABLE: { recovery: 'transient', isOutage: true },
  CONNECTION_LOST: { recovery: 'transient' },
  TOO_MANY_PENDING: { recovery: 'transient', breaksChain: true },
  SESSION_EXPIRED: { recovery: 'transient', breaksChain: true },
  COMPACTED: { recovery: 'transient' },

  NO_SPACE: NO_ROOM,
  QUEUE_FULL: { ...NO_ROOM, isResult: true },
  LEASE_EXPIRED: { recovery: 'possible', isResult: true, endsLease: true },
  JOB_LOST: { recovery: 'possible', isResult: true },
  JOB_FAILED: { recovery: 'possible' },
  NO_RESULT: { recovery: 'possible' },
  CONFIG_IN_PROGRESS: { recovery: 'possible', delaysLeave: true },
  NOT_A_MEMBER: { recovery: 'possible' },
  INTERNAL_ERROR: { recovery: 'possible' },
  FAILED: { recovery: 'possible' },
  ABORTED: { recovery: 'possible' },

  // One node of another cluster is avoided. The error reaches the caller if there is no other.
  OTHER_HISTORY: { recovery: 'fatal', isResent: true, avoidsNode: true, polls: 'node' },
  // The status shows whether the node rejects the whole connection.
  UNAUTHORIZED: { recovery: 'fatal', polls: 'node' },
  BAD_REQUEST: { recovery: 'fatal', splitsBatch: true },
  TOO_LARGE: { recovery: 'fatal', splitsBatch: true },
  UNKNOWN_OP: { recovery: 'fatal' },
  CLOSED: { recovery: 'fatal', endsLease: true },
};

/** A newer node may send a code that this client does not know. */
const UNKNOWN_CODE: ErrorPolicy = { recovery: 'possible' };

export function policyOf(code: Code): ErrorPolicy {
  return Object.hasOwn(ERROR_POLICIES, code) ? ERROR_POLICIES[code] : UNKNOWN_CODE;
}

/** A reply with `limit` names a setting that was reached, so backing off is unlikely to help. */
export function isTransient(reason: unknown): boolean {
  if (!(reason instanceof RaftmqError) || reason.reply.limit !== undefined) return false;
  return policyOf(reason.code).recovery === 'transient';
}

/** An error of another class is a bug, which a retry would repeat. */
export function isFatal(reason: unknown): boolean {
  return !(reason instanceof RaftmqError) || policyOf(reason.code).recovery === 'fatal';
}

export function hasCode(reason: unknown, code: Code): boolean {
  return reason instanceof RaftmqError && reason.code === code;
}

export function hasPolicy(reason: unknown, flag: Flag): boolean {
  return reason instanceof RaftmqError && policyOf(reason.code)[flag] === true;
}
