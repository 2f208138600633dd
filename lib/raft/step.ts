import { unreachable } from '../util/assert.ts';
import * as election from './election.ts';
import * as follower from './follower.ts';
import type { Input, Turn } from './input.ts';
import * as leader from './leader.ts';
import { onElapsed } from './log-clock.ts';
import { onReconfigured } from './membership/reconfigure.ts';
import type { Message } from './message.ts';
import { Draft, type OnInput, type OnMessage, type Outcome } from './output.ts';
import { onProposed } from './proposals.ts';
import { onAsked } from './read-index.ts';
import { onLoaded } from './replication.ts';
import * as install from './snapshot.ts';
import type { RaftState } from './state/state.ts';
import { mindDeadlines, nextDeadline } from './timeouts.ts';
import * as transfer from './transfer.ts';
import type { NodeId } from './types.ts';

/**
 * The whole of Raft, one turn at a time. No clock, no disk, no chance: the same state and turn
 * give the same outcome, byte for byte.
 *
 *     inputs ─► take each ─► mind deadlines ─► compact ─► lead ─► hand over ─► settle
 *                                                          (commit, reads, replicate, beat)
 *
 * The files beside this one are the chapters, each named after its part of Raft; docs/architecture.md
 * lists them. Handlers change the state and say messages; what must reach the disk follows from the
 * difference (turn/outcome.ts).
 *
 * Consumes `state`: whoever passes it goes on with `outcome.state`.
 */
export function step(state: RaftState, turn: Turn): Outcome {
  const out = new Draft(state);
  state.now = Math.max(state.now, turn.now);
  for (const input of turn.inputs) {
    const handle = INPUTS[input.kind] ?? unreachable(input as never);
    handle(state, input as never, out);
  }
  mindDeadlines(state, out);
  install.compactLog(state, out);
  if (state.role.name === 'leader') leader.lead(state, state.role, out);
  if (state.role.name === 'leader') transfer.retireIfOut(state, state.role, out);
  transfer.mindTransfer(state, out);
  transfer.leaveIfRetired(state, out);
  return out.settle(nextDeadline(state));
}

const INPUTS: { readonly [Kind in Input['kind']]: OnInput<Kind> } = {
  Tick: () => {},
  Received: receive,
  Proposed: onProposed,
  Asked: onAsked,
  TransferAsked: transfer.onTransferAsked,
  Elapsed: onElapsed,
  Stored: onStored,
  Loaded: onLoaded,
  Unreachable(state, { peer }, out) {
    leader.onUnreachable(state, peer);
    transfer.loseTarget(state, peer, out);
  },
  Snapshotted: (state, { snapshot, outgrown }) => install.noteSnapshot(state, snapshot, outgrown),
  Fetched: install.onFetched,
  Delivered: install.onDelivered,
  Reconfigured: onReconfigured,
};

const MESSAGES: { readonly [Kind in Message['kind']]: OnMessage<Kind> } = {
  PreVote: election.onPreVote,
  PreVoteReply: election.onPreVoteReply,
  RequestVote: election.onRequestVote,
  RequestVoteReply: election.onRequestVoteReply,
  AppendEntries: follower.onAppendEntries,
  AppendEntriesReply: leader.onAppendEntriesReply,
  Heartbeat: follower.onHeartbeat,
  HeartbeatReply: leader.onHeartbeatReply,
  InstallSnapshot: install.onInstallSnapshot,
  InstallSnapshotReply: install.onInstallSnapshotReply,
  TimeoutNow: (state, _from, _m, out) => election.onTimeoutNow(state, out),
};

function receive(state: RaftState, { from, message }: Input<'Received'>, out: Draft): void {
  if (isCurrent(state, from, message, out)) {
    const handle = MESSAGES[message.kind] ?? unreachable(message as never);
    handle(state, from, message as never, out);
  }
}

/**
 * Settles the term (thesis §3.3): a newer one makes this server a follower, an older message is
 * answered so that its sender learns of ours, or ignored. Votes are asked and granted about a term
 * that may be ahead, so they settle it themselves.
 */
function isCurrent(state: RaftState, from: NodeId, m: Message, out: Draft): boolean {
  if (m.kind === 'PreVote' || m.kind === 'RequestVote') return true;
  if (m.kind === 'PreVoteReply' && m.granted) return true;
  const { term } = state.hard;
  if (m.term > term) {
    election.becomeFollower(state, m.term, LEADERS_SAY.has(m.kind) ? from : null, out);
    return true;
  }
  if (m.term === term) return true;
  if (LEADERS_SAY.has(m.kind) && m.kind !== 'TimeoutNow') {
    // Without this word a server whose term has run ahead could never come back: voters that are
    // loyal to the old leader ignore its candidacy, and it must ignore the old leader.
    const { last } = state.log;
    out.say(from, { kind: 'HeartbeatReply', term, round: 0, last });
  }
  // A pre-vote refusal speaks of the voter's own term, which may well be behind ours.
  return m.kind === 'PreVoteReply';
}

/** Only the leader of its term says such a thing. */
const LEADERS_SAY: ReadonlySet<Message['kind']> = new Set<Message['kind']>([
  'AppendEntries',
  'Heartbeat',
  'InstallSnapshot',
  'TimeoutNow',
]);

function onStored(state: RaftState, stored: Input<'Stored'>, out: Draft): void {
  state.log.markStored(stored.last, stored.epoch);
  const isDone = state.log.stored === state.log.last.index && stored.term === state.hard.term;
  state.unstoredSince = isDone ? null : state.now;
  election.countOwnVote(state, stored.term, out);
}
