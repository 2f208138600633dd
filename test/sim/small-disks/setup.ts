import { DEFAULT_LIMITS } from '../../../lib/kv/engine/write-back-store.ts';
import { createRaftSettings, type RaftConfig } from '../../../lib/server/startup/boot.ts';
import { SPARES } from '../../../lib/sim/identity.ts';
import type { Plan } from '../../../lib/sim/plan.ts';
import type { Prng } from '../../../lib/sim/prng.ts';
import { openInMemory } from '../env/database-memory.ts';
import type { FileTables } from '../env/file-tables.ts';
import { kvSystem, LIMITS } from '../kv-system.ts';
import { generateSeedPlan } from '../seed-cycle.ts';
import { FullSimulation } from '../simulation.ts';

export const MIB = 1 << 20;

/**
 * Creates a simulation that starts without faults. Unlike other runs, it has the sizes of a real node,
 * because the budget of a disk has fixed parts that do not scale down.
 */
export function createSimulation(
  seed: number,
  size: number,
  prng: Prng,
  snapshots: Partial<Plan['snapshots']> = {},
): FullSimulation {
  const base = generateSeedPlan(seed, { size, keep: [], without: ['twin', 'upgrade'] });
  const config = generateConfig(prng, base.config.raft.clockDrift);
  const plan: Plan = {
    ...base,
    spares: SPARES.slice(0, 1),
    config,
    settings: createRaftSettings(config),
    network: { ...base.network, messagesMax: 1024, detectMs: 1000 },
    disk: { ...base.disk, segmentBytes: prng.pick([1, 16]) * MIB, lateReadMs: 0, idleMs: 50 },
    snapshots: {
      everyEntries: prng.pick([300, 100_000]),
      everyBytes: prng.pick([8, 0]) * MIB,
      chunkBytes: MIB / 4,
      keepBytes: prng.pick([4, 256]) * MIB,
      ...snapshots,
    },
    clients: {
      ...base.clients,
      pendingRequests: 10_000,
      isWatched: false,
      hasPrograms: false,
      hasChannels: false,
      hasLeaseReads: prng.happens(0.5),
    },
  };
  const history = { revs: 100_000, bytes: prng.pick([1, 12]) * MIB };
  const writeBack = { ...DEFAULT_LIMITS, generationBytes: prng.pick([1, 16]) * MIB };
  const sim = new FullSimulation(plan, {
    ...kvSystem,
    openMachine: (tables) => openInMemory(tables as FileTables, { ...LIMITS, history }, writeBack),
  });
  sim.network.heal();
  return sim;
}

function generateConfig(prng: Prng, clockDrift: number): RaftConfig {
  return {
    raft: {
      heartbeat: 100,
      election: [500, 1000],
      clockDrift,
      diskStall: 20_000,
      inflightMessages: 256,
      inflightBytes: prng.pick([2, 16]) * MIB,
      messageBytes: prng.pick([MIB / 8, MIB / 2]),
      windowBytes: prng.pick([1, 16]) * MIB,
      uncommittedBytes: 64 * MIB,
    },
    snapshot: { keepEntries: prng.pick([50, 10_000]) },
  };
}
