import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { RecordingSummary } from '../../../lib/cli/format/replay-summary.ts';
import { computeDigest } from '../../../lib/diagnostics/recorder/digest.ts';
import {
  type RecordingSegment,
  readSegment,
} from '../../../lib/diagnostics/recorder/read-recording.ts';
import { replay } from '../../../lib/diagnostics/recorder/replay.ts';
import { encodeStart, MAGIC_BYTES, readBlock } from '../../../lib/diagnostics/recorder/segment.ts';
import { unpackMap } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { createNode, step, turn } from '../../unit/raft/builders.ts';

/**
 * A recording that a released version wrote (test/fixtures/README.md). Never regenerate a fixture
 * to make a test pass.
 */

type Fixture = { readonly bytes: Buffer; readonly segment: RecordingSegment };

function readFixtures(t: ExecutionContext, format: number): readonly Fixture[] {
  const directory = temporaryDirectory(t);
  execFileSync('tar', ['-xzf', `test/fixtures/recordings-${format}.tar.gz`, '-C', directory]);
  return readdirSync(directory)
    .sort()
    .map((name) => {
      const bytes = readFileSync(join(directory, name));
      return { bytes, segment: readSegment(bytes, name) };
    });
}

function readNodeFixtures(t: ExecutionContext, format: number): readonly Fixture[] {
  return readFixtures(t, format).filter(({ segment }) => segment.name.startsWith('node-'));
}

test('replay shows every turn of the format 7 recordings, and verifies none', (t) => {
  const turns = readFixtures(t, 7).flatMap(({ segment }) => {
    t.is(segment.format, 7);
    return [...replay([segment])];
  });
  t.is(turns.length, 1108);
  t.true(turns.every(({ result, isVerified }) => 'outcome' in result && !isVerified));
});

test('replay follows the format 7 recordings of a cluster to their final state', (t) => {
  const finalStates = readNodeFixtures(t, 7).map(({ segment }) => {
    const state = [...replay([segment])].at(-1)?.state;
    return [state?.commit, state?.hard.term];
  });
  t.deepEqual(finalStates, [
    [30, 2],
    [30, 2],
    [30, 2],
  ]);
});

test('replay follows the format 3 recordings of a cluster to their final state', (t) => {
  const finalStates = readNodeFixtures(t, 3).map(({ segment }) => {
    t.is(segment.format, 3);
    const turns = [...replay([segment])];
    t.true(turns.every(({ result }) => 'outcome' in result));
    const state = turns.at(-1)?.state;
    return [turns.length, state?.commit, state?.hard.term];
  });
  t.deepEqual(finalStates, [
    [426, 25, 3],
    [185, 25, 3],
    [84, 25, 3],
  ]);
});

test('the start block of a format 7 recording is decoded and encoded with its stored field names', (t) => {
  const names = [
    'cluster',
    'node',
    'incarnation',
    'version',
    'began',
    'wall',
    'now',
    'turnsBefore',
    'lost',
    'state',
  ];
  const formatFields = (body: Buffer): readonly string[] => {
    const map = unpackMap(body) as Record<string, unknown>;
    return names.map((name) => `${name}=${pack(map[name]).toString('hex')}`);
  };
  for (const { bytes, segment } of readFixtures(t, 7)) {
    const stored = readBlock(bytes, MAGIC_BYTES)?.body as Buffer;
    t.deepEqual(
      formatFields(encodeStart(segment.start, segment.startState, 7)),
      formatFields(stored),
      segment.name,
    );
  }
});

test('the JSON summary of a replay keeps its released names for inputs', (t) => {
  const summary = new RecordingSummary();
  for (const { segment } of readFixtures(t, 7)) {
    summary.addSegment(segment);
    for (const replayedTurn of replay([segment])) summary.addTurn(replayedTurn);
  }
  const names = new Set(summary.runs.flatMap(({ inputs }) => Object.keys(inputs)));
  t.is(
    [...names].sort().join(' '),
    'AppendEntries AppendEntriesReply Asked Delivered Elapsed Fetched Heartbeat HeartbeatReply InstallSnapshot ' +
      'InstallSnapshotReply Loaded PreVote PreVoteReply Proposed Reconfigured RequestVote RequestVoteReply ' +
      'Snapshotted Stored Tick TimeoutNow TransferAsked Unreachable',
  );
});

test('a digest counts the errors of a turn, but ignores their wording', (t) => {
  const output = step(createNode(1), turn({ kind: 'Tick' }));
  const digestOf = (...protocolErrors: string[]) => computeDigest({ ...output, protocolErrors });
  t.is(digestOf('old'), digestOf('the new text'));
  t.not(digestOf('old'), digestOf());
  t.not(computeDigest({ ...output, wakeAt: output.wakeAt + 1 }), digestOf());
});
