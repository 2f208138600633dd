import type { Input } from '../../raft/input.ts';
import type { Log, TermStart } from '../../raft/log/log.ts';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import type { Envelope, Message } from '../../raft/message.ts';
import type {
  AcceptedProposals,
  ApplyBatch,
  LogRegression,
  LogWrite,
  Output,
  RaftRejectionReason,
  RejectedRequests,
  SnapshotAction,
} from '../../raft/output.ts';
import type { CatchUp, Progress } from '../../raft/state/progress.ts';
import type {
  FailoverState,
  Leader,
  LeaderLease,
  LeadershipTransfer,
  RaftRole,
  RaftState,
  ReadIndexState,
} from '../../raft/state/state.ts';
import type { ConfigurationAt, EntryId, HardState } from '../../raft/types.ts';
import { hashScalar, hashString, list, map, mix, numbers, object, scalar, tag } from './hashers.ts';

const { imul } = Math;

/**
 * Returns a 32-bit hash of a turn's output and of the state after the turn. The recorder stores it
 * with each turn, and a replay compares it to detect the first turn that differs.
 *
 * An object's hash is the weighted sum of its fields. The numbers in this file are the weights, and
 * they are part of the recording format: keep them when you rename a field or a tag. Hashing a new
 * field requires a new format. Settings, configurations and the status are omitted, because they
 * never change or are derived from the rest.
 */
export function computeDigest(output: Output): number {
  const { base, last, persisted, epoch, firstCached } = output.state.log;
  const boundsHash = mix(mix(mix(base.index, base.term), last.index), last.term);
  const log = mix(mix(mix(boundsHash, persisted), epoch), firstCached);
  return (
    (mix(log, hashState(output.state)) + hashOutput(output) + hashTexts(output, actualLength)) >>> 0
  );
}

/**
 * The assumed maximum length of an error, warning or rejection detail in any version that wrote a
 * recording.
 */
const TEXT_LENGTH_MAX = 512;
/**
 * The maximum number of distinct texts whose lengths `compareDigest` searches for. It tries
 * `TEXT_LENGTH_MAX ** n` digests for n texts, so this must stay small.
 */
const SEARCHED_TEXTS_MAX = 2;

/**
 * Compares the digest of a replayed turn with the recorded one.
 *
 * The digest includes the length of each human-readable text in the output: errors, warnings and
 * rejection details. Their wording can change between versions, so if the digests differ, this
 * function searches for text lengths that give the recorded digest. The turn matches if it finds
 * them.
 *
 * @returns `unknown` if the digests differ and the output has too many distinct texts to search.
 */
export function compareDigest(output: Output, recorded: number): 'match' | 'mismatch' | 'unknown' {
  if (computeDigest(output) === recorded) return 'match';
  const { protocolErrors, warnings, rejected } = output;
  const texts = [
    ...new Set([...protocolErrors, ...warnings, ...rejected.flatMap(({ detail }) => detail ?? [])]),
  ];
  if (texts.length > SEARCHED_TEXTS_MAX) return 'unknown';
  // The digest is a sum, so the search needs to recompute only the part that has the texts.
  const lengths = texts.map(({ length }) => length);
  const lengthOf = (text: string): number => lengths[texts.indexOf(text)] as number;
  const target = (recorded - computeDigest(output) + hashTexts(output, lengthOf)) | 0;
  const search = (from: number): boolean => {
    if (from === texts.length) return hashTexts(output, lengthOf) === target;
    for (let length = 1; length <= TEXT_LENGTH_MAX; length += 1) {
      lengths[from] = length;
      if (search(from + 1)) return true;
    }
    return false;
  };
  return search(0) ? 'match' : 'mismatch';
}

const ROLE_WEIGHTS: Readonly<Record<RaftRole['name'], number>> = {
  follower: 8,
  precandidate: 12,
  candidate: 9,
  leader: 6,
};

const MODE_WEIGHTS: Readonly<Record<Progress['mode'], number>> = {
  probe: 5,
  replicate: 9,
  snapshot: 8,
};

const MESSAGE_WEIGHTS: Readonly<Record<Message['kind'], number>> = {
  PreVote: 7,
  PreVoteReply: 12,
  RequestVote: 11,
  RequestVoteReply: 16,
  AppendEntries: 13,
  AppendEntriesReply: 18,
  Heartbeat: 9,
  HeartbeatReply: 14,
  InstallSnapshot: 15,
  InstallSnapshotReply: 20,
  TimeoutNow: 10,
};

const RESULT_WEIGHTS: Readonly<
  Record<Message<'AppendEntriesReply' | 'InstallSnapshotReply'>['result'], number>
