import type { StateSummary } from '../diagnostics/invariants.ts';
import type { Turn } from '../raft/input.ts';
import { enabledVersion } from '../raft/membership/cluster-version.ts';
import type { Output } from '../raft/output.ts';
import { proposedRequestIds } from '../raft/proposals.ts';
import type { Configuration } from '../raft/types.ts';
import { isSpare } from './identity.ts';

/** Rare things that runs must come to, or they prove little: what each is, by name. */
export const COVERAGE_POINTS = {
  conflict: 'a follower refuses entries because the logs part',
  replaced: 'entries give way to those of another leader',
  lateReceipt: 'a write is done that has been replaced meanwhile',
  readBack: 'entries are read back from disk for a follower',
  indirectCommit: 'entries of an earlier term are committed along with one of the own',
  deposed: 'a leader learns of another term',
  resigned: 'a leader stops without another one: nobody answers, or its disk does not',
  splitVote: 'a candidate stands again, in another term',
  refusedPreVote: 'a voter that hears a leader refuses a pre-vote',
  staleLeader: 'a server whose term ran ahead answers an older leader',
  busy: 'proposals are refused because too much is uncommitted',
  leaseRead: 'a read is served by a lease, without a round',
  quorumRead: 'a read takes one trip, because its client asks a quorum itself',
  quorumRefuted: 'a client that asks a quorum itself hears that another leader may be there',
  readAtNewLeader: 'a read reaches a new leader whose commit index is behind an acknowledged write',
  transferred: 'a leader has handed over to whom was wanted',
  refusedRead: 'a leader loses its lead with reads under way',
  tornTail: 'recovery drops the remains of an unfinished batch',
  survivingWrite: 'a write nobody heard of is found whole after a crash',
  refusedDisk: 'a server refuses its own disk',
  refusedWiped: 'a server that has lost its disk is refused by the others',
  refusedRelic:
    'a server with data of before its cluster was founded is refused, and so are old clients',
  refusedTwin: 'of two processes with the same data the later one is refused by the others',
  refusedOlder: 'a server whose disk has returned to an older state is found out by its leader',
  switchedOn: 'a cluster switches on what all its programs speak',
  refusedOld: 'a program is refused, because the cluster has switched on what it does not speak',
  leadershipLost: 'a client hears that the outcome is unknown, because a leader was lost',
  timeout: 'a client hears that the outcome is unknown, because its time was up',
  noLeader: 'a client hears that nobody leads',
  joint: 'a leader changes who votes',
  changed: 'other servers vote than before, for good',
  joined: 'a server votes that the cluster did not begin with',
  removed: 'a server that was removed for good is told, and stops',
  compacted: 'a client asks for history that is gone',
  snapshotSent: 'a leader sends a snapshot, because its log no longer has what a follower needs',
  snapshotAgain: 'a snapshot is sent to a follower once more, before it has caught up',
  snapshotResumed: 'a part of a snapshot does not follow, and the sender goes back',
  snapshotDropped: 'a snapshot that is on its way is lost, and a newer one sent',
  logReplaced: 'a snapshot takes the place of a log that holds other entries',
  installed: 'a database is replaced by a snapshot, or gets one back at a start',
  sessionExpired: 'a client writes in a session that is forgotten',
  leaseExpired: 'a client writes with a lease that has ended',
  overtaken: 'a program that was stopped for too long finds that the next one has its turn',
  watchGap: 'a watch hears that it has missed something, and asks for it',
  watchReread: 'a watch has missed so much that it reads the keys anew',
} as const satisfies Record<string, string>;

export type CoveragePoint = keyof typeof COVERAGE_POINTS;

export const COVERAGE_POINT_NAMES = Object.keys(COVERAGE_POINTS) as readonly CoveragePoint[];

/** Refusals that show that a client came to one. */
export const COVERAGE_POINT_BY_ERROR: Readonly<Record<string, CoveragePoint>> = {
  LEADERSHIP_LOST: 'leadershipLost',
  TIMEOUT: 'timeout',
  NO_LEADER: 'noLeader',
  COMPACTED: 'compacted',
  SESSION_EXPIRED: 'sessionExpired',
  LEASE_EXPIRED: 'leaseExpired',
};

