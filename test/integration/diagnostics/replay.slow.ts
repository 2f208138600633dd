import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { RecordingSummary } from '../../../lib/cli/format/replay-summary.ts';
import { formatOutput, formatState } from '../../../lib/diagnostics/format.ts';
import { decodeTurn, encodeTurn, STATE } from '../../../lib/diagnostics/recorder/codecs.ts';
import { computeDigest } from '../../../lib/diagnostics/recorder/digest.ts';
import { RecordingError, readSegment } from '../../../lib/diagnostics/recorder/read-recording.ts';
import { replay } from '../../../lib/diagnostics/recorder/replay.ts';
import { encodeBlock, segmentName } from '../../../lib/diagnostics/recorder/segment.ts';
import { decodeFields, encodeFields, FieldReader } from '../../../lib/protocol/codec.ts';
import { unpack } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import type { Input, Turn } from '../../../lib/raft/input.ts';
import type { MembershipChange } from '../../../lib/raft/membership/change.ts';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { restoreState, type SavedState } from '../../../lib/raft/state/init.ts';
import type { RaftState } from '../../../lib/raft/state/state.ts';
import type { Millis, NodeId } from '../../../lib/raft/types.ts';
import { InvariantViolation } from '../../../lib/util/errors.ts';
import { runSeed } from '../../sim/run-seed.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { createNode, step, turn } from '../../unit/raft/builders.ts';
import { createMember } from '../../unit/raft/membership-fixture.ts';
import {
  receivedWithConfigurationIndex,
  snapshotReceived,
} from '../../unit/raft/snapshot-fixture.ts';
import { findLongest, MemoryRecording, recordSeed, SMALL } from './tape.ts';

/** This seed has many kinds of fault. One with queues would add minutes of steady replication. */
const SEED = 2;
const RECORDINGS = await recordSeed(SEED);
/** The recording of one node process, which tests truncate, alter and corrupt. */
const RECORDING = findLongest(RECORDINGS.filter(receivesMessages), 200);

function receivesMessages({ segment }: MemoryRecording): boolean {
  return segment.turns.some(({ turn }) => turn.inputs.some(({ kind }) => kind === 'Received'));
}

/** Returns a list after a round trip through msgpack. */
function roundTrip(value: unknown): unknown[] {
  const unpacked = unpack(pack(value));
  if (typeof unpacked === 'string') throw new Error(unpacked);
  return unpacked.value as unknown[];
}

function packState(state: SavedState): Buffer {
  return pack(encodeFields(STATE, state));
}

test('a decoded state and turn produce the same output and next state as the originals', async (t) => {
  let turns = 0;
  const roles = new Set<string>();
  /** The encoded state of each node before its next turn. */
  const packedStates = new Map<NodeId, Buffer>();
  const onStart = (_: Millis, id: NodeId, state: RaftState) =>
    void packedStates.set(id, packState(state));
  const onTurn = (_: Millis, id: NodeId, original: Turn, output: Output): void => {
    const before = unpack(packedStates.get(id) as Buffer) as { value: unknown[] };
    const state = restoreState(decodeFields(STATE, new FieldReader(before.value as unknown[])));
    const decodedTurn = decodeTurn(roundTrip(encodeTurn(original)));
    const replayed = step(state, decodedTurn);
    packedStates.set(id, packState(output.state));
    turns += 1;
    roles.add(output.status.role);
    const isSame =
      computeDigest(replayed) === computeDigest(output) &&
      replayed.wakeAt === output.wakeAt &&
      formatOutput(replayed).join() === formatOutput(output).join() &&
      packState(state).equals(packedStates.get(id) as Buffer);
    if (!isSame) t.fail(`${formatState(output.state)} is not ${formatState(state)}`);
  };
  const { violation } = await runSeed(SEED, SMALL, [{ onStart, onTurn }]);
  t.is(violation, null);
  t.log(`${turns} turns`);
  t.true(turns > 1000);
  t.deepEqual([...roles].sort(), ['candidate', 'follower', 'leader', 'precandidate']);
});

test('every node process of a simulated cluster with faults replays to its end', (t) => {
  for (const { segment } of RECORDINGS) {
    let last = 0;
    for (const { number, isVerified } of replay([segment])) {
      last = number;
      if (!isVerified) t.fail(`turn ${number} is not verified`);
    }
    t.is(last, segment.turns.length);
  }
  t.true(RECORDINGS.length > 3);
});

