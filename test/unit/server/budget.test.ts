import test from 'ava';
import { loadConfig } from '../../../config/load.ts';
import {
  type Budget,
  computeBudget,
  computeInstallable,
  publishLimit,
} from '../../../lib/server/disk/budget.ts';
import { listSpaceWarnings } from '../../../lib/server/disk/space-warnings.ts';
import { computeSpaceSettings } from '../../../lib/server/startup/limits.ts';
import { derivePrng } from '../../../lib/sim/prng.ts';

const MIB = 1 << 20;
const GIB = 1024 * MIB;
const OPTIONS = { valueBytes: MIB };

/** A node alone on its disk, whose newest snapshot holds its data and history. */
function describeNode({ size = GIB, data = 0, history = 0, oldLog = 0, freePages = 0 }) {
  const usedBytes = data + history;
  const files = { log: 3 * MIB + oldLog, snapshots: usedBytes, database: usedBytes + freePages };
  const free = size - files.log - files.snapshots - files.database;
  const disk = { ...files, size, free, oldLog, newestSnapshot: usedBytes, isExhausted: false };
  const usage = {
    ...{ fileBytes: files.database, usedBytes, historyBytes: history },
    ...{ journalBytes: 0, unflushedBytes: 0, copyBytes: 0, hasUnflushedDeletes: false },
  };
  return { disk, usage, budget: computeBudget(disk, usage, OPTIONS) };
}

function hasWarning(budget: Budget): boolean {
  return listSpaceWarnings(budget, budget.isFull).length > 0;
}

test('a small disk accepts a large value, and so does a large one with little free', (t) => {
  t.true(describeNode({ size: 16 * MIB }).budget.writable > MIB);
  const { disk } = describeNode({});
  t.true(computeBudget({ ...disk, size: 10_000 * GIB, free: GIB / 2 }, null).writable > MIB);
  const unlimited = computeBudget({ ...disk, size: Infinity, free: Infinity }, null);
  t.true(Number.isSafeInteger(unlimited.writable) && !hasWarning(unlimited));
});

test('garbage changes no limit, and never makes a disk of the advised size full', (t) => {
  const random = derivePrng(1, 'budget');
  let waiting = 0;
  for (let i = 0; i < 2000; i += 1) {
    const data = Math.round(2 ** random.between(20, 36));
    const size = 6 * data + 12 * MIB;
    const { historyLimit: history, dataLimit } = describeNode({ size }).budget;
    const clean = describeNode({ size, data, history });
    // Writes wait once the garbage has taken all but the required space.
    const garbage = random.pick([1, random.between(0, 1)]) * 8 * (clean.budget.writable + 1);
    const oldLog = Math.round(random.between(0, garbage));
    const freePages = Math.round(garbage) - oldLog;
    const { budget } = describeNode({ size, data, history, oldLog, freePages });
    const context = `${data} bytes of data`;
    t.is(budget.dataLimit, dataLimit, context);
    t.true(data < publishLimit(dataLimit) && !budget.isFull, context);
    t.true(budget.largestWrite > MIB, context);
    t.false(hasWarning(budget), context);
    if (budget.writable > 0) continue;
    waiting += 1;
    t.true(budget.isLow && budget.canCopy, context);
    t.true(budget.gains.snapshot + budget.gains.defragment > 0, context);
  }
  t.true(waiting > 500);
});

test('a defragmentation beside an older snapshot makes writes wait, and rejects none', (t) => {
  const [size, data] = [612 * MIB, 100 * MIB];
  const { disk, usage } = describeNode({ size, data, oldLog: 60 * MIB, freePages: 148.6 * MIB });
  for (const copyBytes of [MIB, data / 2, data]) {
    const files = { snapshots: 2 * data, database: disk.database + copyBytes };
    const copying = { ...disk, ...files, free: disk.free - data - copyBytes };
    const budget = computeBudget(copying, { ...usage, copyBytes }, OPTIONS);
    t.like(budget, { writable: 0, isLow: true, isFull: false }, `${copyBytes} bytes copied`);
    t.true(budget.largestWrite > MIB);
  }
});

test('the history follows the size of the data only by default', (t) => {
  const config = loadConfig({});
  const { historyFor } = computeSpaceSettings(config);
  t.is(historyFor?.(MIB, 30 * MIB), 32 * MIB);
  t.is(historyFor?.(50 * MIB, 101 * MIB), 100 * MIB);
  t.is(historyFor?.(10 * MIB, 11 * MIB), Infinity, 'a burst of new keys keeps its history');
  const db = { ...config.db, historyBytes: 100 * MIB };
  t.is(computeSpaceSettings({ ...config, db }).historyFor, undefined);
});

test('a node warns before its data reaches its share', (t) => {
  const { dataLimit } = describeNode({}).budget;
  const judge = (part: number): readonly boolean[] => {
    const { budget } = describeNode({ data: Math.ceil(part * dataLimit) });
    return [hasWarning(budget), budget.isFull];
  };
  t.deepEqual([0.84, 0.86, 0.99, 1].flatMap(judge), [
    false,
    false,
    true,
    false,
    true,
    false,
    true,
    true,
  ]);
});

test('garbage that no snapshot can remove makes a disk full', (t) => {
  const { disk, usage } = describeNode({ data: 10 * MIB, oldLog: 500 * MIB });
  t.like(computeBudget({ ...disk, free: 20 * MIB }, usage), { writable: 0, isFull: false });
  t.like(computeBudget({ ...disk, free: 5 * MIB }, usage), { canCopy: false, isFull: true });
  t.true(computeBudget({ ...disk, free: 20 * MIB }, usage, { canCompact: false }).isFull);
});

test('nodes on one file system get equal parts, whatever their files take', (t) => {
  const { disk, usage } = describeNode({ size: 3 * GIB, data: 100 * MIB });
  const withNeighbors = (bytes: number) =>
    computeBudget({ ...disk, free: disk.free - 2 * bytes }, usage, { neighbors: [bytes, bytes] });
  t.deepEqual([withNeighbors(0).space, withNeighbors(700 * MIB).space], [GIB, GIB]);
  t.is(withNeighbors(0).writable, withNeighbors(700 * MIB).writable);
});

test('a follower that has only its margin left can install a small snapshot', (t) => {
  const { disk } = describeNode({ size: 16 * MIB, data: 5 * MIB, freePages: MIB });
  t.is(disk.free, 2 * MIB);
  t.true(computeInstallable(disk, true) > MIB);
});

test('a follower can install the snapshot of a leader with the same disk at its limit', (t) => {
  for (const size of [24 * MIB, 8 * GIB]) {
    const { dataLimit, historyLimit: history } = describeNode({ size }).budget;
    const data = Math.round(1.05 * dataLimit);
    const room = describeNode({ size, data, history }).budget.writable * 8;
    for (const garbage of [{ oldLog: room }, { freePages: room }]) {
      const { disk } = describeNode({ size, data, history, ...garbage });
      t.true(computeInstallable(disk, true) >= data + history, `${size} bytes`);
    }
  }
});
