import { readFileSync } from 'node:fs';
import test from 'ava';
import { memorySettings } from '../../../lib/server/startup/limits.ts';
import { FAULT_NAMES } from '../../../lib/sim/faults/kinds.ts';
import type { Plan } from '../../../lib/sim/plan.ts';
import { machineSystem, selectSystem } from '../../sim/built-in-systems.ts';
import { kvSystem, queueSystem } from '../../sim/kv-system.ts';
import { runPlan } from '../../sim/run-seed.ts';
import { quietPlan } from '../../sim/scenarios/cluster.ts';
import { generateSeedPlan } from '../../sim/seed-cycle.ts';
import type { BuiltInSystem } from '../../sim/simulation.ts';

const WINDOW_SEEDS = 10;

/** For each workload, whether a run has it. */
const WORKLOADS: Record<string, (plan: Plan, system: BuiltInSystem) => boolean> = {
  'keys and values': (_, system) => system === kvSystem,
  machine: (_, system) => system === machineSystem,
  queues: (_, system) => system === queueSystem,
  'locks and elections': ({ clients }, { hasTurns }) => hasTurns === true && clients.hasPrograms,
  watches: (plan, system) => (system.watched?.(plan) ?? []).length > 0,
  channels: ({ clients }, system) => system === kvSystem && clients.hasChannels,
  sessions: ({ clients }, system) => system === kvSystem && clients.hasSessions,
  leases: ({ clients }, system) => system === kvSystem && clients.hasLeases,
  transactions: ({ clients }, system) => system === kvSystem && clients.hasTransactions,
};

function createRuns() {
  return Array.from({ length: 300 }, (_, i) => [generateSeedPlan(i), selectSystem(i)] as const);
}

test('any ten consecutive seeds run every workload', (t) => {
  const runs = createRuns();
  for (let first = 0; first + WINDOW_SEEDS <= runs.length; first += 1) {
    const window = runs.slice(first, first + WINDOW_SEEDS);
    const missing = Object.entries(WORKLOADS).filter(([, has]) => !window.some((it) => has(...it)));
    t.deepEqual(missing, [], `from seed ${first}`);
  }
});

test('every seventh plan has the default limits of a node', (t) => {
  const { raft, client, snapshot } = JSON.parse(readFileSync('config/default.json', 'utf8'));
  const expected = {
    settings: {
      inflightMessagesMax: raft.inflightMessages,
      inflightBytesMax: raft.inflightBytes,
      messageBytesMax: raft.messageBytes,
      windowBytesMax: memorySettings(2 ** 40)['raft.windowBytes'],
      uncommittedBytesMax: raft.uncommittedBytes,
    },
    clients: { pendingRequests: client.pendingRequests },
    snapshots: { chunkBytes: snapshot.chunkBytes },
  };
  for (let seed = 0; seed < 56; seed += 7) t.like(generateSeedPlan(seed), expected);
});

function listFaults({ actions, endings, network, drift }: Plan): readonly string[] {
  const rates = Object.entries({ ...network.parts, drift }).filter(([, rate]) => rate > 0);
  return [...actions.map(({ fault }) => fault), ...endings, ...rates.map(([fault]) => fault)];
}

test('the plans of 300 seeds combine every workload with every kind of fault', (t) => {
  const runs = createRuns();
  for (const [name, has] of Object.entries(WORKLOADS)) {
    const met = new Set(runs.filter((it) => has(...it)).flatMap(([plan]) => listFaults(plan)));
    t.deepEqual(
      FAULT_NAMES.filter((fault) => !met.has(fault)),
      [],
      name,
    );
  }
});

test('the timers and idempotency keys of a machine expire', async (t) => {
  const { violation, coverage } = await runPlan(quietPlan(1), machineSystem);
  t.is(violation, null);
  t.true(coverage.longTimerFired > 0 && coverage.idempotencyKeyExpired > 0);
});
