import type { StateSummary } from '../../lib/diagnostics/invariants.ts';
import type { Turn } from '../../lib/raft/input.ts';
import { holdsLease } from '../../lib/raft/leader-lease.ts';
import { enabledVersion } from '../../lib/raft/membership/cluster-version.ts';
import type { Output } from '../../lib/raft/output.ts';
import { proposedRequestIds } from '../../lib/raft/proposals.ts';
import type { Configuration } from '../../lib/raft/types.ts';
import type { CommittedEntry } from '../../lib/sim/history/operation.ts';
import { isSpare } from '../../lib/sim/identity.ts';
import { EXPIRY_COVERAGE_POINTS } from './expiry-coverage.ts';
import type { KvRequest } from './history/kv-request.ts';
import type { QueueRequest } from './history/queue-request.ts';
import { QUEUE_COVERAGE_POINTS } from './queue-coverage.ts';
import { RAW_QUEUES } from './workloads/queue-requests.ts';

/** Rare situations that a campaign must reach to be meaningful, each with its description. */
export const COVERAGE_POINTS = {
  ...QUEUE_COVERAGE_POINTS,
  ...EXPIRY_COVERAGE_POINTS,
  conflict: 'a follower rejects entries because of a log conflict',
  replaced: 'entries are overwritten by those of another leader',
  lateReceipt: 'a log write completes after its entries were overwritten',
  readBack: 'entries are read back from disk for a lagging follower',
  indirectCommit: 'entries of an earlier term are committed together with one of the current term',
  deposed: 'a leader steps down because it sees a higher term',
  resigned: 'a leader steps down because it lost its quorum or its disk stalled',
  replicationStalled: 'a leader finds that its entries do not reach a quorum',
  fastFailover: 'a follower starts a pre-vote early because its link to the leader closed',
  splitVote: 'a candidate starts another election after a split vote',
  refusedPreVote: 'a voter with a recent leader rejects a pre-vote',
  staleLeader: 'a node with a higher term replies to a stale leader',
  busy: 'proposals are rejected because too many bytes are uncommitted',
  leaseRead: 'a read is served under a leader lease, without a heartbeat round',
  leaseOutvoted: 'a change of voters ends a leader lease early',
  quorumRead: 'a quorum read completes in one round trip',
  quorumRefuted: 'a client discards a quorum read because the leader may have changed',
  libraryQuorumRead: 'the client library confirms a quorum read',
  libraryQuorumRefuted: 'the client library discards a stale read that only a minority confirms',
  readAtNewLeader: 'a read reaches a new leader whose commit index is behind an acknowledged write',
  transferred: 'a leader transfers leadership to the requested node',
  refusedRead: 'a leader steps down with reads in flight',
  tornTail: 'recovery truncates a torn tail',
  survivingWrite: 'an unacknowledged write is found intact after a crash',
  refusedDisk: 'a node refuses to start because its data is corrupt',
  refusedWiped: 'a node that lost its disk is rejected by its peers',
  refusedRelic:
    'a node and clients of a previous cluster are rejected after the cluster is re-created',
  refusedTwin: 'the later of two processes with the same data is rejected by its peers',
  refusedOlder: 'a leader detects that the disk of a follower was rolled back',
  switchedOn: 'a cluster enables a version that all its nodes support',
  refusedOld: 'a node is rejected because it does not support the cluster version',
  leadershipLost: 'a request has an unknown outcome because the leader changed',
  timeout: 'a request has an unknown outcome because it timed out',
  noLeader: 'a request is rejected because there is no leader',
  noSpace: 'a write is rejected because a disk is full',
  safeToStop: 'a node that is reported as safe to stop is stopped during a fault',
  joint: 'a leader enters a joint configuration',
  changed: 'a leader leaves a joint configuration',
  joined: 'a node that is not an initial member becomes a voter',
  removed: 'a removed node is notified and shuts down',
  compacted: 'a client requests changes that have been compacted',
  snapshotSent: 'a leader sends a snapshot because it has compacted entries that a follower needs',
  snapshotAgain: 'a leader sends another snapshot before the follower has caught up',
  snapshotResumed: 'a snapshot transfer resumes from an earlier offset',
  snapshotDropped: 'a snapshot transfer fails and is restarted',
  logReplaced: 'a snapshot replaces a log that has conflicting entries',
  installed: 'a state machine is restored from a snapshot, received or local',
  flushOverlapped: 'writes continue while the memtable is partly flushed',
  snapshotOverlapped: 'writes are applied while the database is flushed for a snapshot',
  sessionReordered: 'a write is committed after a later write of the same session',
  machineCalled: 'a command of an embedded machine is committed',
  sessionExpired: 'a client writes in an expired session',
  leaseExpired: 'a client writes with an expired lease',
  slowReply: 'a reply reaches a client library after a large part of a TTL',
  replyLost: 'the connections of a client library are reset while it waits for a write',
  holdEnded: 'the lease of a lock or a job ends while its process is still working',
  overtaken: 'a paused lock holder finds that another client has taken over',
  takeWoken: 'a waiting take gets a job that was published after the take was sent',
  jobRedelivered: 'a worker starts a job that has been started before',
  jobLost: 'a worker tries to settle a job that it no longer holds',
  deadLetterRetried: 'a dead letter returns to its queue',
  publishesBatched: 'the client library sends the jobs of several publishes in one request',
  keyedJobsDrained: 'replaced and repeating jobs run after the faults have ended',
  groupsDrained: 'jobs with groups end, and their notices arrive, after the faults have ended',
  singleAttemptLackedSpace: 'the handler of a job with one attempt fails for lack of space',
  poisonJobRan: 'a job of the random workload kills its worker',
  mirrorUpdated: 'a mirror applies a transaction',
  workersDeployed: 'long jobs outlive several deployments of their workers',
  crashedDuringRetries: 'other jobs are delivered after workers have crashed during retries',
  channelLoss: 'a subscriber of a channel misses a message, and gets a later one of its sender',
  channelMoved: 'a sender on a channel continues through another node',
  channelQueueFull: 'a node drops messages of a channel for a subscriber whose queue is full',
  channelCalm: 'new subscribers in a healthy cluster get every message of a channel without a gap',
  watchGap: 'a watch detects a gap and fetches the missing changes',
  watchReread: 'a watch falls behind compaction and rereads all keys',
} as const satisfies Record<string, string>;

