import test from 'ava';
import {
  type RecordingSegment,
  readSegment,
} from '../../../lib/diagnostics/recorder/read-recording.ts';
import { FlightRecorder } from '../../../lib/diagnostics/recorder/recorder.ts';
import { replay } from '../../../lib/diagnostics/recorder/replay.ts';
import { SegmentRing } from '../../../lib/diagnostics/recorder/ring.ts';
import { segmentName } from '../../../lib/diagnostics/recorder/segment.ts';
import { step } from '../../../lib/raft/step.ts';
import { MemoryDisk, type MemoryDiskOptions } from '../../../lib/sim/env/disk-memory.ts';
import type { DiskFile } from '../../../lib/storage/fs/disk.ts';
import { type LogFields, type Logger, SILENT } from '../../../lib/util/logger.ts';
import { version } from '../../../lib/util/version.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { append, createNode, from } from '../../unit/raft/builders.ts';

const RING_BYTES = 8 << 10;
const NODE_ID = 2;
/**
 * In each turn, the leader of a new term replaces the follower's only entry, so the state changes
 * without growing. `replay.slow.ts` covers the variety of turns in a simulated cluster.
 */
const turns = Array.from({ length: 1200 }, (_, i) => ({
  now: i,
  inputs: [from(1, append(i + 1, '0/0', `${i + 1}`))],
}));

/** Creates a recorder on an in-memory disk, and a node that runs `turns`. */
async function setUp(
  options: MemoryDiskOptions = {},
  disk = new MemoryDisk(options),
  ringBytes = RING_BYTES,
) {
  const clock = manualClock();
  const warnings: { event: string; fields: LogFields }[] = [];
  const warn = (event: string, fields: LogFields = {}) => warnings.push({ event, fields });
  const logger: Logger = { ...SILENT, warn };
  const owner = { cluster: 'test', node: NODE_ID, incarnation: 1 };
  const ring = await SegmentRing.open(disk, ringBytes);
  const recorder = new FlightRecorder(ring, { owner, version: version(), clock, logger });
  const state = createNode(NODE_ID);
  let next = 0;
  const runTurns = (count = 1): void => {
    for (const turn of turns.slice(next, next + count)) {
      recorder.before(state, turn);
      recorder.after(step(state, turn));
    }
    next += count;
  };
  return { clock, disk, recorder, state, runTurns, warnings };
}

/** Lets pending disk operations finish. */
const settle = () => new Promise((resolve) => setImmediate(resolve));

async function readFiles(disk: MemoryDisk): Promise<Map<string, Buffer>> {
  const files = new Map<string, Buffer>();
  for (const name of [...(await disk.list())].sort()) {
    const file = await disk.open(name);
    files.set(name, await file.read(0, await file.size()));
  }
  return files;
}

async function readSegments(disk: MemoryDisk): Promise<RecordingSegment[]> {
  const files = [...(await readFiles(disk))].filter(([, bytes]) => bytes.length > 0);
  return files.map(([name, bytes]) => readSegment(bytes, name));
}

test('the recorder stays within its size limit and keeps the newest turns', async (t) => {
  const { disk, recorder, runTurns, warnings } = await setUp();
  const seenFiles = new Set<string>();
  for (let turn = 0; turn < turns.length; turn += 1) {
    runTurns();
    await settle();
    const files = await readFiles(disk);
    const bytes = [...files.values()].reduce((sum, { length }) => sum + length, 0);
    // Allow some slack: the last turn of a segment overshoots its size, and states grow a little.
    if (bytes > RING_BYTES + 1024) t.fail(`${bytes} bytes`);
    for (const name of files.keys()) seenFiles.add(name);
  }
  await recorder.close();
  const segments = await readSegments(disk);
  t.true(seenFiles.size > 2 * segments.length);
  const endKinds = segments.map(({ end }) => end.kind);
  t.true(endKinds.slice(0, -1).every((kind) => kind === 'full'));
  t.not(endKinds.at(-1), 'open', 'the last segment is closed or full');
  t.deepEqual(warnings, []);
  t.true((segments[0]?.start.turnsBefore ?? 0) > 0);
  const last = [...replay(segments)].at(-1);
  t.is((segments[0]?.start.turnsBefore ?? 0) + (last?.number ?? 0), turns.length);
});

