import { encodeFields } from '../../protocol/codec.ts';
import { pack } from '../../protocol/msgpack/encode.ts';
import type { Turn } from '../../raft/input.ts';
import type { Output } from '../../raft/output.ts';
import { restoreState } from '../../raft/state/init.ts';
import type { RaftState } from '../../raft/state/state.ts';
import { step } from '../../raft/step.ts';
import { tellState } from '../format.ts';
import { checkState, factsOf } from '../invariants.ts';
import { STATE } from './codecs.ts';
import { compareDigest } from './digest.ts';
import { type RecordedTurn, RecordingFault, type Segment } from './read-recording.ts';

/** One turn, taken again. It is true until the next one is asked for: then its state has moved on. */
export type Moment = ReturnType<typeof take>;

/**
 * Takes every turn of a recording again. What comes of each is compared with what was recorded, and
 * the state at the end of a segment, bit for bit, with the one that the next segment begins with. What
 * an older program has recorded is only shown: it may have decided otherwise.
 *
 * @throws {RecordingFault} naming the first turn that differs.
 */
export function* replay(segments: Iterable<Segment>): Generator<Moment> {
  let last: { segment: Segment; state: RaftState; isWhole: boolean } | null = null;
  let number = 0;
  for (const segment of segments) {
    const isNext = last?.isWhole && follows(last.segment, segment) && !segment.isOlder;
    if (last && isNext) mustBeSame(last.state, segment, number);
    const state = begin(segment);
    let isWhole = true;
    for (const recorded of segment.turns) {
      number += 1;
      const moment = take(segment, state, recorded, number);
      isWhole = moment.isProven;
      yield moment;
      if ('thrown' in moment.result) break;
    }
    last = { segment, state, isWhole };
  }
}

export function follows(last: Segment, next: Segment): boolean {
  const [a, b] = [last.start, next.start];
  return a.began === b.began && a.turnsBefore + last.turns.length === b.turnsBefore;
}

function begin({ image, name, format }: Segment): RaftState {
  try {
    const state = restoreState(image);
    if (format < 4) state.clockAt = state.now;
    checkState(state);
    return state;
  } catch (reason) {
    throw new RecordingFault(
      `${name} cannot be replayed: its first state is impossible: ${reason}`,
    );
  }
}

/**
 * Replays one turn. The turn is not verified if the recording has an older format, if the node died before it
 * recorded the digest, or if `compareDigest` cannot decide.
 */
function take(segment: Segment, state: RaftState, { turn, digest }: RecordedTurn, number: number) {
  const moment = {
    number,
    segment,
    turn,
    before: factsOf(state),
    state,
    hasDigest: digest !== null,
  };
  let outcome: Output;
  try {
    outcome = segment.isOlder ? stepAsBefore(state, turn, segment.format) : step(state, turn);
  } catch (reason) {
    const hasGoneOn = digest !== null && !segment.isOlder;
    if (hasGoneOn) throw differs(segment, number, `it now ends with ${reason}`);
    const thrown = reason instanceof Error ? reason : new Error(String(reason));
    return { ...moment, result: { thrown }, isProven: false };
  }
  if (segment.isOlder) return { ...moment, result: { outcome }, isProven: false };
  const comparison = digest === null ? 'unknown' : compareDigest(outcome, digest);
  if (comparison === 'mismatch')
    throw differs(segment, number, `it now comes to ${tellState(state)}`);
  return { ...moment, result: { outcome }, isProven: comparison === 'match' };
}

/** As programs did that wrote an older format, as far as others answered otherwise for it. */
function stepAsBefore(state: RaftState, turn: Turn, format: number): Output {
  const { role, hard } = state;
  for (const input of turn.inputs) {
    if (role.name !== 'leader' || input.kind !== 'Received') continue;
    const { message } = input;
    if (message.kind !== 'HeartbeatReply' || message.term !== hard.term) continue;
    // they published more beats than would be published now, and these were answered
    role.round = Math.max(role.round, message.round);
  }
  return format < 4 ? stepByLeadersClock(state, turn) : step(state, turn);
}

/**
 * In format 3 time counted from when a leader took office, and none was written before a transfer. Else
 * there would be entries that its disk never heard of.
 */
function stepByLeadersClock(state: RaftState, turn: Turn): Output {
  const { role, clockAt } = state;
  const isAsked = turn.inputs.some(({ kind }) => kind === 'TransferRequested');
  if (isAsked && role.name === 'leader') state.clockAt = role.lease.electedAt;
  const outcome = step(state, turn);
  if (isAsked) state.clockAt = clockAt;
  if (role.name !== 'leader' && state.role.name === 'leader') state.clockAt = state.now;
  return outcome;
}

function mustBeSame(state: RaftState, next: Segment, number: number): void {
  if (pack(encodeFields(STATE, state)).equals(pack(encodeFields(STATE, next.image)))) return;
  throw differs(next, number, `the state after it is ${tellState(state)}`);
}

function differs({ name, start }: Segment, number: number, how: string): RecordingFault {
  return new RecordingFault(
    `${name}: turn ${number} differs from what was recorded by raftmq ${start.version}: ${how}`,
  );
}
