import { recordBytes } from '../raft/log/entry.ts';
import type { Log } from '../raft/log/log.ts';
import { enabledVersion } from '../raft/membership/cluster-version.ts';
import { isMember, peersOf } from '../raft/membership/quorum.ts';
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
 * What one server must keep, each rule by a name that says it. What takes several servers to see (election safety,
 * log matching) is for whoever watches them all.
 */
type Invariant<Args extends readonly unknown[]> = (...args: Args) => boolean;

/** What must be remembered of a state to judge and explain the next one, because `step` edits it in place. */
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
    released: applyingIndex,
    electionDeadline,
    unpersistedSince,
    base,
    stored: persisted,
    last,
    epoch,
    windowFirst: firstCached,
    role: role.name,
    round: role.name === 'leader' ? role.round : 0,
    /** Whom a follower follows, and when it last heard a leader. */
    leader: role.name === 'follower' ? role.leader : null,
    heardAt: role.name === 'follower' ? role.lastContactAt : Number.NEGATIVE_INFINITY,
    /** Who has voted for a candidate. */
    voters: votes.flatMap(([voter, isGranted]) => (isGranted ? [voter] : [])),
    /** Of the effective configuration. */
    configurationIndex: latestConfiguration(state).index,
    isRemoved: state.status.isRemoved,
    matches: new Map(progress.map(([peer, { match }]) => [peer, match])),
  };
}

export type StateSummary = Readonly<ReturnType<typeof summarizeState>>;

/** @throws {InvariantViolation} naming the first rule that does not hold. */
export function checkStep(before: StateSummary, outcome: Output): void {
  checkState(outcome.state);
  const { state } = outcome;
  check(TURN_INVARIANTS, [outcome, before], state);
  const { role, hard } = state;
  const isSameLeadership = before.role === 'leader' && before.hard.term === hard.term;
  if (isSameLeadership && role.name === 'leader')
    check(LEADERSHIP_INVARIANTS, [outcome, before, role], state);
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
  // taking each pair apart would cost more than most rules do
  for (const invariant of invariants) {
    const holds = invariant[1];
    if (!holds(...args)) {
      throw new InvariantViolation(`${prefix}${invariant[0]}; but ${formatState(state)}`);
    }
  }
}

const STATE_INVARIANTS = Object.entries<Invariant<[RaftState]>>({
  'stored is at most last': ({ log }) => log.persisted <= lastIndex(log),
  'commit is at most last': ({ commit, log }) => commit <= lastIndex(log),
  'released is as far as the log is committed and stored': ({ applyingIndex, commit, log }) =>
    applyingIndex === Math.min(commit, log.persisted),
  'a snapshot stands for whatever the log has let go, and all that was released': (state) => {
    const { index } = state.log.base;
    return index === 0 || ((state.snapshot?.index ?? 0) >= index && index <= state.applyingIndex);
  },
  'the log holds whatever a snapshot stands for': ({ snapshot, log }) =>
    (snapshot?.index ?? 0) <= lastIndex(log),
  'no entry is of a term to come': ({ log, hard }) => log.last.term <= hard.term,
  'memory holds whatever is not stored': ({ log }) => log.firstCached <= log.persisted + 1,
  'only a vote of a term can be cast': ({ hard }) => hard.vote === null || hard.term > 0,
  'a candidate or leader has voted for itself': ({ role, hard, id }) =>
    (role.name !== 'candidate' && role.name !== 'leader') || hard.vote === id,
  'a server that does not lead has a deadline ahead': ({ role, now, electionDeadline }) =>
    role.name === 'leader' || electionDeadline > now,
  // who takes part
  'the latest configuration is effective': ({ configuration, configurations }) =>
    configurations.at(-1)?.configuration === configuration,
  'configurations rise, up to the end of the log': ({ configurations: all, log }) =>
    all.every(({ index }, i) => index > (all[i - 1]?.index ?? -1) && index <= lastIndex(log)),
  'only learners are promoted, and nobody is a voter and a learner': ({ configuration: now }) =>
    now.promoting.every((id) => now.learners.includes(id)) &&
    now.learners.every((id) => !now.voters.includes(id)),
  'what is switched on is spoken by every member that has told': ({ configuration: now }) =>
    now.members.every(({ version = enabledVersion(now) }) => version >= enabledVersion(now)),
  // what the log starts from may be of later than its place: that of a snapshot
  'what is switched on is never switched off': ({ configurations: [, ...all] }) =>
    all.every((current, i) => {
      const before = all[i - 1] ?? current;
      return enabledVersion(current.configuration) >= enabledVersion(before.configuration);
    }),
  // an office that is handed over
  'a transfer is given up in time': ({ transfer, now }) => !transfer || transfer.deadline > now,
  'only an office that was held is handed over': ({ transfer, hard }) =>
    !transfer || transfer.term <= hard.term,
  'who is told to stand has a name': ({ transfer }) =>
    !transfer?.sentTimeoutNow || transfer.to !== null,
});

