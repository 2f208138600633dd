import test from 'ava';
import { MemoryDisk } from '../../../lib/sim/env/disk-memory.ts';
import { CHECK_MS } from '../../../lib/storage/space/intervals.ts';
import { RESERVE_BYTES } from '../../../lib/storage/space/volume.ts';
import { RESERVE_FILE } from '../../../lib/storage/wal/segment.ts';
import { createDiskWith, forkDisk, sumFileSizes } from '../../sim/env/disk-images.ts';
import { SizedDisk } from '../../sim/env/sized-disk.ts';
import {
  entries,
  hard,
  ManualTimer,
  openLog,
  seededRandom,
  settled,
  write,
} from './wal-fixture.ts';

const MIB = 1 << 20;
const PAYLOAD = Buffer.alloc(60_000, 1);

/** Opens a log with a full reserve, on a disk that a runaway program then fills. */
async function openOnFullDisk() {
  const timer = new ManualTimer();
  const disk: MemoryDisk = new MemoryDisk({
    onGrowth: (bytes, name) => sized.requireFree(bytes, name),
  });
  const sized = new SizedDisk(
    16 * MIB,
    () => sumFileSizes(disk),
    () => disk,
  );
  const options = { timer, volume: sized.volume };
  const { store } = await openLog(disk, options);
  await store.commit([write([], hard(1))]);
  await settled();
  sized.isRunaway = true;
  let last = 0;
  const append = (payload = PAYLOAD) => store.commit([write(entries(++last, 1, payload))]);
  const freeDisk = () => sized.removeForeignFiles();
  return { disk, volume: sized.volume, timer, store, options, append, freeDisk };
}

test('the log continues in its reserve on a full disk, and reports when that runs out', async (t) => {
  const { disk, volume, store, options, append } = await openOnFullDisk();
  t.is(disk.sizeOf(RESERVE_FILE), RESERVE_BYTES);
  let count = 0;
  for (; count < 100 && !volume.isExhausted; count += 1) await append();
  // One entry fits in the first segment, and the others take three quarters of the reserve.
  t.is(count, 1 + Math.ceil((0.75 * RESERVE_BYTES) / 60_416));
  await store.close();

  for (let term = 2; term < 10; term += 1) {
    const log = await openLog(disk, options);
    t.deepEqual([log.last.index, log.notes, volume.isExhausted], [count, [], true]);
    await log.store.commit([write([], hard(term, 1))]);
    await log.store.close();
  }
});

test('the log refills its reserve once the disk has space', async (t) => {
  const { disk, timer, store, append, freeDisk } = await openOnFullDisk();
  await append();
  await append();
  t.false(disk.names.includes(RESERVE_FILE));
  freeDisk();
  timer.advance(CHECK_MS.busy);
  await settled();
  t.is(disk.sizeOf(RESERVE_FILE), RESERVE_BYTES);
  await store.close();
});

test('a compacted segment becomes the reserve while that is missing', async (t) => {
  const { disk, store, append } = await openOnFullDisk();
  await append();
  await append();
  const bytes = sumFileSizes(disk);
  await store.compact(2);
  t.deepEqual(
    [disk.names.toSorted(), sumFileSizes(disk)],
    [['000000000002.wal', RESERVE_FILE], bytes],
  );
  await store.close();
});

test('a commit that is larger than the reserve waits until the disk has space', async (t) => {
  const { disk, timer, store, append, freeDisk } = await openOnFullDisk();
  let isDone = false;
  const commit = append(Buffer.alloc(RESERVE_BYTES));
  void commit?.then(() => (isDone = true));
  await settled();
  t.deepEqual([isDone, disk.sizeOf(RESERVE_FILE)], [false, RESERVE_BYTES]);
  freeDisk();
  timer.advance(CHECK_MS.busy);
  await commit;
  t.is((await store.read(1, MIB)).length, 1);
  await store.close();
});

test('the log uses its reserve if the disk is full although it reports free space', async (t) => {
  const { disk, store, options, append } = await openOnFullDisk();
  await append();
  await store.close();
  const log = await openLog(disk, { ...options, volume: { freeBytes: 1024 * MIB } });
  await log.store.commit([write(entries(2, 1, PAYLOAD))]);
  await log.store.close();
  t.is(disk.sizeOf('000000000002.wal'), RESERVE_BYTES);
});

test('no power failure loses entries while segments are recycled on a full disk', async (t) => {
  const images: { readonly disk: MemoryDisk; readonly acknowledged: number }[] = [];
  let acknowledged = 0;
  const disk: MemoryDisk = createDiskWith([[RESERVE_FILE, Buffer.alloc(4000)]], {
    fault: () => {
      if (acknowledged > 0) images.push({ disk: forkDisk(disk), acknowledged });
      return null;
    },
  });
  const options = { segmentBytes: 4096, volume: { freeBytes: 0 } };
  const { store } = await openLog(disk, options);
  for (let index = 1; index <= 14; index += 1) {
    // The compaction overlaps the commit, which may take the segment that it has just recycled.
    const compaction = store.compact(index % 5 === 0 ? index - 1 : 0);
    await store.commit([write(entries(index, 1, 'x'), hard(1))]);
    acknowledged = index;
    await compaction;
  }
  t.true(disk.names.includes('000000000003.wal'));
  await store.close();
  const random = seededRandom(1);
  for (const image of images) {
    const snapshot = { index: image.acknowledged, term: 1, isReceived: false, isDamaged: false };
    for (const kept of [0, 0.5, 0.5, 0.5, 1]) {
      const crashed = forkDisk(image.disk).crash(random, { kept, torn: 0.2 });
      const log = await openLog(crashed, { ...options, snapshots: [snapshot] });
      t.true(log.last.index >= image.acknowledged);
      await log.store.close();
    }
  }
});
