import type { Message } from './message.ts';
import type { RaftState } from './state/state.ts';
import type { NodeId } from './types.ts';

/**
 * Implements `bootstrap: all`. A new cluster begins when a candidate with an empty log wins an
 * election, so a node takes no part in such an election until every listed voter is present and empty.
 * It still follows an existing leader, and still votes for a candidate that has entries.
 *
 * A pre-vote for an empty log shows that its sender is present, has no data, has passed the handshake
 * and lists this node as a voter. Every release sends those while it has no leader.
 *
 * @returns true if the message should be handled.
 */
export function checkBootstrap(state: RaftState, from: NodeId, m: Message): boolean {
  if (state.emptyPeers === null || state.log.last.index > 0) return true;
  if (m.kind === 'PreVoteReply' || m.kind === 'RequestVoteReply') return false;
  if (m.kind !== 'PreVote' && m.kind !== 'RequestVote') return true;
  forgetEmptyPeer(state, from);
  if (m.last.index > 0) return true;
  state.emptyPeers = [...state.emptyPeers, from];
  if (findAwaitedVoters(state).length > 0) return false;
  state.emptyPeers = null;
  return true;
}

/** Stops counting a peer as present and empty. */
export function forgetEmptyPeer(state: RaftState, peer: NodeId): void {
  state.emptyPeers &&= state.emptyPeers.filter((id) => id !== peer);
}

const NONE: readonly NodeId[] = [];

/** Returns the voters that must still appear, or none if this node is not waiting to bootstrap. */
export function findAwaitedVoters(state: RaftState): readonly NodeId[] {
  const { emptyPeers, log, configuration } = state;
  if (emptyPeers === null || log.last.index > 0) return NONE;
  return configuration.voters.filter((id) => id !== state.id && !emptyPeers.includes(id));
}