const LEADER_INVARIANTS = Object.entries<Invariant<[state: RaftState, role: Leader]>>({
  'a leader has an entry of its own term at its end': ({ log, hard }) =>
    log.last.term === hard.term,
  'uncommittedBytes are those of the entries after commit': ({ log, commit }, role) =>
    role.uncommittedBytes === recordBytes(log.cached(commit + 1, lastIndex(log))),
  'a beat tells no more than is committed': (state, role) => role.announcedCommit <= state.commit,
  'reads are attached to a beat that was published, at an index that is committed': (
    { commit },
    { reads: { inflight }, round },
  ) => !inflight || (inflight.round <= round && inflight.index <= commit),
  'reads are attached only once an entry of the term is committed': (state, { reads }) =>
    !reads.inflight || hasCommittedInTerm(state),
  // who takes part
  'a leader replicates to every member but itself, and to nobody else but those that depart': (
    { configuration, id },
    { progress, departing },
  ) => {
    const peers = peersOf(configuration, id);
    const all = new Set([...peers, ...departing.keys()]);
    return (
      all.size === peers.length + departing.size &&
      all.size === progress.size &&
      [...all].every((peer) => progress.has(peer))
    );
  },
  'only learners catch up, each once': ({ configuration }, { catchUps }) =>
    catchUps.every(({ id }) => configuration.learners.includes(id)) &&
    new Set(catchUps.map(({ id }) => id)).size === catchUps.length,
  'nobody waits for a change that is complete': (state, { change }) =>
    !change || state.configuration.outgoing.length > 0 || hasUncommittedConfiguration(state),
  'a joint configuration is left as soon as it is committed': (state) =>
    state.configuration.outgoing.length === 0 ||
    !hasCommittedInTerm(state) ||
    hasUncommittedConfiguration(state),
  'a leader votes, until it is committed that it does not; then it hands over': (state) =>
    !hasLostVote(state) || state.transfer !== null,
  // what is known of a quorum
  'contact is not of the future': ({ now }, { lease }) =>
    lease.electedAt <= now && lease.confirmedAt <= now,
  'beats are noted in their order, and were published': ({ now }, { lease, round }) =>
    lease.unconfirmed.every((beat, i) => {
      const before = lease.unconfirmed[i - 1];
      const isLater = !before || (before.round < beat.round && before.sentAt <= beat.sentAt);
      return isLater && beat.round <= round && beat.sentAt <= now;
    }),
  'whoever was told to stand is remembered': ({ transfer, hard }, role) =>
    !transfer?.sentTimeoutNow || transfer.term !== hard.term || role.sentTimeoutNow,
});

const PROGRESS_INVARIANTS = Object.entries<
  Invariant<[of: Progress, state: RaftState, role: Leader]>
