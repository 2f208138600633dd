import test from 'ava';
import { loadConfig } from '../../../config/load.ts';
import { createStartOptions } from '../../../lib/server/startup/boot.ts';
import { computeLogMax, memorySettings } from '../../../lib/server/startup/limits.ts';

const MIB = 1 << 20;

test('the memtable gets 1/32 of the memory and the entry cache 1/64, up to 256 and 16 MiB', (t) => {
  const sizesFor = (mib: number): readonly number[] =>
    Object.values(memorySettings(mib * MIB)).map((bytes) => bytes / MIB);
  t.deepEqual([256, 512, 4096, 65_536].map(sizesFor), [
    [8, 4],
    [16, 8],
    [128, 16],
    [256, 16],
  ]);
});

test('a node sizes its entry cache by the limit of its container, unless raft.windowBytes is set', (t) => {
  const { constrainedMemory } = process;
  const windowFor = (settings: Record<string, number>): number =>
    createStartOptions(loadConfig({ settings })).settings.windowBytesMax;
  process.constrainedMemory = () => 256 * MIB;
  try {
    t.is(windowFor({}), 4 * MIB);
    t.is(windowFor({ 'raft.windowBytes': 16 * MIB }), 16 * MIB);
  } finally {
    // Other tests share the process, and may run before a teardown.
    process.constrainedMemory = constrainedMemory;
  }
});

test('the sizes that a node can choose accept 0, but no other value below their minimum', (t) => {
  for (const path of ['raft.windowBytes', 'snapshot.everyBytes']) {
    t.notThrows(() => loadConfig({ flags: { [path]: '0' } }));
    t.throws(() => loadConfig({ flags: { [path]: '1' } }), { message: /from 65536 .*, or 0/ });
  }
});

test('the log after a snapshot is limited by the memory and the open files of the process', (t) => {
  t.deepEqual(computeLogMax(16 * MIB, 1024, 256 * MIB), { entries: 2 * MIB, bytes: 1024 * MIB });
  t.is(computeLogMax(MIB, 1024, 256 * MIB).bytes, 256 * MIB);
  t.is(computeLogMax(16 * MIB, Number.POSITIVE_INFINITY).bytes, Number.POSITIVE_INFINITY);
});
