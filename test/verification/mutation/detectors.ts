import { machineSystem } from '../../../lib/sim/built-in-systems.ts';
import { CommittedChanges, WatchChecker } from '../../../lib/sim/checkers/changes.ts';
import { HealedCluster } from '../../../lib/sim/checkers/healed-cluster.ts';
import { checkSafeToStop } from '../../../lib/sim/checkers/health.ts';
import { checkAvailability } from '../../../lib/sim/checkers/latency.ts';
import { FAULT_NAMES } from '../../../lib/sim/faults/kinds.ts';
import { isSpare } from '../../../lib/sim/identity.ts';
import { kvSystem, queueSystem } from '../../../lib/sim/kv-system.ts';
import {
  ScenarioRunner,
  type ScenarioStep,
} from '../../../lib/sim/models/watch/scenario-runner.ts';
import { generatePlan } from '../../../lib/sim/plan.ts';
import { type RunResult, runPlan, runSeed } from '../../../lib/sim/run-seed.ts';
import { runChannels } from '../../../lib/sim/scenarios/channel-run.ts';
import { quietPlan } from '../../../lib/sim/scenarios/cluster.ts';
import type { Scenario } from '../../../lib/sim/scenarios/scenario.ts';
import { DATABASE_SCENARIOS } from '../../../lib/sim/scenarios/scripted/database.ts';
import { FAILOVER_SCENARIOS } from '../../../lib/sim/scenarios/scripted/failover.ts';
import { LINK_SCENARIOS } from '../../../lib/sim/scenarios/scripted/link.ts';
import { MEMBERSHIP_SCENARIOS } from '../../../lib/sim/scenarios/scripted/membership.ts';
import { QUEUE_SCENARIOS } from '../../../lib/sim/scenarios/scripted/queue.ts';
import { RAFT_SCENARIOS } from '../../../lib/sim/scenarios/scripted/raft.ts';
import { REQUEST_SCENARIOS } from '../../../lib/sim/scenarios/scripted/request.ts';
import { SPACE_SCENARIOS } from '../../../lib/sim/scenarios/scripted/space.ts';
import { cpuUsedMs } from '../../../lib/sim/shrink.ts';
import { Simulation } from '../../../lib/sim/simulation.ts';
import { runOnSmallDisks } from '../../../lib/sim/small-disks/run.ts';
import { Violation } from '../../../lib/sim/violation.ts';
import { CallWorkload } from '../../../lib/sim/workloads/calls.ts';
import { InvariantViolation } from '../../../lib/util/errors.ts';
import { watchScenario } from '../../integration/client/watch/scenario.ts';
import fc from '../../support/fast-check.ts';
import type { Detector, Finding } from './finding.ts';

/** One seed in this many, starting with the first, is run twice to check determinism. */
const DETERMINISM_CHECK_EVERY = 10;
/** Runs the full simulation with fault injection, one cluster per seed. */
export const detectWithSimulation = createSeedDetector(async (seed) => {
  const { violation, hash } = await runSeed(seed);
  if (violation || seed % DETERMINISM_CHECK_EVERY !== 1 || hash === (await runSeed(seed)).hash)
    return violation;
  return new Violation('determinism', 'the same seed produced two different runs');
});

/** Runs the lock and election workload with accurate clocks and little other traffic. */
export const detectWithRecipes = createSeedDetector(async (seed) => {
  const plan = generatePlan(seed, {
    size: 3,
    connections: 1,
    calm: 20,
    without: ['jump', 'drift'],
  });
  const clients = { ...plan.clients, hasPrograms: true };
  return (await runPlan({ ...plan, clients }, kvSystem)).violation;
});

/** Runs only the lock and election workload on one healthy node, which makes many holds cheap. */
export const detectWithLockHolders = createSeedDetector(async (seed) => {
  const clients = { connections: 1, perConnection: 0, hasPrograms: true, hasLeaseReads: true };
  return (await runPlan(quietPlan(1, { seed, troubleMs: 60_000, clients }), kvSystem)).violation;
});

/** A client keeps its options for life, so it takes many clients to cover their combinations. */
const CALL_CLIENTS = 12;