>({
  'match is less than next': ({ match, next }) => match < next,
  'next is at most one past the end': ({ next }, { log }) => next <= lastIndex(log) + 1,
  'nobody answers a beat to come': (progress, _state, role) => progress.round <= role.round,
  'nobody is heard in the future': (progress, state) => progress.lastContactAt <= state.now,
  'inflightBytes are those of the messages in flight': ({ inflight, inflightBytes }) =>
    inflightBytes === inflight.reduce((sum, { bytes }) => sum + bytes, 0),
  'messages in flight are as many as may be': ({ inflight }, { settings }) =>
    inflight.length <= settings.inflightMessagesMax,
  'messages in flight end after match, rise, and end before next': ({ match, next, inflight }) =>
    inflight.every(({ last }, i) => last > (inflight[i - 1]?.last ?? match)) &&
    (inflight.at(-1)?.last ?? next - 1) === next - 1,
  'a snapshot is on its way to whoever waits for one, and the log goes on where it ends': (
    { mode, pendingSnapshot },
    { log },
  ) => mode !== 'snapshot' || (pendingSnapshot > 0 && pendingSnapshot >= log.base.index),
  'what is kept for a follower after its snapshot is in the log, and missing there': (
    { mode, pendingSnapshot, match },
    { log },
  ) =>
    mode === 'snapshot' ||
    pendingSnapshot === 0 ||
    (pendingSnapshot > match && pendingSnapshot <= lastIndex(log)),
  'a probe has nothing else in flight': ({ mode, inflight }) =>
    mode === 'replicate' || inflight.length === 0,
  'only a probe waits for its answer': ({ mode, probeSent }) => mode === 'probe' || !probeSent,
  'whoever lacks entries and has room was sent some': (progress, { log, settings }) =>
    progress.next > lastIndex(log) || !canSend(progress, settings),
});

