import { comeRight } from './checkers/liveness.ts';
import { Trouble } from './faults/injector.ts';
import { foundAnew } from './faults/rebootstrap.ts';
import { keyValues } from './kv-system.ts';
import { drawPlan, type Plan, type PlanChanges } from './plan.ts';
import { Simulation } from './simulation.ts';
import type { Subject } from './system-under-test.ts';
import type { Watcher } from './trace/tracer.ts';
import { Violation } from './violation.ts';

export type Played = Readonly<Awaited<ReturnType<typeof playPlan>>>;

/** One seed: a time of trouble in which nothing may ever be wrong, then peace in which all comes right. */
export function play(
  seed: number,
  changes: PlanChanges = {},
  watchers: readonly Watcher[] = [],
): Promise<Played> {
  return playPlan(drawPlan(seed, changes), keyValues, watchers);
}

export async function playPlan(
  plan: Plan,
  subject: Subject<unknown>,
  watchers: readonly Watcher[] = [],
) {
  const sim = new Simulation(plan, subject, watchers);
  const trouble = new Trouble(sim);
  try {
    sim.start();
    sim.clients.start();
    sim.watches.start();
    for (const one of sim.programs) one.start();
    trouble.begin();
    await sim.run(plan.troubleMs);
    trouble.end();
    await comeRight(sim, trouble.operators);
    const { operations } = sim.clients;
    const found = subject.checkHistory({ operations, committed: sim.committed }, plan);
    if (found !== null) throw new Violation('history', found);
    await foundAnew(sim);
  } catch (reason) {
    sim.fail(reason);
  }
  return {
    seed: plan.seed,
    plan,
    violation: sim.violation,
    hash: sim.fingerprint.hash,
    events: sim.agenda.events,
    simulatedMs: sim.agenda.now,
    operations: sim.clients.operations.length,
    tally: sim.tally,
    faults: sim.faults,
    places: sim.judge.places,
    service: sim.service,
  };
}
