import { FaultInjector } from '../../../lib/sim/faults/injector.ts';
import type { FullSimulation } from '../simulation.ts';
import { FullOperator } from './operator.ts';

/** Injects the faults of a `FullSimulation`. */
export class FullInjector extends FaultInjector {
  declare readonly operator: FullOperator;

  constructor(sim: FullSimulation) {
    super(sim, new FullOperator(sim));
  }
}
