import '../util/require-node.ts';
import { checkDefinition, type Machine } from '../machine/definition.ts';
import { Campaign, type SimulateOptions, type SimulationResult } from './campaign.ts';
import { createMachineSystem, type GeneratedCall, type MachineChecks } from './machine-system.ts';
import { generatePlan } from './plan.ts';
import type { Prng } from './prng.ts';
import { runWorkload } from './run.ts';
import type { SystemUnderTest } from './system-under-test.ts';

export type { Row, Table, Tables } from '../kv/engine/store.ts';
export {
  decodeRequest,
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
} from '../protocol/client/request.ts';
export { unpack } from '../protocol/msgpack/decode.ts';
export { type Entry, payloadOf } from '../raft/log/entry.ts';
export type { Applied, Change, StateMachine } from '../storage/state-machine.ts';
export type { SimulateOptions, SimulationFailure, SimulationResult } from './campaign.ts';
export { FAULTS, type Fault } from './faults/kinds.ts';
export type { Model } from './history/linearizable.ts';
export { checkLinearizable } from './history/linearizable.ts';
export type {
  CommittedEntry,
  History,
  Operation,
  OperationResult,
  ReplayModel,
} from './history/operation.ts';
export { checkWitness } from './history/witness.ts';
export type { Plan, PlanChanges } from './plan.ts';
export { Prng } from './prng.ts';
export type { RunResult } from './run.ts';
export type { ShrinkResult } from './shrink.ts';
export type { SystemUnderTest, Workload } from './system-under-test.ts';
export type { Violation } from './violation.ts';

/**
 * Tests your state machine in simulated clusters. Each seed runs production nodes on simulated
 * hosts, first with fault injection and then without. The simulation stops at the first violation.
 *
 * A seed produces the same run on every computer, provided that the state machine is deterministic.
 *
 * @param system the state machine, its workload, and the check for its histories.
 */
export async function simulate<A>(
  system: SystemUnderTest<A>,
  options: SimulateOptions,
): Promise<SimulationResult> {
  const campaign = new Campaign((seed, changes) =>
    runWorkload(generatePlan(seed, changes), system),
  );
  const failed = await campaign.run(options);
  return { failed, summary: campaign.summary() };
}

/** The options of `simulateMachine`. */
export type SimulateMachineOptions<State> = Partial<SimulateOptions> & {
  /** Returns the next call of a simulated client. Use only `random`, so that a seed is repeatable. */
  readonly generate: (random: Prng) => GeneratedCall;
  /** A check that runs after every log entry. It fails by throwing or by returning false. */
  readonly invariant?: (state: State) => unknown;
};

/**
 * Tests a machine from `defineMachine` under crashes, partitions and disk faults. It runs ten seeds
 * unless `seeds` is given.
 *
 * @throws {Error} with the seed, if the invariant fails, a handler throws, is not deterministic or
 * changes the state before a `Rejection`, or a snapshot cannot restore the state.
 * Its `cause` is the `SimulationFailure`.
 */
export async function simulateMachine<State, Commands, Queries>(
  machine: Machine<State, Commands, Queries>,
  { generate, invariant, ...options }: SimulateMachineOptions<State>,
): Promise<SimulationResult> {
  const checks = { generate, invariant } as MachineChecks;
  const system = createMachineSystem(checkDefinition(machine), checks);
  // The error names the original seed, so shrinking would only delay it beyond a test's timeout.
  const result = await simulate(system, { seeds: 10, shrinkSeconds: 0, ...options });
  if (!result.failed) return result;
  const { seed, violation } = result.failed.original;
  throw new Error(
    `the machine ${machine.name} failed with seed ${seed}: ${system.explain(violation?.message ?? '')}; ` +
      `to repeat the run, pass { firstSeed: ${seed}, seeds: 1 }`,
    { cause: result.failed },
  );
}