export type CoveragePoint = keyof typeof COVERAGE_POINTS;

export const COVERAGE_POINT_NAMES = Object.keys(COVERAGE_POINTS) as readonly CoveragePoint[];

/** The coverage points that are reached when a client receives these error codes. */
export const COVERAGE_POINT_BY_ERROR: Readonly<Record<string, CoveragePoint>> = {
  LEADERSHIP_LOST: 'leadershipLost',
  TIMEOUT: 'timeout',
  NO_LEADER: 'noLeader',
  NO_SPACE: 'noSpace',
  COMPACTED: 'compacted',
  SESSION_EXPIRED: 'sessionExpired',
  LEASE_EXPIRED: 'leaseExpired',
};

/** The inputs and output of a turn, and the state before it. */
type ObservedTurn = Output & {
  readonly before: StateSummary;
  readonly inputs: Turn['inputs'];
  /** True if the node stepped down in this turn. */
  readonly lostLeadership: boolean;
  /** The configuration change that a leader appended in this turn, if any. */
  readonly change: { readonly now: Configuration; readonly previous: Configuration } | null;
};

/** Predicates for the coverage points that one turn reveals. Other code counts the rest. */
const DETECTORS: { readonly [P in CoveragePoint]?: (turn: ObservedTurn) => boolean } = {
  conflict: ({ messagesAfterSync }) =>
    messagesAfterSync.some(
      ({ message: m }) => m.kind === 'AppendEntriesReply' && m.result === 'conflict',
    ),
  replaced: ({ state, before }) => state.log.epoch > before.epoch,
  lateReceipt: ({ state, inputs }) =>
    inputs.some((input) => input.kind === 'LogPersisted' && input.epoch < state.log.epoch),
  readBack: ({ loads }) => loads.length > 0,
  indirectCommit: ({ state: { role, hard, log, commit }, before }) =>
    role.name === 'leader' &&
    commit > before.commit &&
    (log.termAt(before.commit + 1) ?? hard.term) < hard.term,
  deposed: ({ state, before, lostLeadership }) =>
    lostLeadership && state.hard.term > before.hard.term,
  resigned: ({ state, before, lostLeadership }) =>
    lostLeadership && state.hard.term === before.hard.term,
  replicationStalled: ({ status }) => status.isReplicationStalled,
  fastFailover: ({ state, before }) =>
    before.role === 'follower' &&
    state.role.name === 'precandidate' &&
    state.now < before.electionDeadline,
  splitVote: ({ state, before }) =>
    before.role === 'candidate' && state.role.name === 'precandidate',
  refusedPreVote: ({ messages, status }) =>
    status.leader !== null &&
    messages.some(({ message: m }) => m.kind === 'PreVoteReply' && m.granted === false),
  staleLeader: ({ messages }) =>
    messages.some(({ message: m }) => m.kind === 'HeartbeatReply' && m.round === 0),
  busy: ({ rejected }) => rejected.some(({ reason }) => reason === 'Busy'),
  // A heartbeat round takes more than one turn, so a read confirmed immediately used the lease.
  leaseRead: ({ readable, inputs }) =>
    inputs.some(
      (input) =>
        input.kind === 'ReadIndexRequested' &&
        input.byLease === true &&
        readable.some(({ requestIds }) => requestIds === input.requestIds),
    ),
  leaseOutvoted: ({ change, state }) => {
    const { role } = state;
    if (change === null || role.name !== 'leader') return false;
    const isHeldBefore = holdsLease({ ...state, configuration: change.previous }, role);
    return isHeldBefore && !holdsLease(state, role);
  },
  transferred: ({ transferred, state }) => transferred.some(({ leader }) => leader !== state.id),
  // Requests that arrived in this turn were not yet in flight.
  refusedRead: ({ rejected, lostLeadership, inputs }) => {
    const newRequestIds = new Set(lostLeadership ? inputs.flatMap(getRequestIds) : []);
    return (
      lostLeadership &&
      rejected.some(({ requestIds }) =>
        requestIds.some((requestId) => !newRequestIds.has(requestId)),
      )
    );
  },
  switchedOn: ({ change }) =>
    change !== null && enabledVersion(change.now) > enabledVersion(change.previous),
  joint: ({ change }) => change !== null && change.now.outgoing.length > 0,
  changed: ({ change }) => change?.now.outgoing.length === 0 && change.previous.outgoing.length > 0,
  joined: ({ change }) => change?.now.outgoing.length === 0 && change.now.voters.some(isSpare),
  snapshotSent: ({ snapshotActions }) => snapshotActions.some(({ kind }) => kind === 'send'),
  snapshotAgain: ({ snapshotActions }) =>
    snapshotActions.some((action) => action.kind === 'send' && action.attempt > 1),
  snapshotResumed: ({ snapshotActions }) =>
    snapshotActions.some(
      (action) =>
        action.kind === 'reply' && action.message.result === 'resume' && action.message.offset > 0,
    ),
  snapshotDropped: ({ inputs }) =>
    inputs.some((input) => input.kind === 'SnapshotSendFinished' && !input.ok),
  logReplaced: ({ applyBatch, before }) =>
    !!applyBatch?.install && before.last.index > before.applyingIndex,
};

