import type { Snapshot } from '../../raft/log/snapshot.ts';
import type { Envelope, Message } from '../../raft/message.ts';
import type { Output } from '../../raft/output.ts';
import type { Capacity } from '../../raft/state/capacity.ts';
import type { Progress } from '../../raft/state/progress.ts';
import type { Leader, RaftState } from '../../raft/state/state.ts';
import type { EntryId } from '../../raft/types.ts';

/**
 * Returns a 32-bit hash of a turn's output and of the state after the turn. The recorder stores it
 * with each turn, and a replay compares it to detect the first turn that differs.
 *
 * It omits the wording of messages, and what never changes or is derived from the rest: the settings,
 * the members and the status.
 */
export function computeDigest(output: Output): number {
  const hash = new Hash();
  addState(hash, output.state);
  addEffects(hash, output);
  addResults(hash, output);
  return hash.value;
}

function addState(hash: Hash, state: RaftState): void {
  const { hard, log, role, transfer, failover } = state;
  hash.add(state.id).add(state.wasMember).add(state.now).add(state.random);
  hash.add(hard.term).add(hard.vote).add(state.commit).id(state.leaderCommit);
  hash.add(state.applyingIndex).add(state.retentionIndex).add(state.limitIndex);
  hash.add(state.electionDeadline);
  hash.add(state.unpersistedSince).add(state.clockAt);
  hash.id(log.base).id(log.last).add(log.persisted).add(log.epoch).add(log.firstCached);
  for (const { term, first } of log.terms) hash.add(term).add(first);
  for (const { index } of state.configurations) hash.add(index);
  addSnapshot(hash, state.snapshot);
  hash.ids(failover.connected).add(failover.leaseGrantedAt).add(failover.lostLink?.at);
  hash.add(failover.isLeaderSuspected).add(failover.campaignAt).add(failover.suspendedUntil);
  hash
    .ids(state.runningPeers)
    .add(state.mayLeaderBeBusy)
    .ids(state.emptyPeers ?? undefined);
  hash.add(state.hardStateSince).add(state.handOvers.count).add(state.handOvers.forgetAt);
  hash.add(state.missedPing?.peer).add(state.missedPing?.at).add(state.missedPing?.congestedAt);
  hash.add(state.congestedUntil);
  addCapacity(hash, state.capacity);
  if (transfer) {
    hash.add(transfer.to).ids(transfer.requestIds).add(transfer.term).add(transfer.deadline);
    hash.add(transfer.round).add(transfer.sentTimeoutNow).add(transfer.handOvers);
  }
  hash.tag(role.name);
  if (role.name === 'follower') hash.add(role.leader).add(role.lastContactAt);
  else if (role.name === 'leader') addLeader(hash, role);
  else for (const [id, isGranted] of role.votes) hash.add(id).add(isGranted);
}

function addCapacity(hash: Hash, capacity: Capacity): void {
  const { room, held, unmeasured, readyIndex, delayedAcks } = capacity;
  hash.add(readyIndex).add(room?.writable);
  if (room)
    hash.add(room.measuredIndex).add(room.largestWrite).add(room.isExhausted).add(room.isNeeded);
  for (const { prev, entries, commit } of held) hash.id(prev).add(entries.length).add(commit);
  for (const { last, bytes } of unmeasured) hash.add(last).add(bytes);
  for (const { to, term, index, dueIndex } of delayedAcks)
    hash.add(to).add(term).add(index).add(dueIndex);
}

function addLeader(hash: Hash, leader: Leader): void {
  const { reads, lease, change, linkCheck, pace } = leader;
  hash.add(leader.round).add(leader.nextHeartbeatAt).add(leader.lastHeartbeatAt);
  hash.add(leader.announcedCommit).add(leader.uncommittedBytes).add(leader.sentTimeoutNow);
  hash.add(change?.requestId).add(change?.index).add(linkCheck.round).add(linkCheck.sentAt);
  hash.ids(reads.waiting).add(reads.broadcastAt).ids(reads.fastQuorum);
  hash.add(reads.inflight?.round).add(reads.inflight?.index).ids(reads.inflight?.requestIds);
  hash.add(lease.electedAt).add(lease.confirmedAt).add(lease.confirmedRound);
  hash.add(lease.firstRound).add(lease.lastReadAt);
  hash.add(pace.loopLagMs).add(pace.diskLagMs).add(pace.sampledAt).add(pace.lastIndex);
  hash.add(pace.ownWrite?.index).add(pace.ownWrite?.startedAt).add(pace.othersMs);
  hash.add(pace.othersWrite?.index).add(pace.othersWrite?.startedAt);
  for (const { round, sentAt } of lease.unconfirmed) hash.add(round).add(sentAt);
  for (const [id, progress] of leader.progress) addProgress(hash.add(id), progress);
  for (const [id, until] of leader.departing) hash.add(id).add(until);
  for (const { id, round, match, target, startedAt } of leader.catchUps) {
    hash.add(id).add(round).add(match).add(target).add(startedAt);
  }
}

function addProgress(hash: Hash, progress: Progress): void {
  hash.tag(progress.mode).add(progress.match).add(progress.next).add(progress.probeSent);
  hash.add(progress.loading).add(progress.pendingSnapshot).add(progress.snapshotAttempts);
  hash.add(progress.inflightBytes).add(progress.sentAt).add(progress.sentAtRound);
  hash.add(progress.lastContactAt).add(progress.round).add(progress.missedHeartbeats);
  hash.add(progress.ackedIndex).add(progress.ackedAtRound).add(progress.regressedSince);
  hash.add(progress.deliveredAt).add(progress.bytesInTransit).add(progress.hasSendFailed);
  hash.add(progress.readyIndex).add(progress.readyAt);
  for (const { last, bytes } of progress.inflight) hash.add(last).add(bytes);
}

