import type { Proposal } from './input.ts';
import type { Entry } from './log/entry.ts';
import type { Leader, RaftState } from './state/state.ts';
import type { Millis } from './types.ts';

/**
 * Log time: what the clock entries of a log add up to. It is a function of the log, so every server
 * has the same when it has applied the same, and no server needs a clock that agrees with another's.
 *
 * A clock entry says how many whole ms have passed, by its leader's monotonic clock, since the last
 * entry that marks a moment: the clock entry before it, or the one that opened a term. The leader
 * has written that itself, or has received it later than it was written:
 *
 *     leader A    clock ·········· dies
 *                   └► received
 *     leader B           │◄─── these ms are in its first clock entry ───►│
 *
 * So no moment counts twice, and log time is never faster than real time (as servers measure it). It
 * is slower only by how long a mark was on its way, and by what passed after the newest one before
 * the process began that leads next. Leaders of older programs count from when they took office.
 *
 * The log time of an entry is behind by less than CLOCK_STEP_MS if its proposal was `timed`.
 */
export const CLOCK_STEP_MS: Millis = 100;

const PAYLOAD_BYTES = 6;

/** The payload of a clock entry: u48 ms, little-endian. */
export function encodeClock(ms: number): Uint8Array {
  const payload = Buffer.alloc(PAYLOAD_BYTES);
  payload.writeUIntLE(ms, 0, PAYLOAD_BYTES);
  return payload;
}

/** How many ms a clock entry adds; 0 if the payload is none. */
export function decodeClock(payload: Uint8Array): number {
  if (payload.length !== PAYLOAD_BYTES) return 0;
  const { buffer, byteOffset } = payload;
  return Buffer.from(buffer, byteOffset, PAYLOAD_BYTES).readUIntLE(0, PAYLOAD_BYTES);
}

/** Brings log time up to date in front of proposals that need it. */
export function appendClockBeforeProposals(
  state: RaftState,
  leader: Leader,
  proposals: readonly Proposal[],
): void {
  if (state.now - state.clockAt < CLOCK_STEP_MS) return;
  if (proposals.some(({ timed }) => timed === true)) appendClock(state, leader);
}

/**
 * By the shell's reckoning something ends about now: the log is told how late it is. Not once another
 * server was told to stand, which could not win without that entry: if nothing comes of it, the log is
 * told then (transfer.ts).
 */
export function onExpiryDue(state: RaftState): void {
  if (state.role.name === 'leader' && !state.transfer?.sentTimeoutNow)
    appendClock(state, state.role);
}

/**
 * The leader is about to hand over: whoever leads next may be of an older program, or have begun only
 * now. Where this leadership has written no time nothing ends, and none is needed.
 */
export function appendClockBeforeTransfer(state: RaftState, leader: Leader): void {
  if (state.clockAt > leader.lease.electedAt) appendClock(state, leader);
}

/** A follower holds the last `count` of these entries from now on: they were written before. */
export function trackLeaderClock(state: RaftState, entries: readonly Entry[], count: number): void {
  for (let i = entries.length - count; i < entries.length; i += 1) {
    const { kind } = entries[i] as Entry;
    if (kind === 'command' || kind === 'config') continue;
    state.clockAt = state.now;
    return;
  }
}

/** Less than a ms is left for the next one, so that nothing is lost by rounding. */
function appendClock(state: RaftState, leader: Leader): void {
  const ms = Math.floor(state.now - state.clockAt);
  state.clockAt += ms;
  const payload = encodeClock(ms);
  leader.uncommittedBytes += state.log.append(state.hard.term, 'clock', [{ payload }]);
}
