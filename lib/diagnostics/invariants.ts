import { recordBytes } from '../raft/log/entry.ts';
import { allowedVersion, enabledVersion } from '../raft/membership/cluster-version.ts';
import { peersOf } from '../raft/membership/quorum.ts';
import { hasLostVote, latestConfiguration } from '../raft/state/configurations.ts';
import { canSend, type Progress } from '../raft/state/progress.ts';
import type { Leader, RaftState } from '../raft/state/state.ts';
import { InvariantViolation } from '../util/errors.ts';
import { formatState } from './format.ts';

/**
 * A property that must hold on a single node. Its key in the tables below is the message shown when
 * it fails. Properties that span nodes, such as election safety and log matching, are checked by
 * the simulator.
 */
export type Invariant<Args extends readonly unknown[]> = (...args: Args) => boolean;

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

export function checkState(state: RaftState): void {
  check(STATE_INVARIANTS, [state], state);
  const { role } = state;
  if (role.name !== 'leader') return;
  check(LEADER_INVARIANTS, [state, role], state);
  for (const [id, progress] of role.progress) {
    check(PROGRESS_INVARIANTS, [progress, state, role], state, `n${id}: `);
  }
}

/** @throws {InvariantViolation} naming the first invariant that does not hold. */
export function check<Args extends readonly unknown[]>(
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

/** Duplicates a function of the Raft core, because a check must not rely on the code under test. */
export function hasCommittedInTerm({ log, commit, hard }: RaftState): boolean {
  return log.termAt(commit) === hard.term;
}

function hasUncommittedConfiguration({ configurations, commit }: RaftState): boolean {
  return (configurations.at(-1)?.index ?? 0) > commit;
}