function addSnapshot(hash: Hash, snapshot: Snapshot | null): void {
  hash.id(snapshot);
  if (!snapshot) return;
  hash
    .add(snapshot.configurationIndex)
    .add(snapshot.rev)
    .add(snapshot.bytes)
    .add(snapshot.checksum);
}

/** Adds what the turn writes, sends and applies. */
function addEffects(hash: Hash, output: Output): void {
  const { write, heartbeat, applyBatch } = output;
  hash.add(output.wakeAt).id(output.compact);
  if (write) {
    const { term, last, epoch } = write.onPersisted;
    hash.id(write.base).add(write.hard?.term).add(write.hard?.vote).add(write.entries.length);
    hash.add(term).add(last).add(epoch);
  }
  if (heartbeat) addMessage(hash, heartbeat);
  addEnvelopes(hash, output.messages);
  addEnvelopes(hash, output.messagesAfterSync);
  if (applyBatch)
    addSnapshot(hash.add(applyBatch.upTo).add(applyBatch.entries.length), applyBatch.install);
  for (const { to, from, bytesMax } of output.loads) hash.add(to).add(from).add(bytesMax);
  for (const action of output.snapshotActions) {
    hash.tag(action.kind);
    if (action.kind !== 'send') addMessage(hash.add(action.from), action.message);
    else addSnapshot(hash.add(action.to).add(action.term).add(action.attempt), action.snapshot);
  }
}

/** Adds what the turn reports to clients and operators. */
function addResults(hash: Hash, output: Output): void {
  for (const { requestIds, first, term } of output.accepted)
    hash.ids(requestIds).add(first).add(term);
  for (const { requestIds, reason, leader } of output.rejected)
    hash.ids(requestIds).tag(reason).add(leader);
  for (const { requestIds, index } of output.readable) hash.ids(requestIds).add(index);
  for (const { requestIds, leader, term } of output.transferred)
    hash.ids(requestIds).add(leader).add(term);
  for (const { requestId, index } of output.reconfigured) hash.add(requestId).add(index);
  for (const { id, ackedIndex } of output.logRegressions) hash.add(id).add(ackedIndex);
  hash.add(output.protocolErrors.length).add(output.warnings.length);
}

function addEnvelopes(hash: Hash, envelopes: readonly Envelope[]): void {
  hash.add(envelopes.length);
  for (const { from, to, message } of envelopes) addMessage(hash.add(from).add(to), message);
}

function addMessage(hash: Hash, m: Message): Hash {
  hash.tag(m.kind).add(m.term);
  switch (m.kind) {
    case 'PreVote':
      return hash.id(m.last);
    case 'RequestVote':
      return hash.id(m.last).add(m.isTransfer);
    case 'PreVoteReply':
    case 'RequestVoteReply':
      return hash.add(m.granted);
    case 'AppendEntries':
      return hash.id(m.prev).add(m.entries.length).add(m.commit);
    case 'AppendEntriesReply':
      return m.result === 'matched'
        ? hash.add(m.index).add(m.notReady)
        : hash.add(m.rejected).id(m.hint);
    case 'Heartbeat':
      return hash.id(m.commit).add(m.round).add(m.withoutLease);
    case 'HeartbeatReply':
      return hash.add(m.round).id(m.last);
    case 'InstallSnapshot':
      addSnapshot(hash, m.snapshot);
      return hash.add(m.offset).add(m.chunk.length);
    case 'InstallSnapshotReply':
      return hash.add(m.index).add(m.checksum).add(m.offset).add(m.granted).tag(m.result);
    case 'TimeoutNow':
      return hash.add(m.handOvers);
  }
}

const FACTOR = 0x9e3779b1;
/** These stand for values that are not numbers. No field has one of them as a number. */
const [ABSENT, TRUE] = [-0.25, -0.75];
const float = new Float64Array(1);
const halves = new Int32Array(float.buffer);

/** A 32-bit hash of a sequence of values. It runs on every recorded turn, so it allocates nothing. */
class Hash {
  #state = 1;

  get value(): number {
    return this.#state >>> 0;
  }

  /** `false`, `null` and `undefined` count as the same value, since a recording may confuse them. */
  add(value: number | boolean | null | undefined): this {
    float[0] = typeof value === 'number' ? value : value ? TRUE : ABSENT;
    const half = Math.imul(this.#state ^ (halves[0] as number), FACTOR);
    const full = Math.imul(half ^ (half >>> 15) ^ (halves[1] as number), FACTOR);
    this.#state = full ^ (full >>> 13);
    return this;
  }

  id(id: EntryId | null | undefined): this {
    return this.add(id?.index).add(id?.term);
  }

  /** Adds only the length and the last item of a list, because it can be long. */
  ids(values: readonly number[] | undefined): this {
    return this.add(values?.length).add(values?.at(-1));
  }

  /** Adds a name such as a message kind. It hashes only the length and two letters, for speed. */
  tag(name: string): this {
    return this.add((name.length << 16) | (name.charCodeAt(0) << 8) | name.charCodeAt(3));
  }
}
