import type { RaftState } from '../lib/core/state/state.ts';
import type { Turn } from '../lib/core/turn/input.ts';
import type { Outcome } from '../lib/core/turn/outcome.ts';

/** Observes every Raft turn. The flight recorder and the simulator implement it. */
export type TurnRecorder = {
  /** Called before `step` runs, so that a turn that throws is still recorded. */
  readonly before: (state: RaftState, turn: Turn) => void;
  /** Called after `step` returns, before any stage acts on the output. */
  readonly after: (output: Outcome) => void;
};