> = { matched: 7, conflict: 8, continue: 8, resume: 6, complete: 8 };

const SNAPSHOT_ACTION_WEIGHTS: Readonly<Record<SnapshotAction['kind'], number>> = {
  send: 4,
  chunk: 5,
  reply: 5,
};

const PERSIST_ACK_WEIGHTS: Readonly<Record<LogWrite['onPersisted']['kind'], number>> = {
  LogPersisted: 6,
};

const REJECTION_WEIGHTS: Readonly<Record<RaftRejectionReason, number>> = {
  NotLeader: 9,
  Busy: 4,
  Transferring: 12,
  ConfigInProgress: 16,
  BadChange: 9,
  NotAMember: 10,
  NotReady: 8,
  TransferReplaced: 16,
  TransferUnknown: 15,
};

function hashState(state: RaftState): number {
  return (
    (mix(2, state.id) +
      list(14, state.configurations, hashConfigurationAt) +
      scalar(12, state.wasMember) +
      mix(3, state.now) +
      mix(6, state.random) +
      object(4, state.hard, hashHardState) +
      object(3, state.log, hashLog) +
      mix(6, state.commit) +
      object(11, state.leaderCommit, hashEntryId) +
      mix(8, state.applyingIndex) +
      object(8, state.snapshot, hashSnapshot) +
      mix(8, state.retentionIndex) +
      object(4, state.role, hashRole) +
      mix(16, state.electionDeadline) +
      scalar(13, state.unpersistedSince) +
      mix(7, state.clockAt) +
      object(8, state.transfer, hashTransfer) +
      (state.settings.usesLegacyRules ? 0 : hashFormat8Fields(state))) |
    0
  );
}

/** Hashes the parts of the state that the digests of format 7 do not cover. */
function hashFormat8Fields({ role, failover }: RaftState): number {
  const common = object(21, failover, hashFailover);
  if (role.name !== 'leader') return common;
  const { confirmedRound, firstRound, lastReadAt } = role.lease;
  return (
    (common +
      mix(14, confirmedRound) +
      mix(10, firstRound) +
      mix(15, lastReadAt) +
      map(17, role.progress, hashDelivery) +
      object(19, role.linkCheck, hashSentHeartbeat)) |
    0
  );
}

function hashFailover(failover: FailoverState): number {
  return (
    (numbers(9, failover.connected) +
      mix(14, failover.leaseGrantedAt) +
      scalar(8, failover.lostLink?.at) +
      scalar(17, failover.isLeaderSuspected) +
      mix(10, failover.campaignAt) +
      mix(15, failover.suspendedUntil)) |
    0
  );
}

function hashDelivery({ deliveredAt, bytesInTransit, hasSendFailed }: Progress): number {
  return (mix(11, deliveredAt) + mix(14, bytesInTransit) + scalar(13, hasSendFailed)) | 0;
}

function hashConfigurationAt(at: ConfigurationAt): number {
  return mix(5, at.index) | 0;
}

function hashHardState(hard: HardState): number {
  return (mix(4, hard.term) + scalar(4, hard.vote)) | 0;
}

function hashEntryId(id: EntryId): number {
  return (mix(5, id.index) + mix(4, id.term)) | 0;
}

function hashLog(log: Log): number {
  return (
    (object(4, log.base, hashEntryId) +
      object(4, log.last, hashEntryId) +
      mix(6, log.persisted) +
      list(5, log.terms, hashTermStart) +
      mix(5, log.epoch)) |
    0
  );
}

function hashTermStart(start: TermStart): number {
  return (mix(4, start.term) + mix(5, start.first)) | 0;
}

function hashSnapshot(snapshot: Snapshot): number {
  return (
    (mix(5, snapshot.index) +
      mix(4, snapshot.term) +
      scalar(18, snapshot.configurationIndex) +
      mix(3, snapshot.rev) +
      mix(5, snapshot.bytes) +
      mix(8, snapshot.checksum)) |
    0
  );
}

function hashTransfer(transfer: LeadershipTransfer): number {
  return (
    (scalar(2, transfer.to) +
      numbers(6, transfer.requestIds) +
      mix(4, transfer.term) +
      mix(5, transfer.deadline) +
      mix(5, transfer.round) +
      scalar(6, transfer.sentTimeoutNow)) |
    0
  );
}

function hashRole(role: RaftRole): number {
  const common = tag(4, ROLE_WEIGHTS[role.name]);
  switch (role.name) {
    case 'follower':
      return (common + scalar(6, role.leader) + mix(7, role.lastContactAt)) | 0;
    case 'precandidate':
    case 'candidate':
      return (common + map(5, role.votes, hashScalar)) | 0;
    case 'leader':
      return (common + hashLeader(role)) | 0;
  }
}

