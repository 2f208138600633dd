import { quorumGraceMs } from '../raft/busy-peers.ts';
import type { Turn } from '../raft/input.ts';
import { enabledVersion } from '../raft/membership/cluster-version.ts';
import { isVoter } from '../raft/membership/quorum.ts';
import type { Message } from '../raft/message.ts';
import { type Output, REJECTION_MESSAGES } from '../raft/output.ts';
import { committedConfiguration, latestConfiguration } from '../raft/state/configurations.ts';
import { isElectable, type RaftState } from '../raft/state/state.ts';
import { isUpToDate, type Millis, type NodeId } from '../raft/types.ts';
import { formatConfiguration, formatEntryId, formatNodeList } from './format.ts';
import type { StateSummary } from './invariants.ts';

/**
 * Explains a turn in sentences: which Raft rule applied, and with which values. `raftmq replay` and
 * simulator traces print them. Section numbers refer to the Raft thesis.
 */

type TurnContext = {
  readonly before: StateSummary;
  readonly received: readonly { readonly from: NodeId; readonly message: Message }[];
  readonly turn: Turn;
  readonly output: Output;
  readonly state: RaftState;
};

const CHANGE_EXPLAINERS = [
  explainTerm,
  explainRole,
  explainVotes,
  explainLeader,
  explainLog,
  explainMembership,
  explainTransfer,
  explainSnapshots,
];
const ROUTINE_EXPLAINERS = [explainCommit, explainReads, explainRejections, explainHeartbeat];

/** Returns one sentence for each thing that happened in the turn, or none if nothing changed. */
export function explainTurn(before: StateSummary, turn: Turn, output: Output): readonly string[] {
  return explainChanges(before, turn, output, [...CHANGE_EXPLAINERS, ...ROUTINE_EXPLAINERS]);
}

/**
 * Like `explainTurn`, but omits routine events: commits, reads, rejected requests and heartbeats.
 */
export function explainChanges(
  before: StateSummary,
  turn: Turn,
  output: Output,
  explainers = CHANGE_EXPLAINERS,
) {
  const received = turn.inputs.flatMap((input) => (input.kind === 'Received' ? [input] : []));
  const context: TurnContext = { before, received, turn, output, state: output.state };
  return explainers.flatMap((explain) => [...explain(context)]);
}

function* explainTerm({ before, received, state }: TurnContext): Iterable<string> {
  const { term, vote } = state.hard;
  if (term === before.hard.term) return;
  const newerTerm = received.find(({ message }) => message.term === term);
  const timeoutNow = received.find(isTimeoutNow);
  if (newerTerm && vote !== state.id) {
    yield `advances from term ${before.hard.term} to term ${term}, seen in ${newerTerm.message.kind} from n${newerTerm.from} (§3.3)`;
  } else if (timeoutNow) {
    yield `starts an election in term ${term} because n${timeoutNow.from} is transferring leadership to it (§3.10)`;
  } else {
    yield `starts an election in term ${term} after winning the pre-vote with last entry ${formatEntryId(state.log.last)} (§3.4, §9.6)`;
  }
}

function isTimeoutNow({ message }: { readonly message: Message }): boolean {
  return message.kind === 'TimeoutNow';
}

/** Explains the role changes that a new term or a new leader does not already explain. */
function* explainRole(context: TurnContext): Iterable<string> {
  const { before, received, state } = context;
  const { role, hard } = state;
  if (role.name === before.role) return;
  if (role.name === 'follower' && role.leader === null && hard.term === before.hard.term) {
    yield explainStepDown(context);
  }
  if (role.name === 'precandidate' && state.now < before.electionDeadline) {
    yield 'starts a pre-vote before the election deadline, because the link to the leader has closed (fast failover)';
  } else if (role.name === 'precandidate') {
    const { leader, lastContactAt } = before;
    const lastContact = `last contact with ${leader === null ? 'a leader' : `n${leader}`} was ${formatMs(state.now - lastContactAt)} ago`;
    const silence = Number.isFinite(lastContactAt) ? lastContact : 'no leader has made contact';
    yield `starts a pre-vote: the election deadline passed ${formatMs(state.now - before.electionDeadline)} ago and ${silence} (§9.6)`;
  }
  if (role.name === 'leader') {
    const granted = received.filter(({ message: m }) => 'granted' in m && m.granted);
    const voters = new Set([...before.voters, ...granted.map(({ from }) => from)]);
    yield `becomes leader: a quorum voted for it in term ${hard.term} (${formatNodeList([...voters])}) and its own vote is durable (§3.4)`;
  }
}

