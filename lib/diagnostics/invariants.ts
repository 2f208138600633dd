import { recordBytes } from '../raft/log/entry.ts';
import { allowedVersion, enabledVersion } from '../raft/membership/cluster-version.ts';
import { isMember, isQuorum, peersOf } from '../raft/membership/quorum.ts';
import { REQUIRES_SYNC } from '../raft/message.ts';
import type { LogWrite, Output } from '../raft/output.ts';
import { buildStatus } from '../raft/state/build-status.ts';
import {
  committedConfiguration,
  hasLostVote,
  latestConfiguration,
} from '../raft/state/configurations.ts';
import { canSend, type Progress } from '../raft/state/progress.ts';
import type { Leader, RaftState } from '../raft/state/state.ts';
import type { RaftStatus } from '../raft/state/status.ts';
import type { Index } from '../raft/types.ts';
import { InvariantViolation } from '../util/errors.ts';
import { formatState } from './format.ts';

/**
 * A property that must hold on a single node. Its key in the tables below is the message shown when
 * it fails. Properties that span nodes, such as election safety and log matching, are checked by
 * the simulator.
 */
type Invariant<Args extends readonly unknown[]> = (...args: Args) => boolean;

/**
 * Copies the parts of a state that are needed to check and explain the next turn. The copy is
 * necessary because `step` modifies the state in place.
 */
export function summarizeState(state: RaftState) {
  const { id, role, hard, now, commit, applyingIndex, electionDeadline, unpersistedSince, log } =
    state;
  const { base, persisted, last, epoch, firstCached } = log;
  const progress = role.name === 'leader' ? [...role.progress] : [];
  const votes = role.name === 'candidate' ? [...role.votes] : [];
  return {
    id,
    hard,
    now,
    commit,
    /** The applying index: entries up to it have been handed to the state machine. */
    applyingIndex,
    electionDeadline,
    unpersistedSince,
    transferRound: state.transfer?.round ?? null,
    isReplicationStalled: state.status.isReplicationStalled,
    base,
    persisted,
    last,
    epoch,
    firstCached,
    role: role.name,
    round: role.name === 'leader' ? role.round : 0,
    /** On a follower: the current leader, and the time of the last contact with a leader. */
    leader: role.name === 'follower' ? role.leader : null,
    lastContactAt: role.name === 'follower' ? role.lastContactAt : Number.NEGATIVE_INFINITY,
    /** On a candidate: the nodes that granted their vote. */
    voters: votes.flatMap(([voter, isGranted]) => (isGranted ? [voter] : [])),
    /** The log index of the active configuration. */
    configurationIndex: latestConfiguration(state).index,
    isRemoved: state.status.isRemoved,
    /** On a leader: each follower's match index. */
    matches: new Map(progress.map(([peer, { match }]) => [peer, match])),
  };
}

export type StateSummary = Readonly<ReturnType<typeof summarizeState>>;

/**
 * Checks the state after a turn, and the turn's output against the state before it.
 *
 * @throws {InvariantViolation} naming the first invariant that does not hold.
 */
export function checkStep(before: StateSummary, output: Output): void {
  checkState(output.state);
  const { state } = output;
  check(TURN_INVARIANTS, [output, before], state);
  const { role, hard } = state;
  const isSameLeadership = before.role === 'leader' && before.hard.term === hard.term;
  if (isSameLeadership && role.name === 'leader')
    check(LEADERSHIP_INVARIANTS, [output, before, role], state);
}

export function checkState(state: RaftState): void {
  check(STATE_INVARIANTS, [state], state);
  const { role } = state;
  if (role.name !== 'leader') return;
  check(LEADER_INVARIANTS, [state, role], state);
  for (const [id, progress] of role.progress) {
    check(PROGRESS_INVARIANTS, [progress, state, role], state, `n${id}: `);
  }
}

function check<Args extends readonly unknown[]>(
  invariants: readonly [name: string, Invariant<Args>][],
  args: Args,
  state: RaftState,
  prefix = '',
): void {
  // Each invariant is a [name, predicate] pair. Destructuring the pair would take longer than most
  // of the checks, so it is indexed instead.
  for (const invariant of invariants) {
    const holds = invariant[1];
    if (!holds(...args)) {
      throw new InvariantViolation(
        `${prefix}expected that ${invariant[0]}; state: ${formatState(state)}`,
      );
    }
  }
}