function hashLeader(leader: Leader): number {
  return (
    (map(8, leader.progress, hashProgress) +
      mix(5, leader.round) +
      mix(6, leader.nextHeartbeatAt) +
      mix(10, leader.lastHeartbeatAt) +
      mix(4, leader.announcedCommit) +
      mix(16, leader.uncommittedBytes) +
      object(5, leader.reads, hashReads) +
      object(6, leader.change, hashChange) +
      list(8, leader.catchUps, hashCatchUp) +
      map(9, leader.departing, hashScalar) +
      object(7, leader.lease, hashLeaderLease) +
      scalar(12, leader.sentTimeoutNow)) |
    0
  );
}

function hashProgress(progress: Progress): number {
  return (
    (tag(4, MODE_WEIGHTS[progress.mode]) +
      mix(5, progress.match) +
      mix(4, progress.next) +
      scalar(7, progress.probeSent) +
      scalar(7, progress.loading) +
      mix(7, progress.pendingSnapshot) +
      mix(8, progress.snapshotAttempts) +
      list(8, progress.inflight, hashInflight) +
      mix(13, progress.inflightBytes) +
      mix(6, progress.sentAt) +
      mix(9, progress.sentAtRound) +
      mix(7, progress.lastContactAt) +
      mix(5, progress.round) +
      mix(6, progress.missedHeartbeats) +
      mix(4, progress.ackedIndex) +
      mix(9, progress.ackedAtRound) +
      mix(10, progress.regressedSince)) |
    0
  );
}

function hashInflight(batch: Progress['inflight'][number]): number {
  return (mix(4, batch.last) + mix(5, batch.bytes)) | 0;
}

function hashReads(reads: ReadIndexState): number {
  return (
    (numbers(7, reads.waiting) +
      object(8, reads.inflight, hashReadRound) +
      mix(8, reads.broadcastAt) +
      numbers(5, reads.fastQuorum)) |
    0
  );
}

function hashReadRound(reads: NonNullable<ReadIndexState['inflight']>): number {
  return (mix(5, reads.round) + mix(5, reads.index) + numbers(6, reads.requestIds)) | 0;
}

function hashChange(change: NonNullable<Leader['change']>): number {
  return (mix(5, change.requestId) + mix(5, change.index)) | 0;
}

function hashCatchUp(catchUp: CatchUp): number {
  return (
    (mix(2, catchUp.id) +
      mix(5, catchUp.round) +
      mix(5, catchUp.match) +
      mix(6, catchUp.target) +
      mix(9, catchUp.startedAt)) |
    0
  );
}

function hashLeaderLease(lease: LeaderLease): number {
  return (
    (mix(9, lease.electedAt) +
      mix(2, lease.confirmedAt) +
      list(5, lease.unconfirmed, hashSentHeartbeat)) |
    0
  );
}

function hashSentHeartbeat(heartbeat: LeaderLease['unconfirmed'][number]): number {
  return (mix(5, heartbeat.round) + mix(6, heartbeat.sentAt)) | 0;
}

/** Hashes the fields of an output that contain no human-readable text. */
function hashOutput(output: Output): number {
  return (
    (object(5, output.write, hashWrite) +
      object(4, output.heartbeat, hashMessage) +
      list(4, output.messages, hashEnvelope) +
      list(5, output.messagesAfterSync, hashEnvelope) +
      list(8, output.accepted, hashAccepted) +
      list(12, output.reconfigured, hashReconfigured) +
      list(11, output.transferred, hashTransferred) +
      list(8, output.readable, hashReadable) +
      object(7, output.applyBatch, hashApplyBatch) +
      list(5, output.loads, hashLoad) +
      list(9, output.snapshotActions, hashSnapshotAction) +
      object(7, output.compact, hashEntryId) +
      list(9, output.logRegressions, hashLogRegression) +
      mix(6, output.wakeAt)) |
    0
  );
}

/** Hashes the fields of an output that contain human-readable text. */
function hashTexts(
  { protocolErrors, warnings, rejected }: Output,
  lengthOf: (text: string) => number,
): number {
  if (protocolErrors.length + warnings.length + rejected.length === 0) return 0;
  const hashText = (text: string): number => hashString(lengthOf(text));
  const hashRejection = (rejection: RejectedRequests): number =>
    (numbers(6, rejection.requestIds) +
      tag(6, REJECTION_WEIGHTS[rejection.reason]) +
      scalar(6, rejection.leader) +
      object(3, rejection.detail, hashText)) |
    0;
  return (
    (list(6, protocolErrors, hashText) +
      list(7, warnings, hashText) +
      list(7, rejected, hashRejection)) |
    0
  );
}