function explainStepDown({ before, state }: TurnContext): string {
  const { settings, now } = state;
  if (before.role !== 'leader')
    return 'abandons the election: a quorum of voters rejected it (§3.4)';
  if (!isVoter(state.configuration, state.id)) {
    return 'steps down: a configuration in which it is not a voter is committed (§4.2.2)';
  }
  if (now - (before.unpersistedSince ?? now) >= settings.diskStallMs) {
    return `steps down: its disk has not completed a write for ${formatMs(settings.diskStallMs)}`;
  }
  if (before.isReplicationStalled) {
    return 'steps down: its own messages have not reached a quorum (link check)';
  }
  return `steps down: a quorum has not replied for ${formatMs(settings.electionMsMax + quorumGraceMs(state))} (check-quorum, §6.2)`;
}

function* explainVotes(context: TurnContext): Iterable<string> {
  for (const { to, message: reply } of [
    ...context.output.messagesAfterSync,
    ...context.output.messages,
  ]) {
    if (reply.kind !== 'RequestVoteReply' && reply.kind !== 'PreVoteReply') continue;
    const request = context.received.find(({ from, message: { kind } }) => {
      return from === to && (kind === 'RequestVote' || kind === 'PreVote');
    });
    if (!request) continue;
    const voteKind = reply.kind === 'PreVoteReply' ? 'pre-vote' : 'vote';
    const reason = explainVoteReply(context, request.message as Message<'RequestVote'>, reply);
    yield `${reply.granted ? 'grants' : 'denies'} its ${voteKind} to n${to}: ${reason}`;
  }
}

function explainVoteReply(
  { before, state }: TurnContext,
  { term, last }: Message<'RequestVote'>,
  { granted, term: ownTerm, kind }: Extract<Message, { readonly granted: boolean }>,
): string {
  const [theirs, ours] = [formatEntryId(last), formatEntryId(state.log.last)];
  if (granted) {
    return `the candidate's last entry ${theirs} is at least as up to date as the local ${ours} (§3.6.1)`;
  }
  if (term < before.hard.term || ownTerm > term) {
    return `the request is for term ${term}, but the current term is ${ownTerm} (§3.3)`;
  }
  if (!isUpToDate(last, state.log.last)) {
    return `the candidate's last entry ${theirs} is behind the local ${ours} (§3.6.1)`;
  }
  if (!isElectable(state, last)) {
    return `the candidate's last entry is ${theirs}, but ${formatEntryId(state.leaderCommit)} is committed (§3.6.3)`;
  }
  if (kind === 'PreVoteReply') return 'the current leader is still active (§4.2.3, §9.6)';
  return `it already voted for n${state.hard.vote ?? '?'} in term ${ownTerm} (§3.4)`;
}

function* explainLeader({ before, state }: TurnContext): Iterable<string> {
  const { role } = state;
  if (role.name !== 'follower' || role.leader === before.leader) return;
  yield role.leader === null
    ? `n${before.leader} is no longer the leader`
    : `n${role.leader} is the leader of term ${state.hard.term}: it sent entries or a heartbeat (§3.4)`;
}

function* explainLog({ before, output, state }: TurnContext): Iterable<string> {
  if (output.write?.base) {
    yield `resets the log to start after ${formatEntryId(output.write.base)}: the leader's snapshot ends with that entry, which is not in this log (§5.1)`;
  } else if (state.log.epoch !== before.epoch) {
    yield `replaces conflicting entries with the leader's (§3.5)`;
  }
  for (const { to, message: m } of output.messagesAfterSync) {
    if (m.kind !== 'AppendEntriesReply' || m.result !== 'conflict') continue;
    yield `reports a conflict to n${to}: the previous entry ${m.rejected} does not match this log; the logs may match at ${formatEntryId(m.hint)} (§3.5)`;
  }
}

function* explainMembership({ before, output, state }: TurnContext): Iterable<string> {
  const { index, configuration } = latestConfiguration(state);
  const [previous] = state.configurations.slice(-2);
  const formatted = formatConfiguration(configuration);
  const previousIndex = before.configurationIndex;
  if (index < previousIndex) {
    yield `the configuration entry ${previousIndex} was replaced, so the one at ${index} is active again: ${formatted} (§4.1)`;
  } else if (index > previousIndex && state.role.name !== 'leader') {
    yield `the configuration at entry ${index} is active: ${formatted} (§4.1)`;
  } else if (index > previousIndex) {
    yield configuration.outgoing.length > 0
      ? `enters a joint configuration, which needs a majority of both old and new voters (§4.3): ${formatted}`
      : `appends a new configuration after committing the one at ${previousIndex} (§4.3): ${formatted}`;
    const version = enabledVersion(configuration);
    if (previous && version > enabledVersion(previous.configuration)) {
      yield `all members support cluster version ${version}, which is enabled once this entry is committed`;
    }
  }
  for (const { requestId, index: committedIndex } of output.reconfigured) {
    yield `membership change ${requestId} is complete: the configuration at ${committedIndex} is committed (§4.3)`;
  }
  if (state.status.isRemoved && committedConfiguration(state).index > before.commit) {
    yield 'is no longer a member: its removal is committed (§4.2.2)';
  }
}