/** A turn, and what was so before it. */
type ObservedTurn = Output & {
  readonly before: StateSummary;
  readonly inputs: Turn['inputs'];
  /** A leader has ceased to lead. */
  readonly lostLeadership: boolean;
  /** What a leader has made of which configuration, if it has changed it. */
  readonly change: { readonly now: Configuration; readonly previous: Configuration } | null;
};

/** How a turn shows that it came to one; the judge counts the others. */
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
  splitVote: ({ state, before }) =>
    before.role === 'candidate' && state.role.name === 'precandidate',
  refusedPreVote: ({ messages, status }) =>
    status.leader !== null &&
    messages.some(({ message: m }) => m.kind === 'PreVoteReply' && m.granted === false),
  staleLeader: ({ messages }) =>
    messages.some(({ message: m }) => m.kind === 'HeartbeatReply' && m.round === 0),
  busy: ({ rejected }) => rejected.some(({ reason }) => reason === 'Busy'),
  // a round takes more than the turn in which it was asked for
  leaseRead: ({ readable, inputs }) =>
    inputs.some(
      (input) =>
        input.kind === 'ReadIndexRequested' &&
        input.byLease === true &&
        readable.some(({ requestIds }) => requestIds === input.requestIds),
    ),
  transferred: ({ transferred, state }) => transferred.some(({ leader }) => leader !== state.id),
  // what came with the turn itself was not under way
  refusedRead: ({ rejected, lostLeadership, inputs }) => {
    const fresh = new Set(lostLeadership ? inputs.flatMap(getRequestIds) : []);
    return (
      lostLeadership &&
      rejected.some(({ requestIds }) => requestIds.some((token) => !fresh.has(token)))
    );
  },
  switchedOn: ({ change }) =>
    change !== null && enabledVersion(change.now) > enabledVersion(change.previous),
  joint: ({ change }) => change !== null && change.now.outgoing.length > 0,
  changed: ({ change }) => change?.now.outgoing.length === 0 && change.previous.outgoing.length > 0,
  joined: ({ change }) => change?.now.outgoing.length === 0 && change.now.voters.some(isSpare),
  snapshotSent: ({ snapshotActions }) => snapshotActions.some(({ kind }) => kind === 'send'),
  snapshotAgain: ({ snapshotActions }) =>
    snapshotActions.some((shipment) => shipment.kind === 'send' && shipment.attempt > 1),
  snapshotResumed: ({ snapshotActions }) =>
    snapshotActions.some(
      (action) =>
        action.kind === 'reply' && action.message.result === 'resume' && action.message.offset > 0,
    ),
  snapshotDropped: ({ inputs }) =>
    inputs.some((input) => input.kind === 'SnapshotSendFinished' && !input.ok),
  logReplaced: ({ applyBatch, before }) =>
    !!applyBatch?.install && before.last.index > before.released,
};

const DETECTOR_ENTRIES = Object.entries(DETECTORS) as [
  CoveragePoint,
  NonNullable<(typeof DETECTORS)[CoveragePoint]>,
][];

/** Counts what one turn came to: `before` is what was so when it began. */
export function countCoverage(
  counts: Record<CoveragePoint, number>,
  before: StateSummary,
  { inputs }: Turn,
  outcome: Output,
): void {
  const { role, configurations, configuration: now } = outcome.state;
  const isLeader = role.name === 'leader';
  const isChanged = isLeader && (configurations.at(-1)?.index ?? 0) > before.configurationIndex;
  const previous = configurations.at(-2)?.configuration ?? now;
  const change = isChanged ? { now, previous } : null;
  const observed = {
    ...outcome,
    before,
    inputs,
    lostLeadership: before.role === 'leader' && !isLeader,
    change,
  };
  for (const [name, isHit] of DETECTOR_ENTRIES) if (isHit(observed)) counts[name] += 1;
}

function getRequestIds(input: Turn['inputs'][number]): readonly number[] {
  if (input.kind === 'ReadIndexRequested') return input.requestIds;
  return input.kind === 'Proposed' ? proposedRequestIds(input.proposals) : [];
}