function actualLength(text: string): number {
  return text.length;
}

function hashWrite(write: LogWrite): number {
  return (
    (object(4, write.base, hashEntryId) +
      object(4, write.hard, hashHardState) +
      imul(7, write.entries.length) +
      object(7, write.onPersisted, hashPersistAck)) |
    0
  );
}

function hashPersistAck(ack: Input<'LogPersisted'>): number {
  return (
    (tag(4, PERSIST_ACK_WEIGHTS[ack.kind]) +
      mix(4, ack.term) +
      mix(4, ack.last) +
      mix(5, ack.epoch)) |
    0
  );
}

function hashEnvelope(envelope: Envelope): number {
  return (
    (mix(4, envelope.from) + mix(2, envelope.to) + object(7, envelope.message, hashMessage)) | 0
  );
}

function hashMessage(m: Message): number {
  const common = tag(4, MESSAGE_WEIGHTS[m.kind]) + mix(4, m.term);
  switch (m.kind) {
    case 'PreVote':
      return (common + object(4, m.last, hashEntryId)) | 0;
    case 'PreVoteReply':
    case 'RequestVoteReply':
      return (common + scalar(7, m.granted)) | 0;
    case 'RequestVote':
      return (common + object(4, m.last, hashEntryId) + scalar(10, m.isTransfer)) | 0;
    case 'AppendEntries':
      return (
        (common + object(4, m.prev, hashEntryId) + imul(7, m.entries.length) + mix(6, m.commit)) | 0
      );
    case 'AppendEntriesReply':
      return (common + hashAppendResult(m)) | 0;
    case 'Heartbeat':
      return (
        (common + object(6, m.commit, hashEntryId) + mix(5, m.round) + scalar(12, m.withoutLease)) |
        0
      );
    case 'HeartbeatReply':
      return (common + mix(5, m.round) + object(4, m.last, hashEntryId)) | 0;
    case 'InstallSnapshot':
      return (
        (common +
          object(8, m.snapshot, hashSnapshot) +
          mix(6, m.offset) +
          imul(5, m.chunk.length)) |
        0
      );
    case 'InstallSnapshotReply':
      return (
        (common +
          mix(5, m.index) +
          mix(8, m.checksum) +
          mix(6, m.offset) +
          mix(7, m.granted) +
          tag(6, RESULT_WEIGHTS[m.result])) |
        0
      );
    case 'TimeoutNow':
      return common | 0;
  }
}

function hashAppendResult(m: Message<'AppendEntriesReply'>): number {
  const common = tag(6, RESULT_WEIGHTS[m.result]);
  switch (m.result) {
    case 'matched':
      return (common + mix(5, m.index)) | 0;
    case 'conflict':
      return (common + mix(8, m.rejected) + object(4, m.hint, hashEntryId)) | 0;
  }
}

function hashAccepted(accepted: AcceptedProposals): number {
  return (numbers(6, accepted.requestIds) + mix(5, accepted.first) + mix(4, accepted.term)) | 0;
}

function hashReconfigured(result: Output['reconfigured'][number]): number {
  return (mix(5, result.requestId) + mix(5, result.index)) | 0;
}

function hashTransferred(result: Output['transferred'][number]): number {
  return (numbers(6, result.requestIds) + mix(6, result.leader) + mix(4, result.term)) | 0;
}

function hashReadable(reads: Output['readable'][number]): number {
  return (numbers(6, reads.requestIds) + mix(5, reads.index)) | 0;
}

function hashApplyBatch(batch: ApplyBatch): number {
  return (
    (object(7, batch.install, hashSnapshot) + mix(4, batch.upTo) + imul(7, batch.entries.length)) |
    0
  );
}

function hashLoad(load: Output['loads'][number]): number {
  return (mix(2, load.to) + mix(4, load.from) + mix(8, load.bytesMax)) | 0;
}

function hashSnapshotAction(action: SnapshotAction): number {
  const common = tag(4, SNAPSHOT_ACTION_WEIGHTS[action.kind]);
  switch (action.kind) {
    case 'send':
      return (
        (common +
          mix(2, action.to) +
          mix(4, action.term) +
          object(8, action.snapshot, hashSnapshot) +
          mix(7, action.attempt)) |
        0
      );
    case 'chunk':
    case 'reply':
      return (common + mix(4, action.from) + object(7, action.message, hashMessage)) | 0;
  }
}

function hashLogRegression(regression: LogRegression): number {
  return (mix(2, regression.id) + mix(4, regression.ackedIndex)) | 0;
}
