import type { Millis } from '../raft/types.ts';
import type { EventQueue } from './event-queue.ts';
import type { Fault } from './faults/kinds.ts';
import type { Plan } from './plan.ts';
import type { Tracer } from './tracer.ts';

/** The arguments of a tracer callback, without the leading timestamp. */
export type TraceArgs<Name extends keyof Tracer> =
  Parameters<Required<Tracer>[Name]> extends [Millis, ...infer Rest] ? Rest : never;

export type RunCounters = { turns: number; inputs: number; elections: number; applied: number };

/**
 * The parts of a `Simulation` that all of its components share. A component that also needs other
 * components extends this type, so that it does not import the class that creates it.
 */
export type SimContext = {
  readonly plan: Plan;
  readonly eventQueue: EventQueue;
  /** The number of times that each fault took effect. */
  readonly faults: Record<Fault, number>;
  readonly counters: RunCounters;
  trace<Name extends keyof Tracer>(name: Name, ...args: TraceArgs<Name>): void;
  observe(check: () => void): void;
  fail(reason: unknown): void;
};