const TURN_INVARIANTS = Object.entries<Invariant<[Output, before: StateSummary]>>({
  'time never goes back': ({ state }, before) => before.now <= state.now,
  'the term never falls': ({ state }, before) => before.hard.term <= state.hard.term,
  'a vote stands as long as its term': ({ state }, { hard }) =>
    hard.term !== state.hard.term || hard.vote === null || hard.vote === state.hard.vote,
  'commit never falls': ({ state }, before) => before.commit <= state.commit,
  'what was committed is never replaced': ({ state }, before) =>
    state.log.last.index >= before.commit && state.log.persisted >= before.released,
  'entries are replaced only in a new epoch of the log': ({ state: { log } }, before) =>
    log.epoch !== before.epoch || log.has(before.last),
  'what replaces entries is not stored yet, unless it is a snapshot': (
    { write, state: { log } },
    before,
  ) =>
    log.epoch === before.epoch ||
    log.persisted === write?.base?.index ||
    log.persisted < (write?.entries[0]?.index ?? 0),
  'memory lets go of nothing that is not released': ({ state: { log, applyingIndex } }, before) =>
    log.firstCached <= Math.max(before.windowFirst, applyingIndex + 1),
  'a new term or vote is written down in its turn': ({ write, state: { hard } }, before) =>
    (hard.term === before.hard.term && hard.vote === before.hard.vote) || write?.hard === hard,
  'new entries are written down in their turn, to the end of the log': (
    { write, state: { log } },
    before,
  ) =>
    (log.epoch === before.epoch && log.last.index === before.last.index) ||
    (write?.entries.at(-1)?.index === log.last.index &&
      startsAtValidIndex(before, write.entries)) ||
    (write?.base !== undefined && coversWholeLog(write, log.last.index)),
  'a receipt speaks of the state that its write left': ({ write, state: { log, hard } }) =>
    write === null ||
    (write.onPersisted.term === hard.term &&
      write.onPersisted.last === log.last.index &&
      write.onPersisted.epoch === log.epoch),
  'free mail is free': (outcome) =>
    outcome.messages.every(({ message }) => !REQUIRES_SYNC[message.kind]),
  'sworn mail is sworn': (outcome) =>
    outcome.messagesAfterSync.every(({ message }) => REQUIRES_SYNC[message.kind]),
  'nobody speaks for a term ahead of its own, but to ask before an election': ({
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
  'a vote that is granted is the vote that is cast': ({ messagesAfterSync, state: { hard } }) =>
    messagesAfterSync.every(
      ({ to, message: m }) =>
        m.kind !== 'RequestVoteReply' || !m.granted || m.term < hard.term || hard.vote === to,
    ),
  'an acknowledgement is of entries that are in the log': ({ messagesAfterSync, state }) =>
    messagesAfterSync.every(
      ({ message: m }) =>
        m.kind !== 'AppendEntriesReply' ||
        m.term < state.hard.term ||
        m.result === 'conflict' ||
        m.index <= state.log.last.index,
    ),
  'entries are released in order, none twice': ({ applyBatch, state }, before) =>
    (applyBatch?.upTo ?? before.released) === state.applyingIndex &&
    (applyBatch === null ||
      applyBatch.entries.every((entry, i) => {
        const index = applyBatch.upTo - applyBatch.entries.length + 1 + i;
        const previous = Math.max(before.released, applyBatch.install?.index ?? 0);
        return index > previous && entry.index === index && state.log.has(entry);
      })),
  'a log begins anew after a snapshot of more than was committed, which is installed': (
    { write, applyBatch, state },
    before,
  ) =>
    (write?.base ?? null) === null
      ? !applyBatch?.install
      : applyBatch?.install === state.snapshot &&
        write?.base?.index === applyBatch?.install?.index &&
        (write?.base?.index ?? 0) > before.commit,
  'the log lets go only of what it says, in its turn': (
    { compact, write, state: { log } },
    before,
  ) => log.base === (compact ?? write?.base ?? before.base),
  'a committed configuration stays': ({ state: { configurations } }, before) =>
    before.configurationIndex > before.commit ||
    configurations.some(({ index }) => index >= before.configurationIndex),
  'who was removed stays so until it is a member again for good': ({ state }, before) =>
    !before.isRemoved ||
    state.status.isRemoved ||
    isMember(committedConfiguration(state).configuration, state.id),
  'who is told to stand holds all, and all is committed': isTransferTargetCaughtUp,
  'who hands over takes nothing new': rejectsProposalsDuringTransfer,
  'the next turn is due after this one': ({ wakeAt, state }) =>
    wakeAt > state.now && wakeAt < Number.POSITIVE_INFINITY,
  'the view shows the state': ({ status, state }) => {
    const expected = Object.entries(buildStatus(state)) as [keyof RaftStatus, unknown][];
    return expected.every(([name, value]) => status[name] === value);
  },
});

function coversWholeLog({ base, entries }: LogWrite, last: Index): boolean {
  const from = base?.index ?? 0;
  return from + entries.length === last && entries.every(({ index }, i) => index === from + 1 + i);
}

function startsAtValidIndex(
  before: StateSummary,
  entries: readonly { readonly index: Index }[],
): boolean {
  const from = entries[0]?.index ?? 0;
  return from > before.commit && from <= before.last.index + 1;
}

const LEADERSHIP_INVARIANTS = Object.entries<
  Invariant<[Output, before: StateSummary, role: Leader]>
>({
  'a leader only appends to its log': ({ state: { log } }, before) =>
    log.epoch === before.epoch && log.has(before.last),
  'a leader changes who takes part only once the change before is committed, and an entry of its term':
    ({ state }, before) =>
      state.configurations.every(({ index }, i) => {
        const previous = state.configurations[i - 1]?.index ?? 0;
        return (
          index <= before.last.index || (previous <= state.commit && hasCommittedInTerm(state))
        );
      }),
  'no read at a leader waits for its disk': ({ readable, state }) =>
    readable.every(({ index }) => index <= state.applyingIndex),
  'rounds never fall': (_outcome, before, role) => before.round <= role.round,
  'a leader commits by counting only entries of its own term': ({ state }, before) =>
    state.commit === before.commit || hasCommittedInTerm(state),
  'no match is taken back': (_outcome, before, role) =>
    [...role.progress].every(([id, { match }]) => match >= (before.matches.get(id) ?? 0)),
});

/** Nothing is proposed to a leader that has begun to hand over, but in the turn in which it begins. */
function rejectsProposalsDuringTransfer({ accepted, state }: Output): boolean {
  const { transfer, settings, now } = state;
  if (transfer === null || accepted.length === 0) return true;
  return transfer.deadline - settings.electionMsMax >= now;
}

/** Only who holds all, when all is committed, is told to stand: at least by a leader that stays. */
function isTransferTargetCaughtUp({ messages, state }: Output): boolean {
  const { role, log, commit } = state;
  return messages.every(({ to, message }) => {
    if (message.kind !== 'TimeoutNow' || role.name !== 'leader') return true;
    return commit === log.last.index && role.progress.get(to)?.match === log.last.index;
  });
}

function lastIndex({ last }: Log): Index {
  return last.index;
}

// not asked of the core, which they judge

function hasCommittedInTerm({ log, commit, hard }: RaftState): boolean {
  return log.termAt(commit) === hard.term;
}

/** The effective configuration is not committed yet. */
function hasUncommittedConfiguration({ configurations, commit }: RaftState): boolean {
  return (configurations.at(-1)?.index ?? 0) > commit;
}
