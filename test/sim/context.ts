import type { SimContext } from '../../lib/sim/context.ts';
import type { ClusterChecker } from './checkers/cluster-checker.ts';

/** The parts of a `FullSimulation` that all of its workloads and checkers share. */
export type CheckedContext = SimContext & { readonly checker: ClusterChecker };