function* explainTransfer({ output, state }: TurnContext): Iterable<string> {
  for (const { to } of output.messages.filter(isTimeoutNow)) {
    yield `sends TimeoutNow to n${to}, which has all entries up to ${state.log.last.index}, all of them committed (§3.10)`;
  }
  for (const { leader, term } of output.transferred) {
    yield `the leadership transfer is complete: n${leader} is the leader of term ${term} (§3.10)`;
  }
}

function* explainSnapshots({ output, state }: TurnContext): Iterable<string> {
  for (const action of output.snapshotActions) {
    if (action.kind !== 'send') continue;
    const { to, snapshot, attempt } = action;
    const retry = attempt > 1 ? `; attempt ${attempt} since the follower was last caught up` : '';
    yield `sends snapshot ${formatEntryId(snapshot)} to n${to}, which needs entries before the start of the log at ${state.log.first} (§5.1)${retry}`;
  }
}

/** Explains a new commit index and its effects: applying, loading and compacting entries. */
function* explainCommit({ before, output, state }: TurnContext): Iterable<string> {
  const { commit, role, log, snapshot } = state;
  if (commit !== before.commit && role.name === 'leader') {
    const matches = [...role.progress].map(([peer, { match }]) => ` n${peer}=${match}`);
    yield `committed up to ${commit}: the entry is from this term and durable on a quorum (n${state.id}=${log.persisted}${matches.join('')}; §3.6.2)`;
  } else if (commit !== before.commit) {
    yield snapshot?.index === commit
      ? `committed up to ${commit}: the leader's snapshot ends there (§5.1)`
      : `committed up to ${commit}: the leader's commit index covers these entries (§3.5)`;
  }
  const { applyBatch, loads, compact } = output;
  if (applyBatch) {
    yield `ready to apply up to ${applyBatch.upTo}: committed up to ${commit} and persisted up to ${log.persisted}`;
  }
  for (const { to, from } of loads) {
    yield `reads entry ${from} from disk for n${to}: the entry cache starts at ${log.firstCached}`;
  }
  if (compact) {
    yield `compacts the log up to ${compact.index}: a durable snapshot covers entries up to ${snapshot?.index} (§5.1)`;
  }
}

function* explainReads({ turn, output, state }: TurnContext): Iterable<string> {
  for (const { requestIds, index } of output.readable) {
    // Only a lease read is ready in the turn that requested it. A read that needs a heartbeat round
    // is ready in a later turn.
    const isByLease = turn.inputs.some(
      (input) => input.kind === 'ReadIndexRequested' && input.requestIds === requestIds,
    );
    const evidence = isByLease
      ? `confirmed its leadership less than ${formatMs(state.settings.leaseMs)} ago, so the leader lease is valid (§6.4.1)`
      : 'replied to a heartbeat that was sent after they arrived (§6.4)';
    yield `reads may be served at ${index}: a quorum ${evidence}`;
  }
}

function* explainRejections({ output }: TurnContext): Iterable<string> {
  for (const { requestIds, reason, leader, detail } of output.rejected) {
    const leaderHint = leader === null ? 'no leader is known' : `the leader is n${leader}`;
    const explanation =
      reason === 'NotLeader' ? leaderHint : (detail ?? REJECTION_MESSAGES[reason]);
    const noun = requestIds.length === 1 ? 'request' : 'requests';
    yield `rejects ${requestIds.length} ${noun} (${reason}): ${explanation}`;
  }
}

function* explainHeartbeat({
  before,
  output: { heartbeat, messages },
  state: { role },
}: TurnContext): Iterable<string> {
  if (role.name !== 'leader') return;
  const recipients = messages
    .filter(({ message }) => message.kind === 'Heartbeat')
    .map(({ to }) => to);
  if (!heartbeat && recipients.length > 0) {
    yield `heartbeat ${role.round} starts a read round with ${formatNodeList(recipients)}, the first to reply in the previous round (§6.4)`;
  }
  if (!heartbeat) return;
  const { round, commit } = heartbeat;
  if (role.reads.inflight?.round === round) yield `heartbeat ${round} starts a read round (§6.4)`;
  else if (before.role !== 'leader') yield `heartbeat ${round} announces the new leader (§3.4)`;
  else if (commit.index > before.commit)
    yield `heartbeat ${round} announces commit index ${commit.index}`;
  else yield `heartbeat ${round} is due`;
}

function formatMs(value: Millis): string {
  return `${Math.max(0, value).toFixed(1)} ms`;
}
