import { selectSystem } from './built-in-systems.ts';
import { runLivenessPhase } from './checkers/liveness.ts';
import { countLogCoverage } from './coverage.ts';
import { FaultInjector } from './faults/injector.ts';
import { checkOrigins } from './faults/origins.ts';
import { checkRebootstrap } from './faults/rebootstrap.ts';
import { generatePlan, type Plan, type PlanChanges } from './plan.ts';
import { countQueueCoverage } from './queue-coverage.ts';
import { getSeedRole } from './seed-cycle.ts';
import { Simulation } from './simulation.ts';
import { runOnSmallDisks } from './small-disks/run.ts';
import type { SystemUnderTest } from './system-under-test.ts';
import type { Tracer } from './tracer.ts';
import { Violation } from './violation.ts';

/** The outcome and statistics of one run. `violation` is null if the run passed. */
export type RunResult = Readonly<Awaited<ReturnType<typeof runPlan>>>;

/**
 * Runs one seed against its built-in system. The cluster must stay safe during the fault phase, and
 * converge during the liveness phase that follows. The result also has the violation of the seed's
 * run on small disks, which `changes` and `tracers` do not apply to.
 */
export async function runSeed(
  seed: number,
  changes: PlanChanges = {},
  tracers: readonly Tracer[] = [],
): Promise<RunResult> {
  const result = await runPlan(generatePlan(seed, changes), selectSystem(seed), tracers);
  if (result.violation || !getSeedRole(seed).hasSmallDisks) return result;
  return { ...result, violation: (await runOnSmallDisks(seed)).violation };
}

/** Runs a plan against any system under test. */
export async function runPlan(
  plan: Plan,
  system: SystemUnderTest<unknown>,
  tracers: readonly Tracer[] = [],
) {
  return runSimulation(new Simulation(plan, system, tracers));
}

/** Runs both phases of a simulation that has not started. */
export async function runSimulation(sim: Simulation) {
  const { plan, system } = sim;
  const injector = new FaultInjector(sim);
  try {
    sim.start();
    sim.clients.start();
    sim.watches.start();
    for (const workload of sim.recipes) workload.start();
    sim.calls?.start();
    sim.order?.start();
    sim.views?.start();
    sim.queues?.start();
    sim.channels?.start();
    injector.start();
    await sim.run(plan.troubleMs);
    injector.stop();
    await runLivenessPhase(sim, injector.operator);
    const { operations } = sim.clients;
    const { committed } = sim;
    countLogCoverage(sim.checker.coverage, committed);
    if (system.hasQueues) countQueueCoverage(sim.checker.coverage, operations, committed);
    const problem = system.checkHistory({ operations, committed }, plan);
    if (problem !== null) throw new Violation('history', problem);
    await checkRebootstrap(sim);
    await checkOrigins(sim);
  } catch (reason) {
    sim.fail(reason);
  }
  return getResult(sim);
}

/** Returns the outcome and statistics of a simulation that has ended. */
export function getResult(sim: Simulation) {
  const { plan } = sim;
  return {
    seed: plan.seed,
    plan,
    violation: sim.violation,
    /** A fingerprint of the events. It is equal for identical runs. */
    hash: sim.fingerprint.hash,
    events: sim.eventQueue.events,
    simulatedMs: sim.eventQueue.now,
    operations: sim.clients.operations.length,
    tally: sim.counters,
    faults: sim.faults,
    /** The number of times that each coverage point was reached. */
    coverage: sim.checker.coverage,
    /** @deprecated Use `coverage`. */
    places: sim.checker.coverage,
    /** For each latency bound, the highest ratio of measured time to limit. */
    service: sim.latencyRatios,
  };
}
