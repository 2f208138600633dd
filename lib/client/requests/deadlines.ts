/** Keeps the wait of a request within its deadline, and decides whether it gets more time after that. */
import type { Takeover } from '../connections/takeover.ts';
import { TRANSFER_MS_MAX } from '../time/clock.ts';
import { rewriteFrame } from './frames.ts';
import { type ClientRequest, findLoggedRead } from './pending-request.ts';

/** Extra time after the deadline for the node's own timeout reply, which may give a definite outcome. */
const GRACE_MS = 250;
/** The grace period covers a wait that ends this much too late, so a prompt attempt is not encoded again. */
const WAIT_SLACK_MS = 100;

export type Extension = {
  /**
   * - `progress`: earlier requests, a transfer or a takeover are still moving, so this one is only slow.
   * - `outcome`: the caller must learn the outcome, so the write is resent.
   * - `grace`: the last extension, for the reply to the attempt in flight.
   */
  readonly reason: 'progress' | 'outcome' | 'grace';
  readonly ms: number;
};

/**
 * Makes the next attempt of a parked request wait only for the rest of its time. A node starts each
 * wait from zero, so after a failover its reply would otherwise come after the deadline.
 */
export function shortenWait(pending: ClientRequest, nowMs: number): void {
  const { waitMs, timeoutMs } = pending.spec;
  const leftMs = pending.deadlineMs - timeoutMs - pending.callClock.read(nowMs);
  if (leftMs > waitMs - WAIT_SLACK_MS) return;
  // A take that does not wait at all costs a log entry.
  const wait = Math.max(1, Math.floor(leftMs));
  pending.frame = rewriteFrame(pending.frame, (fields) => ({ ...fields, wait }));
}

/** Returns null if the request has timed out. */
export function findExtension(
  pending: ClientRequest,
  nowMs: number,
  silenceMs: number,
  takeover: Takeover | null = null,
): Extension | null {
  const { spec, isOverdue } = pending;
  // A get that was sent keeps its grace period when a logged read replaces its attempt.
  const { state } = (pending.attempts > 0 && findLoggedRead(pending)) || pending;
  const takeoverAtMs = spec.hasExplicitTimeout ? undefined : takeover?.progressAt(nowMs);
  const repliedAtMs = Math.max(findProgress(pending) ?? -Infinity, takeoverAtMs ?? -Infinity);
  const leftMs = repliedAtMs + spec.timeoutMs - nowMs;
  if (leftMs > 0) return { reason: 'progress', ms: leftMs };
  if (outlastsDeadline(pending)) return { reason: 'outcome', ms: spec.timeoutMs };
  if (state.name !== 'sent') return null;
  const isPatient = spec.options.isPatient === true && nowMs - state.sentAtMs < TRANSFER_MS_MAX;
  if (isPatient && state.connection.detector.isCongested)
    return { reason: 'progress', ms: silenceMs };
  return isOverdue ? null : { reason: 'grace', ms: GRACE_MS };
}

/** Returns the time of the last reply to a request for which this one has had to wait. */
function findProgress({ spec, state, position }: ClientRequest): number | undefined {
  const { chain } = spec.options;
  if (position === null || spec.hasExplicitTimeout) return chain?.repliedAtMs;
  if (chain)
    return Math.max(chain.repliedAtMs ?? -Infinity, position.line?.repliedAtMs ?? -Infinity);
  return state.name === 'held' ? position.line?.repliedAtMs : position.releasedAfterMs;
}

/** Whether a write keeps its sequence number past its deadline, in order to learn its outcome. */
function outlastsDeadline(pending: ClientRequest): boolean {
  const { spec, sessionFields, sentOn, mayHaveExecuted } = pending;
  const isUnresolved = sentOn !== null || mayHaveExecuted;
  const needsOutcome =
    spec.options.onOverdue !== undefined || spec.options.resendUntil?.aborted === false;
  return needsOutcome && sessionFields !== null && isUnresolved;
}
