import { checkRecovery } from './checkers/liveness.ts';
import { FaultInjector } from './faults/injector.ts';
import type { Plan } from './plan.ts';
import { Simulation } from './simulation.ts';
import type { SystemUnderTest } from './system-under-test.ts';
import { Violation } from './violation.ts';

/** The outcome and statistics of one run. `violation` is null if the run passed. */
export type RunResult = Readonly<ReturnType<typeof getResult>>;

/**
 * Runs a system under the faults of a plan. The cluster must stay safe during the fault phase, and
 * converge during the liveness phase that follows.
 */
export async function runWorkload(
  plan: Plan,
  system: SystemUnderTest<unknown>,
): Promise<RunResult> {
  const sim = new Simulation(plan, system);
  try {
    sim.start();
    sim.clients.start();
    const injector = new FaultInjector(sim);
    await injector.runFaultPhase();
    await checkRecovery(sim, injector.operator);
    checkHistory(sim);
  } catch (reason) {
    sim.fail(reason);
  }
  return getResult(sim);
}

/** @throws {Violation} if the system rejects the history of its clients. */
export function checkHistory({ system, plan, clients, committed }: Simulation): void {
  const problem = system.checkHistory({ operations: clients.operations, committed }, plan);
  if (problem !== null) throw new Violation('history', problem);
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
  };
}
