import { unreachable } from '../util/assert.ts';
import * as election from './election.ts';
import * as follower from './follower.ts';
import type { Input, Turn } from './input.ts';
import * as leader from './leader.ts';
import { onExpiryDue } from './log-clock.ts';
import { onReconfigureRequested } from './membership/reconfigure.ts';
import type { Message } from './message.ts';
import { type InputHandler, type MessageHandler, type Output, OutputBuilder } from './output.ts';
import { onProposed } from './proposals.ts';
import { onReadIndexRequested } from './read-index.ts';
import { onEntriesLoaded } from './replication.ts';
import * as snapshots from './snapshot.ts';
import type { RaftState } from './state/state.ts';
import { checkTimeouts, nextDeadline } from './timeouts.ts';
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
export function step(state: RaftState, turn: Turn): Output {
  const out = new OutputBuilder(state);
  state.now = Math.max(state.now, turn.now);
  for (const input of turn.inputs) {
    const handle = INPUT_HANDLERS[input.kind] ?? unreachable(input as never);
    handle(state, input as never, out);
  }
  checkTimeouts(state, out);
  snapshots.compactLog(state, out);
  if (state.role.name === 'leader') leader.advanceLeader(state, state.role, out);
  if (state.role.name === 'leader') transfer.transferIfNotVoter(state, state.role, out);
  transfer.advanceTransfer(state, out);
  transfer.stepDownIfNotVoter(state, out);
  return out.build(nextDeadline(state));
}

const INPUT_HANDLERS: { readonly [Kind in Input['kind']]: InputHandler<Kind> } = {
  Tick: () => {},
  Received: onReceived,
  Proposed: onProposed,
  ReadIndexRequested: onReadIndexRequested,
  TransferRequested: transfer.onTransferRequested,
  ExpiryDue: onExpiryDue,
  LogPersisted: onLogPersisted,
  EntriesLoaded: onEntriesLoaded,
  Unreachable(state, { peer }, out) {
    leader.onUnreachable(state, peer);
    transfer.onTargetUnreachable(state, peer, out);
  },
  SnapshotCreated: (state, { snapshot, retentionIndex }) =>
    snapshots.recordSnapshot(state, snapshot, retentionIndex),
  SnapshotReceived: snapshots.onSnapshotReceived,
  SnapshotSendFinished: snapshots.onSnapshotSendFinished,
  ReconfigureRequested: onReconfigureRequested,
};

const MESSAGE_HANDLERS: { readonly [Kind in Message['kind']]: MessageHandler<Kind> } = {
  PreVote: election.onPreVote,
  PreVoteReply: election.onPreVoteReply,
  RequestVote: election.onRequestVote,
  RequestVoteReply: election.onRequestVoteReply,
  AppendEntries: follower.onAppendEntries,
  AppendEntriesReply: leader.onAppendEntriesReply,
  Heartbeat: follower.onHeartbeat,
  HeartbeatReply: leader.onHeartbeatReply,
  InstallSnapshot: snapshots.onInstallSnapshot,
  InstallSnapshotReply: snapshots.onInstallSnapshotReply,
  TimeoutNow: (state, _from, _m, out) => election.onTimeoutNow(state, out),
};

function onReceived(
  state: RaftState,
  { from, message }: Input<'Received'>,
  out: OutputBuilder,
): void {
  if (checkTerm(state, from, message, out)) {
    const handle = MESSAGE_HANDLERS[message.kind] ?? unreachable(message as never);
    handle(state, from, message as never, out);
  }
}

/**
 * Settles the term (thesis §3.3): a newer one makes this server a follower, an older message is
 * answered so that its sender learns of ours, or ignored. Votes are asked and granted about a term
 * that may be ahead, so they settle it themselves.
 */
function checkTerm(state: RaftState, from: NodeId, m: Message, out: OutputBuilder): boolean {
  if (m.kind === 'PreVote' || m.kind === 'RequestVote') return true;
  if (m.kind === 'PreVoteReply' && m.granted) return true;
  const { term } = state.hard;
  if (m.term > term) {
    election.becomeFollower(state, m.term, LEADER_MESSAGES.has(m.kind) ? from : null, out);
    return true;
  }
  if (m.term === term) return true;
  if (LEADER_MESSAGES.has(m.kind) && m.kind !== 'TimeoutNow') {
    // Without this word a server whose term has run ahead could never come back: voters that are
    // loyal to the old leader ignore its candidacy, and it must ignore the old leader.
    const { last } = state.log;
    out.send(from, { kind: 'HeartbeatReply', term, round: 0, last });
  }
  // A pre-vote refusal speaks of the voter's own term, which may well be behind ours.
  return m.kind === 'PreVoteReply';
}

/** Only the leader of its term says such a thing. */
const LEADER_MESSAGES: ReadonlySet<Message['kind']> = new Set<Message['kind']>([
  'AppendEntries',
  'Heartbeat',
  'InstallSnapshot',
  'TimeoutNow',
]);

function onLogPersisted(state: RaftState, ack: Input<'LogPersisted'>, out: OutputBuilder): void {
  state.log.markPersisted(ack.last, ack.epoch);
  const isAllPersisted =
    state.log.persisted === state.log.last.index && ack.term === state.hard.term;
  state.unpersistedSince = isAllPersisted ? null : state.now;
  election.countOwnVote(state, ack.term, out);
}
