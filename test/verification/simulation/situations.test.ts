import test from 'ava';
import type { NodeId } from '../../../lib/raft/types.ts';
import type { CoveragePoint } from '../../../lib/sim/coverage.ts';
import type { FaultAction } from '../../../lib/sim/faults/schedule.ts';
import { kvSystem } from '../../../lib/sim/kv-system.ts';
import { runPlan } from '../../../lib/sim/run-seed.ts';
import { ELECTION_MS, ELECTION_MS_MAX, type PlanOverrides, quietPlan } from './cluster.ts';

/**
 * Rare situations, each in a run of its own to which nothing else happens: clients ask meanwhile, then
 * there is peace, and all rules of the simulator hold throughout.
 */
type Situation = {
  readonly rule: string;
  readonly changes: PlanOverrides;
  /** What must have come about. */
  readonly comesTo: readonly CoveragePoint[];
  /** 1 if left out: whoever leads then is struck, or not. */
  readonly seeds?: readonly number[];
};

const TROUBLE_MS = 1500;

function strike(at: number, id: NodeId, what: object): FaultAction {
  return { at, whom: { id, leader: false }, ...what } as FaultAction;
}

const SITUATIONS: readonly Situation[] = [
  {
    rule: 'M31: a server that lost its disk is refused by name, and the others go on',
    changes: {
      troubleMs: 3000,
      actions: [strike(600, 1, { fault: 'wipe', place: 0, downMs: 50 })],
    },
    comesTo: ['refusedWiped'],
    seeds: [1, 9],
  },
  {
    rule: 'D28: a follower whose disk returned to an older state is found out and ends, and the others go on',
    changes: { endings: ['older'] },
    comesTo: ['refusedOlder'],
  },
  {
    rule: 'of two processes with the same data the later one is refused, and nothing is lost by its word',
    changes: { endings: ['twin'] },
    comesTo: ['refusedTwin'],
    seeds: [1, 2],
  },
  {
    rule: 'a cluster that was founded anew takes neither a server nor a client of before',
    changes: { endings: ['relic'], clients: { hasSessions: true, hasLeases: true } },
    comesTo: ['refusedRelic'],
  },
  {
    rule: 'servers come with an empty disk and vote, and go for good and stop',
    changes: {
      spares: [101, 102],
      actions: [
        strike(500, 101, { fault: 'join' }),
        strike(700, 102, { fault: 'join' }),
        strike(1200, 101, { fault: 'remove' }),
      ],
    },
    comesTo: ['joined', 'joint', 'changed', 'removed'],
  },
  {
    rule: 'O01: nodes are upgraded one by one, and an older program is refused after that',
    changes: {
      old: [1, 2, 3],
      troubleMs: 3000,
      actions: [1, 2, 3, 1].map((id, i) => {
        const at = i === 3 ? 2500 : 400 * id;
        return strike(at, id, { fault: 'upgrade', version: i === 3 ? 1 : 2, downMs: ELECTION_MS });
      }),
    },
    comesTo: ['switchedOn', 'refusedOld'],
  },
  {
    rule: 'S02 S06: who was away until the log had moved on catches up by a snapshot',
    changes: {
      snapshots: { everyEntries: 10, chunkBytes: 64 },
      settings: { keepEntries: 3 },
      actions: [strike(500, 2, { fault: 'cut', side: [], ms: 800 })],
    },
    comesTo: ['snapshotSent', 'installed'],
  },
  {
    rule: 'C12 C14: sessions and leases end in time, and refuse what comes later',
    changes: {
      clients: { hasSessions: true, hasLeases: true, connections: 3, thinkMs: 100, ttlMs: 100 },
    },
    comesTo: ['sessionExpired', 'leaseExpired'],
  },
  {
    rule: 'K28: watches hand over what was committed though events are lost: each change once, in order',
    changes: {
      clients: { isWatched: true, connections: 3 },
      network: { parts: { ...quietPlan(1).network.parts, beats: 0.3 } },
    },
    comesTo: ['watchGap'],
  },
  {
    rule: 'programs work one at a time by locks and elections, and the next one goes on after a stopped or dead one',
    changes: { troubleMs: 6000, clients: { hasPrograms: true, hasLeaseReads: true } },
    comesTo: ['overtaken'],
    seeds: [2],
  },
  {
    rule: 'reads stay linearizable when a new leader has not yet learned that an acknowledged write is committed',
    changes: {
      troubleMs: 10 * ELECTION_MS_MAX,
      clients: { perConnection: 3, thinkMs: 20 },
      actions: [2, 4, 6, 8].map((n) =>
        strike(n * ELECTION_MS_MAX, 1, { fault: 'commitCut', ms: 2 * ELECTION_MS_MAX }),
      ),
    },
    comesTo: ['readAtNewLeader'],
  },
  {
    rule: 'D04: a server whose log has rotted refuses it, and the others go on',
    changes: {
      actions: [
        strike(900, 1, { fault: 'rot', place: 0.1, bit: 0 }),
        strike(901, 1, { fault: 'kill', downMs: 50 }),
      ],
    },
    comesTo: ['refusedDisk'],
  },
];

for (const { rule, changes, comesTo, seeds = [1] } of SITUATIONS) {
  test.serial(rule, async (t) => {
    for (const seed of seeds) {
      const plan = quietPlan(3, { seed, troubleMs: TROUBLE_MS, ...changes });
      const { violation, places } = await runPlan(plan, kvSystem);
      t.is(violation, null, `seed ${seed}`);
      for (const place of comesTo) t.true(places[place] > 0, `seed ${seed}: ${place}`);
    }
  });
}
