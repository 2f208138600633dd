import { encodeFields } from '../../protocol/codec.ts';
import { pack } from '../../protocol/msgpack/encode.ts';
import type { Output } from '../../raft/output.ts';
import { restoreState } from '../../raft/state/init.ts';
import type { RaftState } from '../../raft/state/state.ts';
import { step } from '../../raft/step.ts';
import { formatState } from '../format.ts';
import { checkState, summarizeState } from '../invariants.ts';
import { STATE } from './codecs.ts';
import { computeDigest } from './digest.ts';
import { type RecordedTurn, RecordingError, type RecordingSegment } from './read-recording.ts';

/**
 * One replayed turn. It is valid only until the next turn is replayed, because all turns of a
 * segment modify the same state object.
 */
export type ReplayedTurn = ReturnType<typeof replayTurn>;

/**
 * Replays every turn of a recording. Each output is compared with the recorded digest, and the
 * state at the end of a segment is compared byte for byte with the start of the next.
 *
 * @throws {RecordingError} naming the first turn that differs.
 */
export function* replay(segments: Iterable<RecordingSegment>): Generator<ReplayedTurn> {
  let last: { segment: RecordingSegment; state: RaftState; isVerified: boolean } | null = null;
  let number = 0;
  for (const segment of segments) {
    if (last?.isVerified && isContinuation(last.segment, segment)) {
      const expected = pack(encodeFields(STATE, segment.startState));
      if (!pack(encodeFields(STATE, last.state)).equals(expected))
        throw mismatchError(segment, number, `the state after it is ${formatState(last.state)}`);
    }
    const state = restoreSegmentState(segment);
    let isVerified = true;
    for (const recorded of segment.turns) {
      number += 1;
      const replayed = replayTurn(segment, state, recorded, number);
      ({ isVerified } = replayed);
      yield replayed;
      // The node ended at a turn that threw.
      if ('thrown' in replayed.result) break;
    }
    last = { segment, state, isVerified };
  }
}

/** Returns whether `next` directly follows `last`, with no restart or skipped turn in between. */
export function isContinuation(last: RecordingSegment, next: RecordingSegment): boolean {
  const isSameProcess = last.start.startedAt === next.start.startedAt;
  return isSameProcess && last.start.turnsBefore + last.turns.length === next.start.turnsBefore;
}

function restoreSegmentState({ startState, name }: RecordingSegment): RaftState {
  try {
    const state = restoreState(startState);
    checkState(state);
    return state;
  } catch (error) {
    throw new RecordingError(`cannot replay ${name}: its starting state is invalid: ${error}`);
  }
}

/** Replays one turn. It is not verified if the node died before it recorded the digest. */
function replayTurn(
  segment: RecordingSegment,
  state: RaftState,
  { turn, digest }: RecordedTurn,
  number: number,
) {
  const isVerified = digest !== null;
  const replayed = { number, segment, turn, before: summarizeState(state), state, isVerified };
  let output: Output;
  try {
    output = step(state, turn);
  } catch (error) {
    if (isVerified) throw mismatchError(segment, number, `the replay throws ${error}`);
    const thrown = error instanceof Error ? error : new Error(String(error));
    return { ...replayed, result: { thrown } };
  }
  if (isVerified && computeDigest(output) !== digest) {
    throw mismatchError(segment, number, `the replay results in ${formatState(state)}`);
  }
  return { ...replayed, result: { outcome: output } };
}

function mismatchError(
  { name, start }: RecordingSegment,
  number: number,
  detail: string,
): RecordingError {
  return new RecordingError(
    `${name}: turn ${number} differs from what was recorded by raftmq ${start.version}: ${detail}`,
  );
}