const STATE_INVARIANTS = Object.entries<Invariant<[RaftState]>>({
  'the persisted index is at most the last index': ({ log }) => log.persisted <= log.last.index,
  'the commit index is at most the last index': ({ commit, log }) => commit <= log.last.index,
  'the applying index is the lower of the commit and persisted indexes': ({
    applyingIndex,
    commit,
    log,
  }) => applyingIndex === Math.min(commit, log.persisted),
  'compacted entries are covered by a snapshot and the applying index': (state) => {
    const { index } = state.log.base;
    return index === 0 || ((state.snapshot?.index ?? 0) >= index && index <= state.applyingIndex);
  },
  'the snapshot index is at most the last index': ({ snapshot, log }) =>
    (snapshot?.index ?? 0) <= log.last.index,
  'no entry is from a future term': ({ log, hard }) => log.last.term <= hard.term,
  'every unpersisted entry is in the cache': ({ log }) => log.firstCached <= log.persisted + 1,
  'no vote is cast in term 0': ({ hard }) => hard.vote === null || hard.term > 0,
  'a candidate or leader has voted for itself': ({ role, hard, id }) =>
    (role.name !== 'candidate' && role.name !== 'leader') || hard.vote === id,
  'a node that is not leader has an election deadline in the future, or a leader that runs': ({
    role,
    now,
    electionDeadline,
    runningPeers,
    congestedUntil,
    settings,
  }) => {
    const isLeaderRunning = role.name === 'follower' && runningPeers.includes(role.leader ?? 0);
    const graceMs = isLeaderRunning || now < congestedUntil ? 2 * settings.electionMsMax : 0;
    return role.name === 'leader' || electionDeadline + graceMs > now;
  },
  'entries are held only for the current leader, and only while room is limited': ({
    capacity: { held, room },
    role,
    hard,
  }) =>
    held.every(
      ({ from, term }) =>
        room !== null && term === hard.term && role.name === 'follower' && role.leader === from,
    ),
  'delayed acknowledgements are for entries of the log, in the current term': ({
    capacity,
    hard,
    log,
  }) =>
    capacity.delayedAcks.every(({ term, index }) => term === hard.term && index <= log.last.index),
  // Membership.
  'the latest configuration is the active one': ({ configuration, configurations }) =>
    configurations.at(-1)?.configuration === configuration,
  'configuration indexes increase and are within the log': ({ configurations, log }) =>
    configurations.every(
      ({ index }, i) => index > (configurations[i - 1]?.index ?? -1) && index <= log.last.index,
    ),
  'only learners are promoted, and no node is both voter and learner': ({ configuration }) =>
    configuration.promoting.every((id) => configuration.learners.includes(id)) &&
    configuration.learners.every((id) => !configuration.voters.includes(id)),
  'every member with a known version allows the enabled cluster version': ({ configuration }) =>
    configuration.members.every(
      (it) => it.version === undefined || allowedVersion(it) >= enabledVersion(configuration),
    ),
  // The first configuration is skipped: it may come from a snapshot and be newer than its index
  // suggests.
  'the cluster version never decreases': ({ configurations: [, ...later] }) =>
    later.every((current, i) => {
      const before = later[i - 1] ?? current;
      return enabledVersion(current.configuration) >= enabledVersion(before.configuration);
    }),
  // Leadership transfer.
  'a leadership transfer is aborted at its deadline': ({ transfer, now }) =>
    !transfer || transfer.deadline > now,
  'a leadership transfer is not from a future term': ({ transfer, hard }) =>
    !transfer || transfer.term <= hard.term,
  'a transfer that has sent TimeoutNow has a target': ({ transfer }) =>
    !transfer?.sentTimeoutNow || transfer.to !== null,
});

