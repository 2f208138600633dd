import type { CoveragePoint } from '../../coverage.ts';

/** The coverage points that scripted scenarios are responsible for. */
export const POINTS_BY_TITLE: Readonly<Record<string, readonly CoveragePoint[]>> = {
  'a longer log of an earlier term does not win an election': ['conflict', 'replaced'],
  'a write that completes after its entries were replaced makes nothing durable': ['lateReceipt'],
  'a snapshot replaces a longer log that conflicts with it': ['logReplaced'],
  'a leader whose snapshot is damaged sends another one': ['snapshotAgain', 'snapshotDropped'],
  'a node whose term has run ahead of the leader rejoins': ['deposed', 'splitVote', 'staleLeader'],
  'a follower recovers from power failures that keep all or part of a write': [
    'tornTail',
    'survivingWrite',
    'readBack',
  ],
  'a snapshot transfer resumes after its connection is reset': ['snapshotResumed'],
  'an isolated leader answers every request that it cannot serve': [
    'resigned',
    'busy',
    'refusedRead',
    'leadershipLost',
    'timeout',
    'noLeader',
  ],
  'a leader whose links break on large messages is replaced and does not win again': [
    'replicationStalled',
  ],
  'the first candidate replaces a killed idle leader at once': ['fastFailover'],
  'followers that have granted a lease wait for it to expire': ['leaseRead'],
  'pre-votes that cannot succeed do not delay the election timers of other nodes': [
    'refusedPreVote',
  ],
  'a write that the next leader commits is not reported as rejected': ['indirectCommit'],
  'a leader that is demoted hands over, and leads again after a promotion': ['transferred'],
  'the library discards a read that only one follower of four confirms': [
    'libraryQuorumRead',
    'libraryQuorumRefuted',
  ],
};
