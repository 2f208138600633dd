import { NEWEST_VERSION, PREVIOUS_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import type { NodeId } from '../../../lib/raft/types.ts';
import type { CoveragePoint } from '../coverage.ts';
import type { FullAction } from '../faults/schedule.ts';
import { kvSystem } from '../kv-system.ts';
import { runPlan } from '../run-seed.ts';
import { ELECTION_MS, ELECTION_MS_MAX, type PlanOverrides, quietPlan } from './cluster.ts';
import { expect } from './scenario.ts';

/**
 * A rare situation that is tested in a run without other faults. Clients send requests throughout,
 * the liveness phase follows, and all checkers are active.
 */
type Situation = {
  readonly title: string;
  readonly changes: PlanOverrides;
  /** The coverage points that the run must reach. */
  readonly reaches: readonly CoveragePoint[];
  /** The coverage points that the run must not reach. */
  readonly avoids?: readonly CoveragePoint[];
  /** The minimum number of runs. The seed decides whether the target is the leader. */
  readonly rounds?: number;
  /** The number of nodes, by default 3. */
  readonly size?: number;
};

const FAULT_PHASE_MS = 1500;

function faultAt(at: number, id: NodeId, details: object): FullAction {
  return { at, whom: { id, leader: false }, ...details } as FullAction;
}

const COMMIT_CUTS = [2, 4, 6, 8].map((n) =>
  faultAt(n * ELECTION_MS_MAX, 1, { fault: 'commitCut', ms: 2 * ELECTION_MS_MAX }),
);

export const SITUATIONS: readonly Situation[] = [
  {
    title: 'a node that lost its disk is rejected, and the others continue',
    changes: {
      troubleMs: 3000,
      actions: [faultAt(600, 1, { fault: 'wipe', place: 0, downMs: 50 })],
    },
    reaches: ['refusedWiped'],
    rounds: 2,
  },
  {
    title: 'a follower whose disk was rolled back is detected and exits, and the others continue',
    changes: { endings: ['older'] },
    reaches: ['refusedOlder'],
  },
  {
    title: 'the later of two processes with the same data is rejected without data loss',
    changes: { endings: ['twin'] },
    reaches: ['refusedTwin'],
    rounds: 2,
  },
  {
    title: 'a re-created cluster rejects the nodes and clients of the previous cluster',
    changes: { endings: ['relic'], clients: { hasSessions: true, hasLeases: true } },
    reaches: ['refusedRelic'],
  },
  {
    title: 'new nodes join and become voters, and a removed node shuts down',
    changes: {
      spares: [101, 102],
      actions: [
        faultAt(500, 101, { fault: 'join' }),
        faultAt(700, 102, { fault: 'join' }),
        faultAt(1200, 101, { fault: 'remove' }),
      ],
    },
    reaches: ['joined', 'joint', 'changed', 'removed'],
  },
  {
    title: 'lease reads stay linearizable when the voters that granted the lease are demoted',
    size: 5,
    changes: {
      clients: { hasLeaseReads: true },
      actions: [
        faultAt(600, 5, {
          fault: 'reconfigure',
          changes: [1, 2].map((id) => ({ op: 'demote', id })),
          deafMs: 1.5 * ELECTION_MS,
        }),
      ],
    },
    reaches: ['leaseOutvoted'],
  },
  {
    title: 'a rolling upgrade enables the new version, after which an older binary is rejected',
    changes: {
      old: [1, 2, 3],
      troubleMs: 3000,
      actions: [1, 2, 3, 1].map((id, i) => {
        const at = i === 3 ? 2500 : 400 * id;
        const version = i === 3 ? PREVIOUS_VERSION : NEWEST_VERSION;
        return faultAt(at, id, { fault: 'upgrade', version, downMs: ELECTION_MS });
      }),
    },
    reaches: ['switchedOn', 'refusedOld'],
  },
  {
    title: 'a follower that falls behind log compaction catches up from a snapshot',
    changes: {
      snapshots: { everyEntries: 10, chunkBytes: 64 },
      settings: { keepEntries: 3 },
      actions: [faultAt(500, 2, { fault: 'cut', side: [], ms: 800 })],
    },
    reaches: ['snapshotSent', 'installed'],
  },
  {
    title: 'sessions and leases expire, and later requests that use them are rejected',
    changes: {
      clients: { hasSessions: true, hasLeases: true, connections: 3, thinkMs: 100, ttlMs: 100 },
    },
    reaches: ['sessionExpired', 'leaseExpired'],
  },
  {
    title: 'watches deliver each change once and in order when events are lost',
    changes: {
      clients: { isWatched: true, connections: 3 },
      network: { parts: { ...quietPlan(1).network.parts, beats: 0.3 } },
    },
    reaches: ['watchGap'],
  },
  {
    title: 'a watch that falls behind compaction rereads its keys',
    changes: {
      clients: { isWatched: true, connections: 3 },
      database: { historyRevs: 3 },
      network: { parts: { ...quietPlan(1).network.parts, beats: 0.3 } },
    },
    reaches: ['compacted', 'watchReread'],
  },
  {
    title: 'reads and snapshots are correct while writes overlap a flush',
    changes: {
      clients: { connections: 2, perConnection: 2 },
      database: { coldKeys: 300, writeBack: { rows: 4, bytes: 1 << 16, generationBytes: 1024 } },
      snapshots: { everyEntries: 60 },
    },
    reaches: ['flushOverlapped', 'snapshotOverlapped'],
  },
  {
    title: 'the writes of a session take effect once although they are committed out of order',
    changes: {
      clients: { hasSessions: true, connections: 3 },
      actions: [faultAt(800, 1, { fault: 'commitCut', ms: ELECTION_MS_MAX })],
    },
    reaches: ['sessionReordered'],
  },
  {
    title: 'a client discards the quorum reads of a leader that has been replaced',
    changes: {
      troubleMs: 10 * ELECTION_MS_MAX,
      clients: { thinkMs: 20 },
      actions: COMMIT_CUTS,
    },
    reaches: ['quorumRead', 'quorumRefuted'],
  },
  {
    title: 'a watch with a very slow consumer catches up after the fault phase',
    changes: { clients: { isWatched: true, thinkMs: 5000 } },
    reaches: [],
  },
  {
    title:
      'locks and elections have one holder at a time, and pass on from a paused or dead holder',
    changes: { troubleMs: 6000, clients: { hasPrograms: true, hasLeaseReads: true } },
    reaches: ['overtaken'],
  },
  {
    title:
      'reads stay linearizable when a new leader has not yet learned that an acknowledged write is committed',
    changes: {
      troubleMs: 10 * ELECTION_MS_MAX,
      clients: { perConnection: 3, thinkMs: 20 },
      actions: COMMIT_CUTS,
      // In the newest version, the database's downtime gate holds these reads before Raft sees them.
      old: [1, 2, 3],
    },
    reaches: ['readAtNewLeader'],
  },
  {
    title: 'writes are rejected while two of three disks are full, and succeed again afterwards',
    changes: {
      troubleMs: 3000,
      clients: { thinkMs: 30 },
      actions: [1, 2].map((id) => faultAt(800, id, { fault: 'full', ms: 1500, isMeasured: true })),
    },
    reaches: ['noSpace'],
  },
  {
    title: 'writes are accepted while one of three disks is full',
    changes: {
      troubleMs: 3000,
      clients: { thinkMs: 30 },
      actions: [faultAt(800, 1, { fault: 'full', ms: 1500, isMeasured: true })],
    },
    reaches: [],
    avoids: ['noSpace'],
  },
  {
    title: 'a node with a corrupt log refuses to start, and the others continue',
    changes: {
      actions: [
        faultAt(900, 1, { fault: 'rot', place: 0.1, bit: 0 }),
        faultAt(901, 1, { fault: 'kill', downMs: 50 }),
      ],
    },
    reaches: ['refusedDisk'],
  },
];

export async function runSituation(
  { changes, size = 3, avoids = [] }: Situation,
  seed: number,
): Promise<void> {
  const plan = quietPlan(size, { seed, troubleMs: FAULT_PHASE_MS, ...changes });
  const { violation, coverage } = await runPlan(plan, kvSystem);
  if (violation) throw violation;
  for (const point of avoids) expect(coverage[point] === 0, `the run never reaches ${point}`);
}
