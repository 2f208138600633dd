import { FAULT_NAMES } from '../../../lib/sim/faults/kinds.ts';
import { SPARES } from '../../../lib/sim/identity.ts';
import type { Plan } from '../../../lib/sim/plan.ts';
import { derivePrng } from '../../../lib/sim/prng.ts';
import { machineSystem } from '../built-in-systems.ts';
import { FullCluster } from '../checkers/full-cluster.ts';
import { checkSafeToStop } from '../checkers/health.ts';
import { checkAvailability } from '../checkers/latency.ts';
import { FullInjector } from '../faults/injector.ts';
import { generateFullSchedule } from '../faults/schedule.ts';
import { kvSystem, queueSystem } from '../kv-system.ts';
import { runSimulation } from '../run-seed.ts';
import { generateSeedPlan } from '../seed-cycle.ts';
import { FullSimulation } from '../simulation.ts';
import { CallWorkload } from '../workloads/calls.ts';
import { ELECTION_MS_MAX, quietPlan } from './cluster.ts';
import { CheckedKvStateMachine } from './models/checked-state-machine.ts';
import { checkPlan } from './scenario.ts';

/** Runs the lock and election workload with accurate clocks and little other traffic. */
export async function runRecipes(seed: number): Promise<void> {
  const plan = generateSeedPlan(seed, {
    size: 3,
    connections: 1,
    calm: 20,
    without: ['jump', 'drift'],
  });
  const clients = { ...plan.clients, hasPrograms: true };
  await checkPlan({ ...plan, clients }, kvSystem);
}

/** Runs only the lock and election workload on one healthy node, which makes many holds cheap. */
export async function runLockHolders(seed: number): Promise<void> {
  const clients = { connections: 1, perConnection: 0, hasPrograms: true, hasLeaseReads: true };
  await checkPlan(quietPlan(1, { seed, troubleMs: 60_000, clients }), kvSystem);
}

/** A client keeps its options for life, so it takes many clients to cover their combinations. */
const CALL_CLIENTS = 12;

/** Runs only the calls of many short-lived clients on one healthy node, and loses some replies. */
export async function runCalls(seed: number): Promise<void> {
  const plan = quietPlan(1, { seed, troubleMs: 15_000, clients: { perConnection: 0 } });
  const sim = new FullSimulation(plan, kvSystem);
  const cluster = new FullCluster(sim, sim.nodes);
  const workloads = Array.from({ length: CALL_CLIENTS }, (_, i) => new CallWorkload(sim, i + 1));
  sim.start();
  await cluster.waitUntilReady();
  for (const workload of workloads) workload.start();
  await cluster.run(plan.troubleMs);
  for (const workload of workloads) await workload.checkLiveness();
}

/** Runs calls that are not awaited on three nodes of the newest version, with little other traffic. */
export async function runOrderedCalls(seed: number): Promise<void> {
  const plan = generateSeedPlan(seed, { size: 3, connections: 1, calm: 20, without: ['upgrade'] });
  const clients = {
    ...plan.clients,
    hasOrderedCalls: true,
    hasPrograms: false,
    hasChannels: false,
  };
  // At the full rate of faults, few calls would find a leader.
  const actions = plan.actions.map((action) => ({ ...action, at: 3 * action.at }));
  await checkPlan({ ...plan, clients, actions, troubleMs: 3 * plan.troubleMs }, kvSystem);
}

/** Runs the queue workload on three nodes with accurate clocks and little other traffic. */
export async function runQueues(seed: number): Promise<void> {
  const changes = { size: 3, connections: 1, calm: 20, without: ['jump', 'drift'] } as const;
  const plan = { ...generateSeedPlan(seed, changes), hasQueueDrills: false };
  await checkPlan(plan, queueSystem);
}

/** Runs little but the deployments, the crashes and the poison job, on one node. */
export async function runDrills(seed: number): Promise<void> {
  const plan = quietPlan(1, { seed, hasQueueDrills: true, clients: { perConnection: 0 } });
  await checkPlan(plan, queueSystem);
}

/** Runs only the queue workload on one healthy node, which makes many jobs cheap. */
export async function runWorkers(seed: number): Promise<void> {
  const clients = { perConnection: 0, hasLeaseReads: true };
  const plan = quietPlan(1, { seed, troubleMs: 15_000, clients, snapshots: { everyEntries: 200 } });
  await checkPlan(plan, queueSystem);
}

/** Sends every queue operation to one healthy node, which makes many requests cheap. */
export async function runQueueRequests(seed: number): Promise<void> {
  const plan = quietPlan(1, { seed, troubleMs: 3000, clients: { perConnection: 3, ttlMs: 300 } });
  await checkPlan(plan, queueSystem);
}

/** Runs little but the long jumps of the clocks, with a machine and with the database. */
export async function runLongExpiry(seed: number): Promise<void> {
  const plan = quietPlan(1, { seed, snapshots: { everyEntries: 20 } });
  for (const system of [machineSystem, queueSystem]) await checkPlan(plan, system);
}

