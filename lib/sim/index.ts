import { Campaign, type Failed, type SimulateOptions } from './campaign.ts';
import type { Subject } from './system-under-test.ts';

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
export type { Answer, Committed, History, Operation, Replay } from './history/operation.ts';
export { checkWitness } from './history/witness.ts';
export { keyValues } from './kv-system.ts';
export type { Plan, PlanChanges } from './plan.ts';
export { Chance } from './prng.ts';
export type { Played } from './run-seed.ts';
export type { Shrunk } from './shrink.ts';
export type { Asking, Subject } from './system-under-test.ts';
export type { Watcher } from './trace/tracer.ts';
export { Transcript } from './trace/tracer.ts';
export type { Violation } from './violation.ts';

export type Simulated = {
  /** Null if no run broke a rule. */
  readonly failed: Failed | null;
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
  subject: Subject<A>,
  options: SimulateOptions,
): Promise<Simulated> {
  const campaign = new Campaign();
  const failed = await campaign.play(subject, options);
  return { failed, summary: campaign.summary() };
}
