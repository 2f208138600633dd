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

/** Which rule of Raft was at work, with the numbers that it went by: for people who look back. */

type TurnContext = {
  readonly before: StateSummary;
  readonly received: readonly { readonly from: NodeId; readonly message: Message }[];
  readonly turn: Turn;
  readonly outcome: Output;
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

/** One sentence for each thing that happened in the turn; none if nothing changed. */
export function explainTurn(before: StateSummary, turn: Turn, outcome: Output): readonly string[] {
  return explainChanges(before, turn, outcome, [
    ...CHANGE_EXPLAINERS,
    explainCommit,
    explainReads,
    explainRejections,
    explainHeartbeat,
  ]);
}

/** The same without routine: what a person who looks for a cause wants to know. */
export function explainChanges(
  before: StateSummary,
  turn: Turn,
  outcome: Output,
  explainers = CHANGE_EXPLAINERS,
) {
  const received = turn.inputs.flatMap((input) => (input.kind === 'Received' ? [input] : []));
  const context: TurnContext = { before, received, turn, outcome, state: outcome.state };
  return explainers.flatMap((explain) => [...explain(context)]);
}

function* explainTerm({ before, received, state }: TurnContext): Iterable<string> {
  const { term, vote } = state.hard;
  if (term === before.hard.term) return;
  const newerTerm = received.find(({ message }) => message.term === term);
  const timeoutNow = received.find(isTimeoutNow);
  if (newerTerm && vote !== state.id) {
    yield `term ${term} is newer than ${before.hard.term}, and n${newerTerm.from} is in it (${newerTerm.message.kind}; §3.3)`;
  } else if (timeoutNow) {
    yield `n${timeoutNow.from} wants it to lead, so it stands for election in a new term, ${term} (§3.10)`;
  } else {
    yield `a quorum would vote for it, whose log ends with ${formatEntryId(state.log.last)}, so it stands for election in a new term, ${term} (§3.4, §9.6)`;
  }
}

function isTimeoutNow({ message }: { readonly message: Message }): boolean {
  return message.kind === 'TimeoutNow';
}

/** What the new term, or a leader that is heard, does not tell. */
function* explainRole(context: TurnContext): Iterable<string> {
  const { before, received, state } = context;
  const { role, hard } = state;
  if (role.name === before.role) return;
  if (role.name === 'follower' && role.leader === null && hard.term === before.hard.term) {
    yield explainStepDown(context);
  }
  if (role.name === 'precandidate') {
    const { leader, heardAt } = before;
    const lastContact = `${leader === null ? 'a leader' : `n${leader}`} was last heard ${formatMs(state.now - heardAt)} ago`;
    const silence = Number.isFinite(heardAt) ? lastContact : 'no leader was heard';
    yield `the election deadline passed ${formatMs(state.now - before.electionDeadline)} ago and ${silence}: it asks whether it could win (§9.6)`;
  }
  if (role.name === 'leader') {
    const granted = received.filter(({ message: m }) => 'granted' in m && m.granted);
    const voters = new Set([...before.voters, ...granted.map(({ from }) => from)]);
    yield `a quorum voted for it in term ${hard.term}, its own vote on disk included: ${formatNodeList([...voters])} (§3.4)`;
  }
}

function explainStepDown({ before, state }: TurnContext): string {
  const { settings, now } = state;
  if (before.role !== 'leader') return 'a quorum of voters refused: it gives up (§3.4)';
  if (!isVoter(state.configuration, state.id)) {
    return 'that it does not vote any more is committed: it leaves the office to others (§4.2.2)';
  }
  if (now - (before.unpersistedSince ?? now) >= settings.diskStallMs) {
    return `its disk has not finished a write for ${formatMs(settings.diskStallMs)}`;
  }
  return `a quorum has not answered for ${formatMs(settings.electionMsMax)}: it could only keep others waiting (check-quorum, §6.2)`;
}

function* explainVotes(context: TurnContext): Iterable<string> {
  for (const { to, message: reply } of [
    ...context.outcome.messagesAfterSync,
    ...context.outcome.messages,
  ]) {
    if (reply.kind !== 'RequestVoteReply' && reply.kind !== 'PreVoteReply') continue;
    const request = context.received.find(({ from, message: { kind } }) => {
      return from === to && (kind === 'RequestVote' || kind === 'PreVote');
    });
    if (!request) continue;
    const voteKind = reply.kind === 'PreVoteReply' ? 'pre-vote' : 'vote';
    const reason = explainVoteReply(context, request.message as Message<'RequestVote'>, reply);
    yield `n${to} gets ${reply.granted ? 'its' : 'no'} ${voteKind}: ${reason}`;
  }
}

function explainVoteReply(
  { before, state }: TurnContext,
  { term, last }: Message<'RequestVote'>,
  { granted, term: ownTerm, kind }: Extract<Message, { readonly granted: boolean }>,
): string {
  const [theirs, ours] = [formatEntryId(last), formatEntryId(state.log.last)];
  if (granted) {
    return `its log, up to ${theirs}, is as up to date as ours, up to ${ours} (§3.6.1)`;
  }
  if (term < before.hard.term || ownTerm > term) {
    return `it asks for term ${term}, and this is term ${ownTerm} (§3.3)`;
  }
  if (!isUpToDate(last, state.log.last)) {
    return `its log ends with ${theirs}, ours with ${ours} (§3.6.1)`;
  }
  if (!isElectable(state, last)) {
    return `its log ends with ${theirs}, and ${formatEntryId(state.leaderCommit)} is committed (§3.6.3)`;
  }
  if (kind === 'PreVoteReply') return 'a leader is heard (§4.2.3, §9.6)';
  return `n${state.hard.vote ?? '?'} has the one of term ${ownTerm} (§3.4)`;
}

function* explainLeader({ before, state }: TurnContext): Iterable<string> {
  const { role } = state;
  if (role.name !== 'follower' || role.leader === before.leader) return;
  yield role.leader === null
    ? `n${before.leader} leads no more`
    : `n${role.leader} leads term ${state.hard.term}: it sent entries or a beat (§3.4)`;
}

function* explainLog({ before, outcome, state }: TurnContext): Iterable<string> {
  if (outcome.write?.base) {
    yield `the log begins anew after ${formatEntryId(outcome.write.base)}: the leader's snapshot ends there, and this log did not hold that entry (§5.3)`;
  } else if (state.log.epoch !== before.epoch) {
    yield `entries after a conflict were replaced by the leader's (§3.5)`;
  }
  for (const { to, message: m } of outcome.messagesAfterSync) {
    if (m.kind !== 'AppendEntriesReply' || m.result !== 'conflict') continue;
    yield `n${to} is told of a conflict: the entry ${m.rejected} before its entries is not in this log; ${formatEntryId(m.hint)} may be common (§3.5)`;
  }
}

function* explainMembership({ before, outcome, state }: TurnContext): Iterable<string> {
  const { index, configuration } = latestConfiguration(state);
  const [previous] = state.configurations.slice(-2);
  const formatted = formatConfiguration(configuration);
  const previousIndex = before.configurationIndex;
  if (index < previousIndex) {
    yield `the entry ${previousIndex} with a configuration was replaced: that of ${index} is effective again, ${formatted} (§4.1)`;
  } else if (index > previousIndex && state.role.name !== 'leader') {
    yield `the configuration of entry ${index} is effective: ${formatted} (§4.1)`;
  } else if (index > previousIndex) {
    yield configuration.outgoing.length > 0
      ? `other voters are to decide, so both sets must agree from now on (§4.3): ${formatted}`
      : `the configuration of ${previousIndex} is committed, and another follows it (§4.3): ${formatted}`;
    const version = enabledVersion(configuration);
    if (previous && version > enabledVersion(previous.configuration)) {
      yield `all members speak version ${version}: what it brings may be used once that is committed`;
    }
  }
  for (const { requestId, index: at } of outcome.reconfigured) {
    yield `the change ${requestId} is complete: the configuration of ${at} is committed (§4.3)`;
  }
  if (state.status.isRemoved && committedConfiguration(state).index > before.commit) {
    yield 'its removal is committed: it takes part no more (§4.2.2)';
  }
}

function* explainTransfer({ outcome, state }: TurnContext): Iterable<string> {
  for (const { to } of outcome.messages.filter(isTimeoutNow)) {
    yield `n${to} is told to stand for election: it has all up to ${state.log.last.index}, and that is committed (§3.10)`;
  }
  for (const { leader, term } of outcome.transferred) {
    yield `the transfer is done: n${leader} leads term ${term} (§3.10)`;
  }
}

function* explainSnapshots({ outcome, state }: TurnContext): Iterable<string> {
  for (const shipment of outcome.snapshotActions) {
    if (shipment.kind !== 'send') continue;
    const { to, snapshot, attempt } = shipment;
    const retry = attempt > 1 ? `; it is the ${attempt}th since it last kept up` : '';
    yield `n${to} is sent the snapshot up to ${formatEntryId(snapshot)}: it needs entries before ${state.log.first}, where the log begins (§5.3)${retry}`;
  }
}

/** What became committed, and what follows from it for memory and disk. */
function* explainCommit({ before, outcome, state }: TurnContext): Iterable<string> {
  const { commit, role, log, snapshot } = state;
  if (commit !== before.commit && role.name === 'leader') {
    const matches = [...role.progress].map(([peer, { match }]) => ` n${peer}=${match}`);
    yield `committed up to ${commit}: a quorum has it on disk, and it is of this term (n${state.id}=${log.persisted}${matches.join('')}; §3.6.2)`;
  } else if (commit !== before.commit) {
    yield snapshot?.index === commit
      ? `committed up to ${commit}: a snapshot of the leader ends there (§5.3)`
      : `committed up to ${commit}: the leader said so, of entries that are in this log (§3.5)`;
  }
  const { applyBatch, loads, compact } = outcome;
  if (applyBatch) {
    yield `released up to ${applyBatch.upTo}: committed up to ${commit}, and stored here up to ${log.persisted}`;
  }
  for (const { to, from } of loads) {
    yield `n${to} needs entry ${from}, and memory begins at ${log.firstCached}: it is read from disk`;
  }
  if (compact) {
    yield `the log lets go of entries up to ${compact.index}: a durable snapshot stands for all up to ${snapshot?.index} (§5.1)`;
  }
}

function* explainReads({ turn, outcome, state }: TurnContext): Iterable<string> {
  for (const { requestIds, index } of outcome.readable) {
    // a round takes another turn
    const isByLease = turn.inputs.some(
      (input) => input.kind === 'ReadIndexRequested' && input.requestIds === requestIds,
    );
    const evidence = isByLease
      ? `followed it less than ${formatMs(state.settings.leaseMs)} ago, so nobody else can lead yet (§6.4.1)`
      : 'has answered a beat that left after they came (§6.4)';
    yield `reads may be served at ${index}: a quorum ${evidence}`;
  }
}

function* explainRejections({ outcome }: TurnContext): Iterable<string> {
  for (const { requestIds, reason, leader, detail: why } of outcome.rejected) {
    const leaderHint = leader === null ? 'no leader is known' : `n${leader} leads`;
    const detail = reason === 'NotLeader' ? leaderHint : (why ?? REJECTION_MESSAGES[reason]);
    yield `${requestIds.length} requests are refused (${reason}): ${detail}`;
  }
}

function* explainHeartbeat({
  before,
  outcome: { heartbeat, messages },
  state: { role },
}: TurnContext): Iterable<string> {
  if (role.name !== 'leader') return;
  const recipients = messages
    .filter(({ message }) => message.kind === 'Heartbeat')
    .map(({ to }) => to);
  if (!heartbeat && recipients.length > 0) {
    yield `beat ${role.round} begins a round for reads: ${formatNodeList(recipients)} answered the last one first (§6.4)`;
  }
  if (!heartbeat) return;
  const { round, commit } = heartbeat;
  if (role.reads.inflight?.round === round) yield `beat ${round} begins a round for reads (§6.4)`;
  else if (before.role !== 'leader') yield `beat ${round} tells everybody who leads (§3.4)`;
  else if (commit.index > before.commit)
    yield `beat ${round} tells that ${commit.index} is committed`;
  else yield `beat ${round} is due`;
}

function formatMs(value: Millis): string {
  return `${Math.max(0, value).toFixed(1)} ms`;
}