const DETECTOR_ENTRIES = Object.entries(DETECTORS) as [
  CoveragePoint,
  NonNullable<(typeof DETECTORS)[CoveragePoint]>,
][];

/** Counts the coverage points that one turn reached. `before` is the state at its start. */
export function countCoverage(
  counts: Record<CoveragePoint, number>,
  before: StateSummary,
  { inputs }: Turn,
  output: Output,
): void {
  const { role, configurations, configuration: now } = output.state;
  const isLeader = role.name === 'leader';
  const isChanged = isLeader && (configurations.at(-1)?.index ?? 0) > before.configurationIndex;
  const previous = configurations.at(-2)?.configuration ?? now;
  const change = isChanged ? { now, previous } : null;
  const observed = {
    ...output,
    before,
    inputs,
    lostLeadership: before.role === 'leader' && !isLeader,
    change,
  };
  for (const [name, isHit] of DETECTOR_ENTRIES) if (isHit(observed)) counts[name] += 1;
}

/** Counts the coverage points that the committed requests of a run have reached. */
export function countLogCoverage(
  counts: Record<CoveragePoint, number>,
  committed: readonly CommittedEntry<unknown>[],
): void {
  const sessions = new Map<number, { newest: number; readonly seen: Set<number> }>();
  for (const { ask } of committed) {
    const { op, session: id, seq } = (ask ?? {}) as Partial<KvRequest>;
    if (op === 'call') counts.machineCalled += 1;
    if (ask !== null && isLibraryBatch(ask as QueueRequest)) counts.publishesBatched += 1;
    if (id === undefined || seq === undefined) continue;
    const session = sessions.get(id) ?? { newest: 0, seen: new Set() };
    sessions.set(id, session);
    if (seq < session.newest && !session.seen.has(seq)) counts.sessionReordered += 1;
    session.newest = Math.max(session.newest, seq);
    session.seen.add(seq);
  }
}

function isLibraryBatch({ op, queue = '', values = [] }: QueueRequest): boolean {
  return op === 'queue.publish' && values.length > 1 && !RAW_QUEUES.includes(queue);
}

function getRequestIds(input: Turn['inputs'][number]): readonly number[] {
  if (input.kind === 'ReadIndexRequested') return input.requestIds;
  return input.kind === 'Proposed' ? proposedRequestIds(input.proposals) : [];
}