const LEADER_INVARIANTS = Object.entries<Invariant<[state: RaftState, role: Leader]>>({
  "the leader's last entry is from its own term": ({ log, hard }) => log.last.term === hard.term,
  'uncommittedBytes is the size of the entries after the commit index': ({ log, commit }, role) =>
    role.uncommittedBytes === recordBytes(log.cached(commit + 1, log.last.index)),
  'the announced commit index is at most the commit index': (state, role) =>
    role.announcedCommit <= state.commit,
  'in-flight reads belong to a heartbeat that was sent, at a committed index': (
    { commit },
    { reads: { inflight }, round },
  ) => !inflight || (inflight.round <= round && inflight.index <= commit),
  'a read round starts only after an entry of the current term is committed': (state, { reads }) =>
    !reads.inflight || hasCommittedInTerm(state),
  // Membership.
  'the leader replicates to exactly the other members and the departing nodes': (
    { configuration, id },
    { progress, departing },
  ) => {
    const peers = peersOf(configuration, id);
    const recipients = new Set([...peers, ...departing.keys()]);
    return (
      recipients.size === peers.length + departing.size &&
      recipients.size === progress.size &&
      [...recipients].every((peer) => progress.has(peer))
    );
  },
  'only learners are catching up, and none is listed twice': ({ configuration }, { catchUps }) =>
    catchUps.every(({ id }) => configuration.learners.includes(id)) &&
    new Set(catchUps.map(({ id }) => id)).size === catchUps.length,
  'no request is waiting for a membership change that is complete': (state, { change }) =>
    !change || state.configuration.outgoing.length > 0 || hasUncommittedConfiguration(state),
  'a joint configuration is left as soon as it is committed': (state) =>
    state.configuration.outgoing.length === 0 ||
    !hasCommittedInTerm(state) ||
    hasUncommittedConfiguration(state),
  'a leader transfers leadership once its removal from the voters is committed': (state) =>
    !hasLostVote(state) || state.transfer !== null,
  // Leader lease and check-quorum.
  "the leader lease's times are not in the future": ({ now }, { lease }) =>
    lease.electedAt <= now && lease.confirmedAt <= now,
  'unconfirmed heartbeats are in order and have been sent': ({ now }, { lease, round }) =>
    lease.unconfirmed.every((sent, i) => {
      const before = lease.unconfirmed[i - 1];
      const isLater = !before || (before.round < sent.round && before.sentAt <= sent.sentAt);
      return isLater && sent.round <= round && sent.sentAt <= now;
    }),
  'the leader remembers that it sent TimeoutNow': ({ transfer, hard }, role) =>
    !transfer?.sentTimeoutNow || transfer.term !== hard.term || role.sentTimeoutNow,
});

const PROGRESS_INVARIANTS = Object.entries<
  Invariant<[progress: Progress, state: RaftState, role: Leader]>
>({
  'match is less than next': ({ match, next }) => match < next,
  'next is at most one past the last index': ({ next }, { log }) => next <= log.last.index + 1,
  'no follower has replied to a future heartbeat': (progress, _state, role) =>
    progress.round <= role.round,
  'the last contact is not in the future': (progress, state) => progress.lastContactAt <= state.now,
  'inflightBytes is the total size of the messages in flight': ({ inflight, inflightBytes }) =>
    inflightBytes === inflight.reduce((sum, { bytes }) => sum + bytes, 0),
  'the number of messages in flight is within the limit': ({ inflight }, { settings }) =>
    inflight.length <= settings.inflightMessagesMax,
  'messages in flight are in order, after match and up to next': ({ match, next, inflight }) =>
    inflight.every(({ last }, i) => last > (inflight[i - 1]?.last ?? match)) &&
    (inflight.at(-1)?.last ?? next - 1) === next - 1,
  'a follower in snapshot mode has a pending snapshot that the log continues from': (
    { mode, pendingSnapshot },
    { log },
  ) => mode !== 'snapshot' || (pendingSnapshot > 0 && pendingSnapshot >= log.base.index),
  'entries retained after a snapshot are in the log and missing on the follower': (
    { mode, pendingSnapshot, match },
    { log },
  ) =>
    mode === 'snapshot' ||
    pendingSnapshot === 0 ||
    (pendingSnapshot > match && pendingSnapshot <= log.last.index),
  'only a follower in replicate mode has messages in flight': ({ mode, inflight }) =>
    mode === 'replicate' || inflight.length === 0,
  'probeSent is set only in probe mode': ({ mode, probeSent }) => mode === 'probe' || !probeSent,
  'a follower that lacks entries has been sent as many as flow control allows': (
    progress,
    { log, settings },
  ) => progress.next > log.last.index || !canSend(progress, settings),
});

