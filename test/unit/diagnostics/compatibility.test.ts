import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { RecordingSummary } from '../../../lib/cli/format/replay-summary.ts';
import { compareDigest, computeDigest } from '../../../lib/diagnostics/recorder/digest.ts';
import {
  type RecordingSegment,
  readSegment,
} from '../../../lib/diagnostics/recorder/read-recording.ts';
import { replay } from '../../../lib/diagnostics/recorder/replay.ts';
import { encodeStart, MAGIC_BYTES, readBlock } from '../../../lib/diagnostics/recorder/segment.ts';
import { unpackMap } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { createNode, step, turn } from '../raft/builders.ts';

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

/**
 * The only recorded turn with three distinct error messages. That is more than `compareDigest` can
 * search, so the turn cannot be verified if the messages are reworded.
 */
const TURN_WITH_THREE_ERRORS = 'errors.flight: turn 6';

test('replay verifies the digest of every turn in the format 7 recordings', (t) => {
  const unverified: string[] = [];
  let turns = 0;
  for (const { segment } of readFixtures(t, 7)) {
    t.is(segment.format, 7);
    for (const { isVerified, number } of replay([segment])) {
      turns += 1;
      if (!isVerified) unverified.push(`${segment.name}: turn ${number}`);
    }
  }
  t.deepEqual(
    unverified.filter((name) => name !== TURN_WITH_THREE_ERRORS),
    [],
  );
  t.is(turns, 1108);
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

const OUTPUT = step(createNode(1), turn({ kind: 'Tick' }));

function withTexts(changes: Partial<Output>): Output {
  return { ...OUTPUT, ...changes };
}

function rejected(detail: string): Partial<Output> {
  return { rejected: [{ requestIds: [1], reason: 'BadChange', leader: 1, detail }] };
}

for (const [description, recorded, replayed] of [
  ['an error', { protocolErrors: ['old'] }, { protocolErrors: ['the new text'] }],
  ['a warning', { warnings: ['the old text'] }, { warnings: ['new'] }],
  ['the detail of a rejection', rejected('old'), rejected('the new text')],
  [
    'two errors, one of them repeated',
    { protocolErrors: ['a', 'bb', 'a'] },
    { protocolErrors: ['ccc', 'd', 'ccc'] },
  ],
] satisfies [string, Partial<Output>, Partial<Output>][]) {
  test(`a turn matches its digest after rewording ${description}, unless something else differs`, (t) => {
    const digest = computeDigest(withTexts(recorded));
    t.is(compareDigest(withTexts(replayed), digest), 'match');
    t.is(compareDigest(withTexts({ ...replayed, wakeAt: OUTPUT.wakeAt + 1 }), digest), 'mismatch');
    t.is(compareDigest(OUTPUT, digest), 'mismatch');
  });
}

test('the comparison is undecided when a turn has three reworded texts', (t) => {
  const recorded = withTexts({ protocolErrors: ['a', 'b', 'c'] });
  t.is(compareDigest(recorded, computeDigest(recorded)), 'match');
  t.is(
    compareDigest(withTexts({ protocolErrors: ['aa', 'bb', 'cc'] }), computeDigest(recorded)),
    'unknown',
  );
});
