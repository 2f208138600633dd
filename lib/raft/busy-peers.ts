import { isQuorum } from './membership/quorum.ts';
import type { InputHandler } from './output.ts';
import { leaderOf, type RaftState } from './state/state.ts';
import type { Millis } from './types.ts';

/**
 * Tells a busy node from a dead one. A node sends nothing while its event loop is blocked, as by a large
 * write, a garbage collection or the compiler. But ZeroMQ's I/O thread still answers pings, which a
 * process that is dead, frozen or cut off does not (see `Network.pings`).
 *
 * A follower therefore waits longer for a leader that answers pings, and a leader for such a quorum.
 * The grace period is limited, so a node that is stuck in a loop is still replaced. It only postpones
 * campaigns and step-downs: leases and the rules for voting do not depend on it.
 */

/** The grace period, in maximum election timeouts. It ends together with that of link-check.ts. */
const GRACE_TIMEOUTS = 2;

export const onPingChanged: InputHandler<'PingChanged'> = (state, { peer, up }) => {
  const others = state.runningPeers.filter((id) => id !== peer);
  state.runningPeers = up ? [...others, peer] : others;
  // The process that answers the next ping may have restarted.
  if (!up && peer === leaderOf(state)) state.mayLeaderBeBusy = false;
};

/** A leader that has stepped down is silent and answers pings too, but there is nothing to wait for. */
export const onPeerSteppedDown: InputHandler<'PeerSteppedDown'> = (state, { peer, term }) => {
  if (peer === leaderOf(state) && term >= state.hard.term) state.mayLeaderBeBusy = false;
};

/** Returns how long this node waits for its leader beyond the election timeout. */
export function leaderGraceMs({
  role,
  mayLeaderBeBusy,
  runningPeers,
  settings,
}: RaftState): Millis {
  if (role.name !== 'follower' || role.leader === null || !mayLeaderBeBusy) return 0;
  return runningPeers.includes(role.leader) ? GRACE_TIMEOUTS * settings.electionMsMax : 0;
}

/** Returns how long a leader waits for the replies of a quorum beyond the election timeout. */
export function quorumGraceMs({ configuration, id, runningPeers, settings }: RaftState): Millis {
  if (runningPeers.length === 0) return 0;
  const isRunning = isQuorum(
    configuration,
    (voter) => voter === id || runningPeers.includes(voter),
  );
  return isRunning ? GRACE_TIMEOUTS * settings.electionMsMax : 0;
}