test('a killed process loses only the turns since the last flush', async (t) => {
  const { clock, disk, runTurns } = await setUp({}, new MemoryDisk(), 1 << 20);
  runTurns(10);
  clock.advance(49);
  t.is((await readSegments(disk))[0]?.turns.length, 0);
  clock.advance(1);
  runTurns(5);
  const [segment] = await readSegments(disk.restart());
  t.is(segment?.turns.length, 10);
  t.is(segment?.end.kind, 'open');
});

test('the recording includes a turn that crashes the node', async (t) => {
  const { disk, recorder, state, runTurns } = await setUp();
  runTurns(3);
  recorder.before(state, { now: 7, inputs: [] });
  await recorder.close();
  const [segment] = await readSegments(disk);
  t.deepEqual(segment?.turns.at(-1), { turn: { now: 7, inputs: [] }, digest: null });
  t.deepEqual(
    [...replay([segment as RecordingSegment])].map(({ isVerified }) => isVerified),
    [true, true, true, false],
  );
});

test('a node in a crash loop leaves a bounded number of files', async (t) => {
  let disk = new MemoryDisk();
  for (let run = 0; run < 100; run += 1) {
    const { recorder, runTurns } = await setUp({}, disk, 1 << 20);
    runTurns();
    recorder.flush();
    disk = disk.restart();
  }
  const segments = await readSegments(disk);
  t.true(segments.length < 64, `${segments.length} files`);
  t.is(segments.at(-1)?.start.turnsBefore, 0);
  t.is(segments.at(-1)?.turns.length, 1);
});

test('the recorder skips turns and logs their count while the next file is not ready', async (t) => {
  const disk = new MemoryDisk();
  const create = disk.create.bind(disk);
  let created = 0;
  let unblock = (): void => {};
  const blocked = new Promise<void>((resolve) => {
    unblock = resolve;
  });
  disk.create = async (name) => {
    created += 1;
    if (created === 2) await blocked;
    return create(name);
  };
  const { recorder, runTurns, warnings } = await setUp({}, disk);
  runTurns(1000);
  t.deepEqual(warnings, []);
  unblock();
  await settle();
  runTurns();
  await recorder.close();
  const segments = await readSegments(disk);
  const [before, after] = segments;
  if (!before || !after) return t.fail('expected two segments');
  const { skippedTurns, turnsBefore } = after.start;
  t.is(before.turns.length + skippedTurns, 1000);
  t.is(turnsBefore, 1000);
  t.deepEqual(warnings, [{ event: 'record.gap', fields: { turns: skippedTurns } }]);
  t.true(after.turns.length > 0);
  t.is([...replay(segments)].length, segments.flatMap(({ turns }) => turns).length);
});

/** Returns a function that counts the open files of a disk. */
function trackOpenFiles(disk: MemoryDisk): () => number {
  const [create, open] = [disk.create.bind(disk), disk.open.bind(disk)];
  let count = 0;
  const counted = async (opening: Promise<DiskFile>): Promise<DiskFile> => {
    const file = await opening;
    count += 1;
    const close = file.close.bind(file);
    file.close = () => {
      count -= 1;
      return close();
    };
    return file;
  };
  disk.create = (name) => counted(create(name));
  disk.open = (name) => counted(open(name));
  return () => count;
}

const stopsRecording = test.macro({
  async exec(t, options: MemoryDiskOptions, reason: RegExp) {
    const disk = new MemoryDisk(options);
    const open = trackOpenFiles(disk);
    const { recorder, runTurns, warnings } = await setUp({}, disk);
    for (let turn = 0; turn < 100; turn += 1) {
      runTurns();
      await settle();
    }
    recorder.flush();
    await recorder.close();
    t.is(open(), 0, 'no file is left open');
    t.is(warnings.length, 1);
    t.is(warnings[0]?.event, 'record.stopped');
    t.regex(String(warnings[0]?.fields['reason']), reason);
  },
  title: (name = '') => `${name} stops the recording with one warning, but not the node`,
});

test(
  'a full disk',
  stopsRecording,
  { fault: ({ kind, name }) => (kind === 'write' && name === segmentName(2) ? 'full' : null) },
  /full|space/i,
);
test(
  'a failed write',
  stopsRecording,
  { fault: ({ kind, name }) => (kind === 'write' && name === segmentName(2) ? 'io' : null) },
  /^write of memory\/0000000002/,
);
test(
  'a failed file creation',
  stopsRecording,
  { fault: ({ kind, name }) => (kind === 'create' && name === segmentName(3) ? 'io' : null) },
  /^create of memory\/0000000003/,
);
