import { unreachable } from '../util/assert.ts';
import { checkBootstrap, forgetEmptyPeer } from './bootstrap.ts';
import { detectCongestion, onPeerSteppedDown, onPingChanged } from './busy-peers.ts';
import * as election from './election.ts';
import { onLinkChanged } from './failover.ts';
import * as follower from './follower.ts';
import type { Input, Turn } from './input.ts';
import * as leader from './leader.ts';
import { onReadyIndexChanged, paceLearnerAcks } from './learner.ts';
import { onExpiryDue } from './log-clock.ts';
import { dropObsoleteEntries, holdEntries, onRoomChanged } from './log-room.ts';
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
 * Runs one turn of Raft: handles a batch of inputs and returns what the runtime must persist, send
 * and apply. The core performs no I/O and reads no clock, and its random numbers are seeded, so the
 * same state and turn always produce the same output.
 *
 *     handle inputs ─► check timeouts ─► compact ─► leader's work ─► transfer ─► build output
 *
 * Start reading here, then continue by topic. Section numbers throughout this directory refer to
 * Diego Ongaro's thesis, "Consensus: Bridging Theory and Practice" (2014).
 *
 *     election.ts, timeouts.ts            leader election, pre-vote     §3.4, §9.6
 *     failover.ts                         elections on a closed link
 *     busy-peers.ts                       no elections for a busy node
 *     slow-leader.ts                      hand-over by a slow leader
 *     bootstrap.ts                        the first election
 *     leader.ts, replication.ts,
 *     follower.ts, heartbeat.ts           log replication               §3.5
 *     log-room.ts                         backpressure from a full disk
 *     link-check.ts                       check-quorum for replication  §6.2
 *     commit.ts                           commit rule                   §3.6.2
 *     output.ts, message.ts               persistence                   §3.8
 *     transfer.ts                         leadership transfer           §3.10
 *     membership/, learner.ts             membership changes            chapter 4
 *     snapshot.ts                         snapshots, log compaction     chapter 5
 *     read-index.ts, leader-lease.ts      linearizable reads            §6.4
 *
 * `state` is mutated. The caller must continue with the `state` of the returned output.
 */
export function step(state: RaftState, turn: Turn): Output {
  const out = new OutputBuilder(state);
  state.now = Math.max(state.now, turn.now);
  for (const input of turn.inputs) {
    const handle = INPUT_HANDLERS[input.kind] ?? unreachable(input as never);
    handle(state, input as never, out);
  }
  checkTimeouts(state, out);
  dropObsoleteEntries(state);
  paceLearnerAcks(state, out);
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
  LinkChanged(state, input) {
    onLinkChanged(state, input);
    if (!input.up) forgetEmptyPeer(state, input.peer);
  },
  PingChanged: onPingChanged,
  PeerSteppedDown: onPeerSteppedDown,
  RoomChanged: onRoomChanged,
  ReadyIndexChanged: onReadyIndexChanged,
  SnapshotCreated: snapshots.onSnapshotCreated,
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
  TimeoutNow: election.onTimeoutNow,
};

function onReceived(state: RaftState, input: Input<'Received'>, out: OutputBuilder): void {
  const { from, message } = input;
  if (!checkBootstrap(state, from, message) || !checkTerm(state, from, message, out)) return;
  detectCongestion(state, from);
  if (holdEntries(state, input, out)) return;
  const handle = MESSAGE_HANDLERS[message.kind] ?? unreachable(message as never);
  handle(state, from, message as never, out);
}

/**
 * Applies the term rules (thesis §3.3). A message with a higher term makes this node a follower,
 * and a message with a lower term is dropped.
 *
 * Pre-votes and vote requests are exempt, because a node sometimes keeps its own term even if
 * theirs is higher. Their handlers check the term themselves.
 *
 * @returns true if the message should be passed to its handler.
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
    // Send the stale leader the current term so that it steps down. Otherwise, a node whose term
    // has run ahead could never rejoin: it ignores the leader, and the other voters ignore its vote
    // requests because they have a leader.
    const { last } = state.log;
    out.send(from, { kind: 'HeartbeatReply', term, round: 0, last });
  }
  // A pre-vote rejection carries the voter's own term, so it counts even if that term is lower.
  return m.kind === 'PreVoteReply';
}

/** The messages that only the leader of a term sends. */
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
  election.allowForSyncs(state, ack.term);
}
