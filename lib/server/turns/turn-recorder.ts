import type { Turn } from '../../raft/input.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftState } from '../../raft/state/state.ts';

/** Observes every Raft turn. The flight recorder and the simulator implement it. */
export type TurnRecorder = {
  /** Called before `step` runs, so that a turn that throws is still recorded. */
  readonly before: (state: RaftState, turn: Turn) => void;
  /** Called after `step` returns, before any stage acts on the output. */
  readonly after: (output: Output) => void;
};

/** Adapts `step` to RxJS's `scan`, and reports each turn and its output to the recorder, if any. */
export function withRecorder(
  step: (state: RaftState, turn: Turn) => Output,
  recorder: TurnRecorder | null | undefined,
): (previous: Pick<Output, 'state'>, turn: Turn) => Output {
  return ({ state }, turn) => {
    recorder?.before(state, turn);
    const output = step(state, turn);
    recorder?.after(output);
    return output;
  };
}
