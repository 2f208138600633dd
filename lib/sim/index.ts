import { Campaign, type SimulateOptions, type SimulationResult } from './campaign.ts';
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
export * from './deprecated.ts';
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
export { kvSystem } from './kv-system.ts';
export type { Plan, PlanChanges } from './plan.ts';
export { Prng } from './prng.ts';
export type { RunResult } from './run-seed.ts';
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
  const campaign = new Campaign();
  const failed = await campaign.run(system, options);
  return { failed, summary: campaign.summary() };
}