test('replay reports a turn whose time, inputs or digest were altered', (t) => {
  const { segment } = RECORDING;
  const { turns } = segment;
  const turnIndex = turns.findIndex(({ turn }) =>
    turn.inputs.some(({ kind }) => kind === 'Received'),
  );
  const altered = turns[turnIndex];
  if (!altered) return t.fail('nothing was received');
  const variants = [
    { ...altered, turn: { ...altered.turn, now: altered.turn.now + 2 ** -20 } },
    { ...altered, turn: { ...altered.turn, inputs: [] } },
    { ...altered, digest: ((altered.digest ?? 0) ^ 1) >>> 0 },
  ];
  for (const variant of variants) {
    const forged = { ...segment, turns: turns.with(turnIndex, variant) };
    const error = t.throws(() => [...replay([forged])], { instanceOf: RecordingError });
    t.regex(
      error.message,
      new RegExp(`^tape: turn ${turnIndex + 1} differs from what was recorded`),
    );
  }
});

test('replay reports the exception of a last turn that crashed the node', (t) => {
  const { segment } = RECORDING;
  const invalidInput = { kind: 'Unheard' } as unknown as Input;
  const turns = [{ turn: { now: 0, inputs: [invalidInput] }, digest: null }];
  const [replayed] = [...replay([{ ...segment, turns }])];
  t.false(replayed?.isVerified);
  t.true(
    replayed && 'thrown' in replayed.result && replayed.result.thrown instanceof InvariantViolation,
  );
});

test('replay reports a segment that starts from a different state than the previous one ended in', (t) => {
  const { segment } = RECORDING;
  const start = { ...segment.start, turnsBefore: segment.turns.length };
  const { startState } = segment;
  const next = {
    ...segment,
    name: 'next',
    start,
    startState: { ...startState, random: startState.random + 1 },
  };
  const error = t.throws(() => [...replay([segment, next])], { instanceOf: RecordingError });
  t.regex(error.message, /^next: turn \d+ differs .* the state after it is n\d+ /);
});

test('a truncated recording replays its complete blocks and reports the torn bytes', (t) => {
  const { bytes, segment } = RECORDING;
  const turnCounts = [];
  for (let length = bytes.length; length > bytes.length - 300; length -= 7) {
    const cut = readSegment(bytes.subarray(0, length), 'cut');
    turnCounts.push(cut.turns.length);
    t.is([...replay([cut])].length, cut.turns.length);
    if (cut.end.kind === 'torn') t.true(cut.end.bytes > 0);
    else t.is(cut.end.kind, 'open');
  }
  t.true((turnCounts.at(-1) ?? 0) < segment.turns.length);
});

test('a flipped bit ends the recording before the affected block, or makes it unreadable', (t) => {
  const { bytes, segment } = RECORDING;
  for (let at = 0; at < bytes.length; at += 131) {
    const corrupted = Buffer.from(bytes);
    corrupted[at] = (corrupted[at] as number) ^ 0x10;
    try {
      const read = readSegment(corrupted, 'corrupted');
      t.true(read.turns.length < segment.turns.length);
      t.is([...replay([read])].length, read.turns.length);
    } catch (error) {
      if (!(error instanceof RecordingError)) return t.fail(`byte ${at}: ${error}`);
    }
  }
});

test('random bytes with valid checksums either replay or throw a RecordingError', (t) => {
  const { bytes } = RECORDING;
  let random = 1;
  const randomInt = (below: number): number => {
    random = (Math.imul(random, 0x5bd1e995) + 0x3c6ef372) >>> 0;
    return Math.floor((random / 2 ** 32) * below);
  };
  const startLength = bytes.readUInt32LE(16);
  const head = bytes.subarray(0, 16);
  const start = bytes.subarray(25, 25 + startLength);
  const rest = bytes.subarray(25 + startLength);
  let rejected = 0;
  for (let run = 0; run < 2000; run += 1) {
    const body = Buffer.from(run % 2 === 0 ? start : rest.subarray(9, 9 + rest.readUInt32LE(0)));
    for (let n = 1 + randomInt(3); n > 0; n -= 1) body[randomInt(body.length)] = randomInt(256);
    const forged =
      run % 2 === 0
        ? Buffer.concat([head, encodeBlock('S', body), rest])
        : Buffer.concat([head, encodeBlock('S', start), encodeBlock('T', body)]);
    try {
      for (const replayed of replay([readSegment(forged, 'forged')])) t.truthy(replayed.number);
    } catch (error) {
      rejected += 1;
      if (!(error instanceof RecordingError))
        return t.fail(`run ${run}: ${(error as Error).stack}`);
    }
  }
  t.log(`${rejected} rejected`);
  t.true(rejected > 500);
});

