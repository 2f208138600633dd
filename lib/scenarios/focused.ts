import { machineSystem } from '../sim/built-in-systems.ts';
import { HealedCluster } from '../sim/checkers/healed-cluster.ts';
import { checkSafeToStop } from '../sim/checkers/health.ts';
import { checkAvailability } from '../sim/checkers/latency.ts';
import { FAULT_NAMES } from '../sim/faults/kinds.ts';
import { generateSchedule } from '../sim/faults/schedule.ts';
import { isSpare, SPARES } from '../sim/identity.ts';
import { kvSystem, queueSystem } from '../sim/kv-system.ts';
import { generatePlan } from '../sim/plan.ts';
import { derivePrng } from '../sim/prng.ts';
import { Simulation } from '../sim/simulation.ts';
import { CallWorkload } from '../sim/workloads/calls.ts';
import { ELECTION_MS_MAX, quietPlan } from './cluster.ts';
import { checkPlan } from './scenario.ts';

/** Runs the lock and election workload with accurate clocks and little other traffic. */
export async function runRecipes(seed: number): Promise<void> {
  const plan = generatePlan(seed, {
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
  const sim = new Simulation(plan, kvSystem);
  const cluster = new HealedCluster(sim, sim.nodes);
  const workloads = Array.from({ length: CALL_CLIENTS }, (_, i) => new CallWorkload(sim, i + 1));
  sim.start();
  await cluster.waitUntilReady();
  for (const workload of workloads) workload.start();
  await cluster.run(plan.troubleMs);
  for (const workload of workloads) await workload.checkLiveness();
}

/** Runs calls that are not awaited on three nodes of the newest version, with little other traffic. */
export async function runOrderedCalls(seed: number): Promise<void> {
  const plan = generatePlan(seed, { size: 3, connections: 1, calm: 20, without: ['upgrade'] });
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
  const plan = { ...generatePlan(seed, changes), hasQueueDrills: false };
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
  const plan = generatePlan(seed, { size: 3, connections: 2, without: FAULT_NAMES });
  const ms = 2 * plan.settings.electionMsMax;
  const whom = { id: 1, leader: true };
  const actions = [1, 2, 3, 4].map((n) => ({ at: n * ms, whom, fault: 'commitCut', ms }) as const);
  const clients = { ...plan.clients, thinkMs: ms / 16, hasPrograms: false, isWatched: false };
  // Only single-threaded nodes serve quorum reads.
  const changes = { actions, clients, troubleMs: 6 * ms, spares: [], threadedPart: 0 };
  await checkPlan({ ...plan, ...changes }, kvSystem);
}

/** Runs a cluster without scheduled faults through the latency and availability checks. */
export async function runLatencyBounds(seed: number): Promise<void> {
  const size = derivePrng(seed, 'size').pick([3, 5]);
  const plan = generatePlan(seed, { size, keep: [], connections: 1, without: FAULT_NAMES });
  const sim = new Simulation(plan, kvSystem);
  const cluster = new HealedCluster(
    sim,
    sim.nodes.filter(({ id }) => !isSpare(id)),
  );
  sim.start();
  await cluster.waitUntilReady();
  await checkAvailability(cluster);
}

/** Runs three nodes without scheduled faults through the check of the health signals. */
export async function runHealthSignals(seed: number): Promise<void> {
  const sim = new Simulation(quietPlan(3, { seed }), kvSystem);
  const cluster = new HealedCluster(sim, sim.nodes);
  sim.start();
  await cluster.waitUntilReady();
  await checkSafeToStop(cluster);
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
  const actions = generateSchedule(prng, {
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
  await checkPlan(
    quietPlan(1, { seed, hasQueueDrills: true, clients: { ttlMs: 300 } }),
    queueSystem,
  );
}
