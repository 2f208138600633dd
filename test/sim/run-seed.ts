import type { Plan, PlanChanges } from '../../lib/sim/plan.ts';
import { checkHistory, getResult } from '../../lib/sim/run.ts';
import type { Tracer } from '../../lib/sim/tracer.ts';
import { selectSystem } from './built-in-systems.ts';
import { runLivenessPhase } from './checkers/liveness.ts';
import { countLogCoverage } from './coverage.ts';
import { FullInjector } from './faults/injector.ts';
import { checkOrigins } from './faults/origins.ts';
import { checkRebootstrap } from './faults/rebootstrap.ts';
import { countQueueCoverage } from './queue-coverage.ts';
import { generateSeedPlan, getSeedRole } from './seed-cycle.ts';
import { type BuiltInSystem, FullSimulation } from './simulation.ts';
import { runOnSmallDisks } from './small-disks/run.ts';

export type FullResult = Readonly<ReturnType<typeof getFullResult>>;

/**
 * Runs one seed against its built-in system. The cluster must stay safe during the fault phase, and
 * converge during the liveness phase that follows. The result also has the violation of the seed's
 * run on small disks, which `changes` and `tracers` do not apply to.
 */
export async function runSeed(
  seed: number,
  changes: PlanChanges = {},
  tracers: readonly Tracer[] = [],
): Promise<FullResult> {
  const result = await runPlan(generateSeedPlan(seed, changes), selectSystem(seed), tracers);
  if (result.violation || !getSeedRole(seed).hasSmallDisks) return result;
  return { ...result, violation: (await runOnSmallDisks(seed)).violation };
}

/** Runs a plan against any system under test. */
export async function runPlan(
  plan: Plan,
  system: BuiltInSystem,
  tracers: readonly Tracer[] = [],
): Promise<FullResult> {
  return runSimulation(new FullSimulation(plan, system, tracers));
}

/** Runs both phases of a simulation that has not started. */
export async function runSimulation(sim: FullSimulation): Promise<FullResult> {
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
    const injector = new FullInjector(sim);
    await injector.runFaultPhase();
    await runLivenessPhase(sim, injector.operator);
    const { committed, checker, clients } = sim;
    countLogCoverage(checker.coverage, committed);
    if (sim.system.hasQueues) countQueueCoverage(checker.coverage, clients.operations, committed);
    checkHistory(sim);
    await checkRebootstrap(sim);
    await checkOrigins(sim);
  } catch (reason) {
    sim.fail(reason);
  }
  return getFullResult(sim);
}

/** Returns the outcome and statistics of a simulation that has ended. */
export function getFullResult(sim: FullSimulation) {
  return {
    ...getResult(sim),
    /** The number of times that each coverage point was reached. */
    coverage: sim.checker.coverage,
    /** For each latency bound, the highest ratio of measured time to limit. */
    service: sim.latencyRatios,
  };
}