for (const [preposition, received] of [
  ['with', receivedWithConfigurationIndex('9/1', 4, {})],
  ['without', snapshotReceived('9/1')],
] as const) {
  test(`a recording preserves a snapshot ${preposition} a configuration index`, (t) => {
    const { snapshot } = received;
    const n2 = createNode(2, { term: 1 });
    step(n2, turn(received));
    const decodedState = decodeFields(
      STATE,
      new FieldReader(roundTrip(encodeFields(STATE, n2)) as unknown[]),
    );
    t.deepEqual(decodedState.snapshot, snapshot);
    t.is(decodedState.wasMember, true);
    t.deepEqual(restoreState(decodedState).status, n2.status);

    const chunk = Buffer.alloc(0);
    const message = { kind: 'InstallSnapshot', term: 1, snapshot, offset: 9, chunk } as const;
    const inputs: readonly Input[] = [
      received,
      { kind: 'SnapshotCreated', snapshot },
      { kind: 'Received', from: 1, message },
    ];
    const decoded = decodeTurn(roundTrip(encodeTurn({ now: 5, inputs })));
    t.deepEqual(decoded, { now: 5, inputs: [...inputs] });
  });
}

const VERSIONED_MEMBER = { ...createMember(2), version: 2 };

test('a recording preserves the supported version of a member in a membership change', (t) => {
  const changes: readonly MembershipChange[] = [
    { kind: 'update', member: VERSIONED_MEMBER },
    { kind: 'add', member: { ...createMember(4), version: 3 }, as: 'learner' },
    { kind: 'remove', id: 3 },
  ];
  const turn = {
    now: 1,
    inputs: [{ kind: 'ReconfigureRequested', requestId: 7, changes }],
  } as const;
  t.deepEqual(decodeTurn(roundTrip(encodeTurn(turn))), turn);
});

test('a recording preserves the enabled cluster version and the index of each configuration', (t) => {
  const configurations = [
    { index: 0, configuration: bootstrapConfiguration([createMember(1), VERSIONED_MEMBER]) },
    {
      index: 7,
      configuration: bootstrapConfiguration(
        [{ ...createMember(1), version: 2 }, VERSIONED_MEMBER],
        2,
      ),
    },
  ];
  const fields = encodeFields(STATE, { ...RECORDING.segment.startState, configurations });
  const decodedState = decodeFields(STATE, new FieldReader(fields));
  t.deepEqual(decodedState.configurations, configurations);
});

test('the JSON summary of a replay keeps its released names for inputs', (t) => {
  const summary = new RecordingSummary();
  for (const { segment } of RECORDINGS) {
    summary.addSegment(segment);
    for (const replayed of replay([segment])) summary.addTurn(replayed);
  }
  const names = new Set(summary.runs.flatMap(({ inputs }) => Object.keys(inputs)));
  t.log([...names].sort().join(' '));
  for (const name of ['AppendEntries', 'Asked', 'Proposed', 'Stored', 'Tick'])
    t.true(names.has(name), name);
});

test('a digest counts the errors of a turn, but ignores their wording', (t) => {
  const output = step(createNode(1), turn({ kind: 'Tick' }));
  const digestOf = (...protocolErrors: string[]) => computeDigest({ ...output, protocolErrors });
  t.is(digestOf('old'), digestOf('the new text'));
  t.not(digestOf('old'), digestOf());
  t.not(computeDigest({ ...output, wakeAt: output.wakeAt + 1 }), digestOf());
});

test('raftmq replay names the release of a segment that it skips, and replays the others', (t) => {
  const directory = temporaryDirectory(t);
  const run = () =>
    spawnSync(process.execPath, ['dist/lib/cli/main.js', 'replay', directory], {
      encoding: 'utf8',
    });
  const skipped =
    /0001\.flight: it was recorded by release "0\.1\.0", .*; replay it with that release/;
  writeFileSync(join(directory, segmentName(1)), new MemoryRecording(createNode(1), '0.1.0').bytes);
  const alone = run();
  t.regex(alone.stderr, skipped);
  t.is(alone.status, 1);

  writeFileSync(join(directory, segmentName(2)), RECORDING.bytes);
  const mixed = run();
  t.regex(mixed.stderr, skipped);
  t.regex(mixed.stdout, new RegExp(`turns 1 to ${RECORDING.turnCount}, all match`));
  t.is(mixed.status, 0);
});