/** Runs a machine on three nodes that get new code as they restart. */
export async function runDeployments(seed: number): Promise<void> {
  const plan = quietPlan(3, { seed, troubleMs: 1500, clients: { perConnection: 2 } });
  await checkPlan(plan, machineSystem);
}

/** Runs three nodes whose only fault is a partition at commit, which makes many leader changes cheap to simulate. */
export async function runFailover(seed: number): Promise<void> {
  const plan = generateSeedPlan(seed, { size: 3, connections: 2, without: FAULT_NAMES });
  const ms = 2 * plan.settings.electionMsMax;
  const whom = { id: 1, leader: true };
  const actions = [1, 2, 3, 4].map((n) => ({ at: n * ms, whom, fault: 'commitCut', ms }) as const);
  const clients = { ...plan.clients, thinkMs: ms / 16, hasPrograms: false, isWatched: false };
  // Only single-threaded nodes serve quorum reads.
  const changes = { actions, clients, troubleMs: 6 * ms, spares: [], threadedPart: 0 };
  // In the newest version, the database's downtime gate hides whether a new leader defers its reads.
  const old = seed % 2 === 0 ? [1, 2, 3] : plan.old;
  await checkPlan({ ...plan, ...changes, old }, kvSystem);
}

/** Runs a cluster without scheduled faults through the latency and availability checks. */
export async function runLatencyBounds(seed: number): Promise<void> {
  const size = derivePrng(seed, 'size').pick([3, 5]);
  const plan = generateSeedPlan(seed, { size, keep: [], connections: 1, without: FAULT_NAMES });
  await checkAvailability(await startMembers(plan));
}

/** Runs three nodes without scheduled faults through the check of the health signals. */
export async function runHealthSignals(seed: number): Promise<void> {
  await checkSafeToStop(await startMembers(quietPlan(3, { seed })));
}

/** Starts the initial members without any workload, and waits until they are ready. */
async function startMembers(plan: Plan): Promise<FullCluster> {
  const sim = new FullSimulation(plan, kvSystem);
  const cluster = new FullCluster(sim, sim.nodes.slice(0, plan.size));
  sim.start();
  await cluster.waitUntilReady();
  return cluster;
}

const PLANNED_OPERATIONS: readonly string[] = [
  'transfer',
  'leave',
  'reconfigure',
  'join',
  'remove',
];

/**
 * Runs overlapping planned operations under load. They need a working leader, which the fault phase
 * of a random run often lacks.
 */
export async function runPlannedOperations(seed: number): Promise<void> {
  const prng = derivePrng(seed, 'planned operations');
  const [size, troubleMs] = [prng.pick([3, 5]), 12 * ELECTION_MS_MAX];
  const without = FAULT_NAMES.filter((fault) => !PLANNED_OPERATIONS.includes(fault));
  const actions = generateFullSchedule(prng, {
    size,
    troubleMs,
    without,
    electionMsMax: ELECTION_MS_MAX,
    actions: 24,
  });
  const spares = SPARES.filter((id) => actions.some(({ whom }) => whom.id === id));
  const clients = {
    connections: 3,
    thinkMs: 30,
    hasLeaseReads: true,
    hasSessions: true,
    hasTransactions: true,
  };
  await checkPlan(quietPlan(size, { seed, troubleMs, actions, spares, clients }), kvSystem);
}

/** Sends raw requests to one healthy node until they have reached every coverage point of queues. */
export async function runQueueCoverage(seed: number): Promise<void> {
  const plan = quietPlan(1, { seed, hasQueueDrills: true, clients: { ttlMs: 300 } });
  await checkPlan(plan, queueSystem);
}

const KILL_INTERVAL_MS = 1000;

/** Runs only the channel workload, on three nodes that are killed in turn. */
export async function runChannels(seed: number): Promise<FullSimulation> {
  const actions = [1, 2, 3].map((id) => ({
    at: id * KILL_INTERVAL_MS,
    fault: 'kill' as const,
    whom: { id, leader: false },
    downMs: KILL_INTERVAL_MS / 4,
  }));
  const clients = { perConnection: 0, hasChannels: true };
  const plan = quietPlan(3, { seed, troubleMs: 6 * KILL_INTERVAL_MS, actions, clients });
  const sim = new FullSimulation(plan, kvSystem);
  try {
    sim.start();
    sim.channels?.start();
    new FullInjector(sim).start();
    await sim.run(plan.troubleMs);
    await new FullCluster(sim, sim.nodes).waitUntilReady();
    await sim.channels?.checkLiveness(true);
  } catch (reason) {
    sim.fail(reason);
  }
  return sim;
}

/** Applies the log of a run again, because a node stores its rows only after many entries. */
export async function checkStoredLog(seed: number): Promise<void> {
  const features = { hasSessions: true, hasLeases: true, hasTransactions: true };
  const clients = { ...features, perConnection: 3, ttlMs: 300 };
  const sim = new FullSimulation(quietPlan(1, { seed, troubleMs: 1000, clients }), queueSystem);
  const { violation } = await runSimulation(sim);
  if (violation) throw violation;
  new CheckedKvStateMachine().apply(sim.checker.oracle.log.entries);
}