/** Runs only the calls of many short-lived clients on one healthy node, and loses some replies. */
export const detectWithCalls = createSeedDetector(async (seed) => {
  const plan = quietPlan(1, { seed, troubleMs: 15_000, clients: { perConnection: 0 } });
  const sim = new Simulation(plan, kvSystem);
  const cluster = new HealedCluster(sim, sim.nodes);
  const workloads = Array.from({ length: CALL_CLIENTS }, (_, i) => new CallWorkload(sim, i + 1));
  try {
    sim.start();
    await cluster.waitUntilReady();
    for (const workload of workloads) workload.start();
    await cluster.run(plan.troubleMs);
    for (const workload of workloads) await workload.checkLiveness();
  } catch (reason) {
    sim.fail(reason);
  }
  return sim.violation;
});

/** Runs only the channel workload, on three nodes that are killed in turn. */
export const detectWithChannels = createSeedDetector(
  async (seed) => (await runChannels(seed)).violation,
);

/** Runs the queue workload on three nodes with accurate clocks and little other traffic. */
export const detectWithQueues = createSeedDetector(async (seed) => {
  const changes = { size: 3, connections: 1, calm: 20, without: ['jump', 'drift'] } as const;
  const plan = { ...generatePlan(seed, changes), hasQueueDrills: false };
  return (await runPlan(plan, queueSystem)).violation;
});

/** Runs little but the deployments, the crashes and the poison job, on one node. */
export const detectWithDrills = createSeedDetector(async (seed) => {
  const plan = quietPlan(1, { seed, hasQueueDrills: true, clients: { perConnection: 0 } });
  return (await runPlan(plan, queueSystem)).violation;
});

/** Runs only the queue workload on one healthy node, which makes many jobs cheap. */
export const detectWithWorkers = createSeedDetector(async (seed) => {
  const clients = { perConnection: 0, hasLeaseReads: true };
  const plan = quietPlan(1, { seed, troubleMs: 15_000, clients, snapshots: { everyEntries: 200 } });
  return (await runPlan(plan, queueSystem)).violation;
});

/** Sends every queue operation to one healthy node, which makes many requests cheap. */
export const detectWithQueueRequests = createSeedDetector(async (seed) => {
  const plan = quietPlan(1, { seed, troubleMs: 3000, clients: { perConnection: 3, ttlMs: 300 } });
  return (await runPlan(plan, queueSystem)).violation;
});

/** Runs little but the long jumps of the clocks, alternately with the database and a machine. */
export const detectWithLongExpiry = createSeedDetector(async (seed) => {
  const plan = quietPlan(1, { seed, snapshots: { everyEntries: 20 } });
  return (await runPlan(plan, seed % 2 === 0 ? machineSystem : queueSystem)).violation;
});

/** Runs a machine on three nodes that get new code as they restart. */
export const detectWithDeployments = createSeedDetector(async (seed) => {
  const plan = quietPlan(3, { seed, troubleMs: 1500, clients: { perConnection: 2 } });
  return (await runPlan(plan, machineSystem)).violation;
});

/** Runs three nodes whose only fault is a partition at commit, which makes many leader changes cheap to simulate. */
export const detectWithFailover = createSeedDetector(async (seed) => {
  const plan = generatePlan(seed, { size: 3, connections: 2, without: FAULT_NAMES });
  const ms = 2 * plan.settings.electionMsMax;
  const whom = { id: 1, leader: true };
  const actions = [1, 2, 3, 4].map((n) => ({ at: n * ms, whom, fault: 'commitCut', ms }) as const);
  const clients = { ...plan.clients, thinkMs: ms / 16, hasPrograms: false, isWatched: false };
  // Only single-threaded nodes serve quorum reads.
  const changes = { actions, clients, troubleMs: 6 * ms, spares: [], threadedPart: 0 };
  return (await runPlan({ ...plan, ...changes }, kvSystem)).violation;
});

/** Runs a cluster without scheduled faults through the latency and availability checks. */
export const detectWithLatencyBounds = createSeedDetector(async (seed) => {
  const size = seed % 2 === 0 ? 3 : 5;
  const plan = generatePlan(seed, { size, keep: [], connections: 1, without: FAULT_NAMES });
  const sim = new Simulation(plan, kvSystem);
  const cluster = new HealedCluster(
    sim,
    sim.nodes.filter(({ id }) => !isSpare(id)),
  );
  try {
    sim.start();
    await cluster.waitUntilReady();
    await checkAvailability(cluster);
  } catch (reason) {
    sim.fail(reason);
  }
  return sim.violation;
});