const TURN_INVARIANTS = Object.entries<Invariant<[Output, before: StateSummary]>>({
  'time never goes backwards': ({ state }, before) => before.now <= state.now,
  'the term never decreases': ({ state }, before) => before.hard.term <= state.hard.term,
  'a vote does not change within its term': ({ state }, { hard }) =>
    hard.term !== state.hard.term || hard.vote === null || hard.vote === state.hard.vote,
  'the commit index never decreases': ({ state }, before) => before.commit <= state.commit,
  'committed entries are never replaced': ({ state }, before) =>
    state.log.last.index >= before.commit && state.log.persisted >= before.applyingIndex,
  'replacing entries starts a new log epoch': ({ state: { log } }, before) =>
    log.epoch !== before.epoch || log.has(before.last),
  'replacement entries do not count as persisted, unless they come from a snapshot': (
    { write, state: { log } },
    before,
  ) =>
    log.epoch === before.epoch ||
    log.persisted === write?.base?.index ||
    log.persisted < (write?.entries[0]?.index ?? 0),
  'the cache evicts no entry above the applying index': (
    { state: { log, applyingIndex } },
    before,
  ) => log.firstCached <= Math.max(before.firstCached, applyingIndex + 1),
  'a new term or vote is written in the same turn': ({ write, state: { hard } }, before) =>
    (hard.term === before.hard.term && hard.vote === before.hard.vote) || write?.hard === hard,
  'new entries are written in the same turn, up to the last index': (
    { write, state: { log } },
    before,
  ) =>
    (log.epoch === before.epoch && log.last.index === before.last.index) ||
    (write?.entries.at(-1)?.index === log.last.index &&
      startsAtValidIndex(before, write.entries)) ||
    (write?.base !== undefined && coversWholeLog(write, log.last.index)),
  'the persist acknowledgement matches the state after its write': ({
    write,
    state: { log, hard },
  }) =>
    write === null ||
    (write.onPersisted.term === hard.term &&
      write.onPersisted.last === log.last.index &&
      write.onPersisted.epoch === log.epoch),
  'no message that requires a sync is sent immediately': (output) =>
    output.messages.every(({ message }) => !REQUIRES_SYNC[message.kind]),
  'only messages that require a sync wait for one': (output) =>
    output.messagesAfterSync.every(({ message }) => REQUIRES_SYNC[message.kind]),
  'only pre-vote messages have a term above the current one': ({
    messages,
    messagesAfterSync,
    heartbeat,
    state: { hard },
  }) =>
    [...messages, ...messagesAfterSync].every(
      ({ message: { kind, term } }) =>
        term <= hard.term || kind === 'PreVote' || kind === 'PreVoteReply',
    ) &&
    (heartbeat === null || heartbeat.term === hard.term),
  'a granted vote matches the vote in the hard state': ({ messagesAfterSync, state: { hard } }) =>
    messagesAfterSync.every(
      ({ to, message: m }) =>
        m.kind !== 'RequestVoteReply' || !m.granted || m.term < hard.term || hard.vote === to,
    ),
  'an acknowledgement covers only entries that are in the log': ({ messagesAfterSync, state }) =>
    messagesAfterSync.every(
      ({ message: m }) =>
        m.kind !== 'AppendEntriesReply' ||
        m.term < state.hard.term ||
        m.result === 'conflict' ||
        m.index <= state.log.last.index,
    ),
  'entries are applied in order and only once': ({ applyBatch, state }, before) =>
    (applyBatch?.upTo ?? before.applyingIndex) === state.applyingIndex &&
    (applyBatch === null ||
      applyBatch.entries.every((entry, i) => {
        const index = applyBatch.upTo - applyBatch.entries.length + 1 + i;
        const previous = Math.max(before.applyingIndex, applyBatch.install?.index ?? 0);
        return index > previous && entry.index === index && state.log.has(entry);
      })),
  'a log reset installs a snapshot that is ahead of the previous commit index': (
    { write, applyBatch, state },
    before,
  ) =>
    (write?.base ?? null) === null
      ? !applyBatch?.install
      : applyBatch?.install === state.snapshot &&
        write?.base?.index === applyBatch?.install?.index &&
        (write?.base?.index ?? 0) > before.commit,
  'the log base changes only through a compaction or reset in the output': (
    { compact, write, state: { log } },
    before,
  ) => log.base === (compact ?? write?.base ?? before.base),
  'a committed configuration is never lost': ({ state: { configurations } }, before) =>
    before.configurationIndex > before.commit ||
    configurations.some(({ index }) => index >= before.configurationIndex),
  'a removed node stays removed until a committed configuration includes it': ({ state }, before) =>
    !before.isRemoved ||
    state.status.isRemoved ||
    isMember(committedConfiguration(state).configuration, state.id),
  'TimeoutNow is sent only when the target has the whole log and it is committed':
    isTransferTargetCaughtUp,
  'a sole voter never steps down within its term': ({ state }, before) =>
    before.role !== 'leader' ||
    state.role.name === 'leader' ||
    state.hard.term > before.hard.term ||
    !isQuorum(state.configuration, (id) => id === state.id),
  'no proposal is accepted during a leadership transfer': rejectsProposalsDuringTransfer,
  'the next turn is due at a finite time in the future': ({ wakeAt, state }) =>
    wakeAt > state.now && wakeAt < Number.POSITIVE_INFINITY,
  'the status matches the state': ({ status, state }) => {
    const expected = Object.entries(buildStatus(state)) as [keyof RaftStatus, unknown][];
    return expected.every(([name, value]) => status[name] === value);
  },
});

