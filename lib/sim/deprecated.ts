/** The earlier names of the `raftmq/sim` exports. They keep working for existing programs. */
import { type ErrorReply, errorReply } from '../protocol/client/request.ts';
import type { SimulationResult } from './campaign.ts';
import type {
  CommittedEntry,
  KvRequest,
  OperationResult,
  ReplayModel,
} from './history/operation.ts';
import { kvSystem } from './kv-system.ts';
import { Prng } from './prng.ts';
import type { RunResult } from './run-seed.ts';
import type { ShrinkResult } from './shrink.ts';
import type { SystemUnderTest, Workload } from './system-under-test.ts';
import { type Tracer, TranscriptTracer } from './tracer.ts';

/** @deprecated Use `ErrorReply`. */
export type Refusal = ErrorReply;
/** @deprecated Use `errorReply`. */
export const refuse = errorReply;
/** @deprecated Use `OperationResult`. */
export type Answer = OperationResult;
/** @deprecated Use `CommittedEntry`. */
export type Committed<A = KvRequest> = CommittedEntry<A>;
/** @deprecated Use `ReplayModel`. */
export type Replay<A> = ReplayModel<A>;
/** @deprecated Use `kvSystem`. */
export const keyValues = kvSystem;
/** @deprecated Use `Prng`. */
export const Chance = Prng;
/** @deprecated Use `Prng`. */
export type Chance = Prng;
/** @deprecated Use `RunResult`. */
export type Played = RunResult;
/** @deprecated Use `ShrinkResult`. */
export type Shrunk = ShrinkResult;
/** @deprecated Use `SimulationResult`. */
export type Simulated = SimulationResult;
/** @deprecated Use `SystemUnderTest`. */
export type Subject<A> = SystemUnderTest<A>;
/** @deprecated Use `Workload`. */
export type Asking<A> = Workload<A>;

type Callbacks = Required<Tracer>;

/** @deprecated No exported function accepts a watcher. Use `raftmq simulate --watch` instead. */
export type Watcher = {
  readonly began?: Callbacks['onStart'];
  readonly ended?: Callbacks['onStop'];
  readonly turn?: Callbacks['onTurn'];
  readonly sent?: Callbacks['onSend'];
  readonly arrived?: Callbacks['onReceive'];
  readonly noted?: Callbacks['onNote'];
  readonly asked?: Callbacks['onClient'];
};

/** @deprecated Use `raftmq simulate --watch transcript`. */
export class Transcript implements Watcher {
  readonly #tracer: TranscriptTracer;

  constructor(write: (line: string) => void) {
    this.#tracer = new TranscriptTracer(write);
  }

  began(...args: Parameters<Callbacks['onStart']>): void {
    this.#tracer.onStart(...args);
  }

  turn(...args: Parameters<Callbacks['onTurn']>): void {
    this.#tracer.onTurn(...args);
  }

  asked(...args: Parameters<Callbacks['onClient']>): void {
    this.#tracer.onClient(...args);
  }

  noted(...args: Parameters<Callbacks['onNote']>): void {
    this.#tracer.onNote(...args);
  }
}
