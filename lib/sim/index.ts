import { Campaign, type SimulateOptions, type SimulationFailure } from './campaign.ts';
import type { SystemUnderTest } from './system-under-test.ts';

export type { Row, Table, Tables } from '../kv/engine/store.ts';
export {
  decodeRequest,
  type ErrorReply as Refusal,
  errorReply as refuse,
  type Reply,
  type Request,
} from '../protocol/client/request.ts';
export { unpack } from '../protocol/msgpack/decode.ts';
export { type Entry, payloadOf } from '../raft/log/entry.ts';
export type { Applied, Change, StateMachine } from '../storage/state-machine.ts';
export type { SimulateOptions } from './campaign.ts';
export { FAULTS, type Fault } from './faults/kinds.ts';
export type { Model } from './history/linearizable.ts';
export { checkLinearizable } from './history/linearizable.ts';
export type {
  CommittedEntry as Committed,
  History,
  Operation,
  OperationResult as Answer,
  ReplayModel as Replay,
} from './history/operation.ts';
export { checkWitness } from './history/witness.ts';
export { kvSystem as keyValues } from './kv-system.ts';
export type { Plan, PlanChanges } from './plan.ts';
export { Prng as Chance } from './prng.ts';
export type { RunResult as Played } from './run-seed.ts';
export type { ShrinkResult as Shrunk } from './shrink.ts';
export type { SystemUnderTest as Subject, Workload as Asking } from './system-under-test.ts';
export type { Tracer as Watcher } from './trace/tracer.ts';
export { TranscriptTracer as Transcript } from './trace/tracer.ts';
export type { Violation } from './violation.ts';

export type SimulationResult = {
  /** Null if no run broke a rule. */
  readonly failed: SimulationFailure | null;
  /** Events, faults by class, leaders and the like, over all runs. */
  readonly summary: Readonly<Record<string, unknown>>;
};

/**
 * Plays clusters whose state machine is yours: shipped nodes on simulated machines, in trouble and
 * then in peace, one seed after another until a rule is broken. The same seed plays the same run, on
 * any machine, as long as the state machine is a function of what it is asked.
 *
 * @param subject the machine, clients that ask it, and what its histories are checked against.
 */
export async function simulate<A>(
  system: SystemUnderTest<A>,
  options: SimulateOptions,
): Promise<SimulationResult> {
  const campaign = new Campaign();
  const failed = await campaign.run(system, options);
  return { failed, summary: campaign.summary() };
}