/** Runs three nodes without scheduled faults through the check of the health signals. */
export const detectWithHealthSignals = createSeedDetector(async (seed) => {
  const sim = new Simulation(quietPlan(3, { seed }), kvSystem);
  const cluster = new HealedCluster(sim, sim.nodes);
  try {
    sim.start();
    await cluster.waitUntilReady();
    await checkSafeToStop(cluster);
  } catch (reason) {
    sim.fail(reason);
  }
  return sim.violation;
});

/** Scripted scenarios differ little between seeds, so their detectors stop after this many. */
const SCENARIO_SEEDS = 4;

export const detectWithRaftScenarios = createScenarioDetector(RAFT_SCENARIOS);
export const detectWithLinkScenarios = createScenarioDetector(LINK_SCENARIOS);
export const detectWithFailoverScenarios = createScenarioDetector(FAILOVER_SCENARIOS);
export const detectWithMembershipScenarios = createScenarioDetector(MEMBERSHIP_SCENARIOS);
export const detectWithRequestScenarios = createScenarioDetector(REQUEST_SCENARIOS);
export const detectWithDatabaseScenarios = createScenarioDetector({
  ...DATABASE_SCENARIOS,
  ...QUEUE_SCENARIOS,
});
export const detectWithSpaceScenarios = createScenarioDetector(SPACE_SCENARIOS);

/** Runs only the clusters on small disks. */
export const detectWithSmallDisks = createSeedDetector(
  async (seed) => (await runOnSmallDisks(seed)).violation,
);

function createScenarioDetector(scenarios: Readonly<Record<string, Scenario>>): Detector {
  return async ({ firstSeed }) => {
    for (let seed = firstSeed; seed < firstSeed + SCENARIO_SEEDS; seed += 1) {
      try {
        for (const run of Object.values(scenarios)) await run(seed);
      } catch (error) {
        if (!(error instanceof Violation)) throw error;
        return { kind: error.kind, rule: error.message, seed };
      }
    }
    return null;
  };
}

/** Creates a detector that runs consecutive seeds until one fails or the CPU time is used up. */
function createSeedDetector(run: (seed: number) => Promise<RunResult['violation']>): Detector {
  return async ({ firstSeed, seconds }) => {
    const endMs = cpuUsedMs() + seconds * 1000;
    for (let seed = firstSeed; cpuUsedMs() < endMs; seed += 1) {
      const violation = await run(seed);
      if (violation) return { kind: violation.kind, rule: violation.message, seed };
    }
    return null;
  };
}

const SCENARIOS_PER_SEED = 100;

/** Runs the production watch protocol against simple models of the nodes and the network. */
export const detectWithWatchModel: Detector = async ({ firstSeed, seconds }) => {
  const endMs = cpuUsedMs() + seconds * 1000;
  for (let seed = firstSeed; cpuUsedMs() < endMs; seed += 1) {
    for (const sample of fc.sample(watchScenario, { seed, numRuns: SCENARIOS_PER_SEED })) {
      const finding = checkWatchSample(sample);
      if (finding !== null) return { ...finding, seed };
    }
  }
  return null;
};

type WatchSample = typeof watchScenario extends fc.Arbitrary<infer T> ? T : never;

function checkWatchSample({ steps, prefix, bufferBytes }: WatchSample): Finding | null {
  const changes = new CommittedChanges();
  const checker = new WatchChecker(changes, prefix, `the watch on ${JSON.stringify(prefix)}`, 0);
  const player = new ScenarioRunner(prefix, 0, bufferBytes, true);
  const check = (): void => {
    for (const change of player.cluster.changeLog.slice(changes.rev)) changes.add(change);
    for (const item of player.consumed.splice(0)) checker.checkItem(item);
  };
  try {
    for (const step of steps) {
      player.run(step as ScenarioStep);
      check();
    }
    player.settle();
    check();
  } catch (error) {
    return {
      kind: error instanceof InvariantViolation ? 'invariant' : 'crash',
      rule: String(error),
    };
  }
  return checker.missing === null ? null : { kind: 'liveness', rule: checker.missing };
}
