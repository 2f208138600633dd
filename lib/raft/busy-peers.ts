import { isQuorum } from './membership/quorum.ts';
import type { InputHandler } from './output.ts';
import { leaderOf, type RaftState } from './state/state.ts';
import type { Millis, NodeId } from './types.ts';

/**
 * Distinguishes busy from dead nodes. A node sends nothing while its event loop is blocked, as by a large
 * write, a garbage collection or the compiler. But ZeroMQ's I/O thread still answers pings, which a
 * process that is dead, frozen or cut off does not (see `Network.pings`).
 *
 * A follower therefore waits longer for a leader that answers pings, and a leader for such a quorum.
 * The grace period is limited, so a node that is stuck in a loop is still replaced. It only postpones
 * campaigns and step-downs: leases and the rules for voting do not depend on it.
 *
 * Pings also time out in the queue of a full link. But messages then keep arriving, which those of a
 * dead node do not, so a congested link gets the same grace period.
 */

/** The grace period, in maximum election timeouts. It ends together with that of link-check.ts. */
const GRACE_TIMEOUTS = 2;
/** A link counts as congested for this many maximum election timeouts after the last sign of it. */
const CONGESTION_TIMEOUTS = 10;

export const onPingChanged: InputHandler<'PingChanged'> = (state, { peer, up }) => {
  const others = state.runningPeers.filter((id) => id !== peer);
  state.runningPeers = up ? [...others, peer] : others;
  // The process that answers the next ping may have restarted.
  if (!up && peer === leaderOf(state)) state.mayLeaderBeBusy = false;
  const isLeaderLink = state.role.name === 'leader' || peer === leaderOf(state);
  if (!up && isLeaderLink) state.missedPing = { peer, at: state.now, congestedAt: null };
  if (!up || state.missedPing?.peer !== peer) return;
  const { congestedAt } = state.missedPing;
  state.missedPing = null;
  // If pings resume right after the messages did, the link was interrupted and not full.
  const wasOutage = congestedAt !== null && state.now - congestedAt < state.settings.electionMsMin;
  if (wasOutage) forgetCongestion(state);
};

/** Takes a message from a peer whose pings have begun to time out as a sign of congestion. */
export function detectCongestion(state: RaftState, from: NodeId): void {
  const { missedPing, failover, now, settings } = state;
  if (missedPing?.peer !== from || !failover.connected.includes(from)) return;
  // An earlier message may be the last one of a dead peer, and a later one follows an outage.
  const elapsedMs = now - missedPing.at;
  if (elapsedMs < settings.heartbeatMs || elapsedMs > GRACE_TIMEOUTS * settings.electionMsMax)
    return;
  if (!isCongested(state)) state.missedPing = { ...missedPing, congestedAt: now };
  state.congestedUntil = now + CONGESTION_TIMEOUTS * settings.electionMsMax;
}

/** Discards the signs of congestion, which concern the links of one leader. */
export function forgetCongestion(state: RaftState): void {
  state.missedPing = null;
  state.congestedUntil = Number.NEGATIVE_INFINITY;
}

export function isCongested({ now, congestedUntil }: RaftState): boolean {
  return now < congestedUntil;
}

/** A leader that has stepped down is silent and answers pings too, but there is nothing to wait for. */
export const onPeerSteppedDown: InputHandler<'PeerSteppedDown'> = (state, { peer, term }) => {
  if (peer !== leaderOf(state) || term < state.hard.term) return;
  state.mayLeaderBeBusy = false;
  forgetCongestion(state);
};

/** Returns how long this node waits for its leader beyond the election timeout. */
export function leaderGraceMs(state: RaftState): Millis {
  const { role, mayLeaderBeBusy, runningPeers, settings } = state;
  if (role.name !== 'follower' || role.leader === null) return 0;
  const isBusy = mayLeaderBeBusy && runningPeers.includes(role.leader);
  return isBusy || isCongested(state) ? GRACE_TIMEOUTS * settings.electionMsMax : 0;
}

/** Returns how long a leader waits for the replies of a quorum beyond the election timeout. */
export function quorumGraceMs(state: RaftState): Millis {
  const { configuration, id, runningPeers, settings } = state;
  if (isCongested(state)) return GRACE_TIMEOUTS * settings.electionMsMax;
  if (runningPeers.length === 0) return 0;
  const isRunning = isQuorum(
    configuration,
    (voter) => voter === id || runningPeers.includes(voter),
  );
  return isRunning ? GRACE_TIMEOUTS * settings.electionMsMax : 0;
}
