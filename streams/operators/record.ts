import type { Turn } from '../../lib/raft/input.ts';
import type { Output } from '../../lib/raft/output.ts';
import type { RaftState } from '../../lib/raft/state/state.ts';
import type { TurnRecorder } from '../../lib/server/turn-recorder.ts';

/** All that one turn hands to the next. */
export type FoldState = { readonly state: RaftState };

/** `step` as a fold over turns, with what goes into it and what comes out of it written down. */
export function withRecorder(
  step: (state: RaftState, turn: Turn) => Output,
  recorder: TurnRecorder | null | undefined,
): (previous: FoldState, turn: Turn) => Output {
  return ({ state }, turn) => {
    recorder?.before(state, turn);
    const output = step(state, turn);
    recorder?.after(output);
    return output;
  };
}