function coversWholeLog({ base, entries }: LogWrite, last: Index): boolean {
  const from = base?.index ?? 0;
  return from + entries.length === last && entries.every(({ index }, i) => index === from + 1 + i);
}

/** Checks that new entries neither replace a committed entry nor leave a gap in the log. */
function startsAtValidIndex(
  before: StateSummary,
  entries: readonly { readonly index: Index }[],
): boolean {
  const from = entries[0]?.index ?? 0;
  return from > before.commit && from <= before.last.index + 1;
}

/** Invariants for a turn in which the node was, and remains, leader of the same term. */
const LEADERSHIP_INVARIANTS = Object.entries<
  Invariant<[Output, before: StateSummary, role: Leader]>
>({
  'a leader only appends to its log': ({ state: { log } }, before) =>
    log.epoch === before.epoch && log.has(before.last),
  'a membership change waits until the previous one and an entry of this term are committed': (
    { state },
    before,
  ) =>
    state.configurations.every(({ index }, i) => {
      const previous = state.configurations[i - 1]?.index ?? 0;
      return index <= before.last.index || (previous <= state.commit && hasCommittedInTerm(state));
    }),
  "no read on the leader waits for the leader's disk": ({ readable, state }) =>
    readable.every(({ index }) => index <= state.applyingIndex),
  'a slow leader starts a hand-over only if the other voters form a quorum': ({ state }, before) =>
    !state.transfer?.handOvers ||
    before.transferRound !== null ||
    state.configurations.some(({ configuration }) =>
      isQuorum(configuration, (id) => id !== state.id),
    ),
  'the heartbeat round never decreases': (_output, before, role) => before.round <= role.round,
  'a leader commits by counting replicas only for entries of its own term': ({ state }, before) =>
    state.commit === before.commit || hasCommittedInTerm(state),
  "a follower's match index never decreases": (_output, before, role) =>
    [...role.progress].every(([id, { match }]) => match >= (before.matches.get(id) ?? 0)),
});

/**
 * Checks that a leader accepts no proposals during a leadership transfer, except in the turn that
 * starts the transfer.
 */
function rejectsProposalsDuringTransfer(
  { accepted, state }: Output,
  before: StateSummary,
): boolean {
  const { transfer, settings, now } = state;
  if (transfer === null || accepted.length === 0) return true;
  if (transfer.handOvers > 0) return transfer.round !== before.transferRound;
  // This repeats the addition that gave the deadline, because a subtraction can round differently.
  return transfer.deadline >= now + settings.electionMsMax;
}

/**
 * Checks that a node that is still leader sends TimeoutNow only when the target has the whole log
 * and every entry is committed.
 */
function isTransferTargetCaughtUp({ messages, state }: Output): boolean {
  const { role, log, commit } = state;
  return messages.every(({ to, message }) => {
    if (message.kind !== 'TimeoutNow' || role.name !== 'leader') return true;
    return commit === log.last.index && role.progress.get(to)?.match === log.last.index;
  });
}

/** Duplicates a function of the Raft core, because a check must not rely on the code under test. */
function hasCommittedInTerm({ log, commit, hard }: RaftState): boolean {
  return log.termAt(commit) === hard.term;
}

function hasUncommittedConfiguration({ configurations, commit }: RaftState): boolean {
  return (configurations.at(-1)?.index ?? 0) > commit;
}
