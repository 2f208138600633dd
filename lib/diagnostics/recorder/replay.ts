import { pack } from '../../protocol/msgpack/encode.ts';
import type { Input, Turn } from '../../raft/input.ts';
import { enabledVersion, OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { Output } from '../../raft/output.ts';
import { restoreState } from '../../raft/state/init.ts';
import type { RaftState } from '../../raft/state/state.ts';
import { step } from '../../raft/step.ts';
import { formatState } from '../format.ts';
import { checkState, summarizeState } from '../invariants.ts';
import { encodeState } from './codecs.ts';
import { compareDigest } from './digest.ts';
import { type RecordedTurn, RecordingError, type RecordingSegment } from './read-recording.ts';
import { FORMAT } from './segment.ts';

/**
 * One replayed turn. It is valid only until the next turn is replayed, because all turns of a
 * segment modify the same state object.
 */
export type ReplayedTurn = ReturnType<typeof replayTurn>;

/**
 * Replays every turn of a recording. Each output is compared with the recorded digest, and the
 * state at the end of a segment is compared byte for byte with the start of the next.
 *
 * An older release may have made different decisions. A segment in format 7 or 8 is therefore
 * verified only up to the first turn that differs, and a segment in an earlier format not at all.
 * @throws {RecordingError} naming the first turn that differs in a segment of the current format.
 */
export function* replay(segments: Iterable<RecordingSegment>): Generator<ReplayedTurn> {
  let last: { segment: RecordingSegment; state: RaftState; isVerified: boolean } | null = null;
  let number = 0;
  for (const segment of segments) {
    const shouldCompareState =
      last?.isVerified && isContinuation(last.segment, segment) && !segment.isOlder;
    if (last && shouldCompareState) assertSameState(last.state, segment, number);
    const state = restoreSegmentState(segment);
    let isVerified = true;
    let { isOlder } = segment;
    for (const recorded of segment.turns) {
      number += 1;
      const replayed = replayTurn(segment, state, recorded, number, isOlder);
      ({ isVerified, isOlder } = replayed);
      yield replayed;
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

function restoreSegmentState({ startState, name, format }: RecordingSegment): RaftState {
  try {
    const state = restoreState(startState);
    if (format < 4) state.clockAt = state.now;
    checkState(state);
    return state;
  } catch (error) {
    throw new RecordingError(`cannot replay ${name}: its starting state is invalid: ${error}`);
  }
}

/**
 * Replays one turn. The turn is not verified if an older release decided it, if the node died before
 * it recorded the digest, or if `compareDigest` cannot decide.
 *
 * @param isOlder True if the replay no longer follows the release that wrote the segment.
 */
function replayTurn(
  segment: RecordingSegment,
  state: RaftState,
  { turn, digest }: RecordedTurn,
  number: number,
  isOlder: boolean,
) {
  const isCurrentFormat = segment.format === FORMAT;
  const replayed = {
    number,
    segment,
    turn,
    before: summarizeState(state),
    state,
    hasDigest: digest !== null,
    isOlder,
  };
  let output: Output;
  try {
    const input = state.settings.usesLegacyRules ? assumeOldestVersion(state, turn) : turn;
    output = isOlder ? stepLegacy(state, input, segment.format) : step(state, input);
  } catch (error) {
    const wasCompleted = digest !== null;
    if (wasCompleted && isCurrentFormat)
      throw mismatchError(segment, number, `the replay throws ${error}`);
    const thrown = error instanceof Error ? error : new Error(String(error));
    return { ...replayed, result: { thrown }, isVerified: false, isOlder: isOlder || wasCompleted };
  }
  const result = { outcome: output };
  const comparison = isOlder || digest === null ? 'unknown' : compareDigest(output, digest);
  if (comparison !== 'mismatch') return { ...replayed, result, isVerified: comparison === 'match' };
  if (isCurrentFormat)
    throw mismatchError(segment, number, `the replay results in ${formatState(state)}`);
  return { ...replayed, result, isVerified: false, isOlder: true };
}

/**
 * Emulates a rule of the releases before format 8. If a new member had an incarnation but no
 * version, the leader assumed version 1, and rejected the member if a later version was enabled.
 */
function assumeOldestVersion({ configuration }: RaftState, turn: Turn): Turn {
  if (enabledVersion(configuration) === OLDEST_VERSION) return turn;
  const inputs = turn.inputs.map((input): Input => {
    if (input.kind !== 'ReconfigureRequested') return input;
    const changes = input.changes.map((change) =>
      change.kind === 'add' && change.member.incarnation !== null
        ? { ...change, member: { version: OLDEST_VERSION, ...change.member } }
        : change,
    );
    return { ...input, changes };
  });
  return { ...turn, inputs };
}

/**
 * Runs a turn from an older recording format. The recorded peer replies answer what the older
 * release sent, so the state is first adjusted to match them.
 */
function stepLegacy(state: RaftState, turn: Turn, format: number): Output {
  const { role, hard } = state;
  for (const input of turn.inputs) {
    if (role.name !== 'leader' || input.kind !== 'Received') continue;
    const { message } = input;
    if (message.kind !== 'HeartbeatReply' || message.term !== hard.term) continue;
    // Older versions sent more heartbeats than this one does, and followers replied to them.
    role.round = Math.max(role.round, message.round);
  }
  return format < 4 ? stepFormat3(state, turn) : step(state, turn);
}

/**
 * In format 3, the log clock counted from the leader's election, and no clock entry was appended
 * before a transfer. Without this emulation, the replay would create entries that the node never
 * stored.
 */
function stepFormat3(state: RaftState, turn: Turn): Output {
  const { role, clockAt } = state;
  const hasTransferRequest = turn.inputs.some(({ kind }) => kind === 'TransferRequested');
  if (hasTransferRequest && role.name === 'leader') state.clockAt = role.lease.electedAt;
  const output = step(state, turn);
  if (hasTransferRequest) state.clockAt = clockAt;
  if (role.name !== 'leader' && state.role.name === 'leader') state.clockAt = state.now;
  return output;
}

function assertSameState(state: RaftState, next: RecordingSegment, number: number): void {
  const { format, startState } = next;
  if (pack(encodeState(state, format)).equals(pack(encodeState(startState, format)))) return;
  throw mismatchError(next, number, `the state after it is ${formatState(state)}`);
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
