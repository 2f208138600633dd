import { GCProfiler, getHeapStatistics } from 'node:v8';
import test from 'ava';
import { concatRecords, makeEntry } from '../../../lib/raft/log/entry.ts';
import { ORIGIN } from '../../../lib/raft/types.ts';
import { HEADER_BYTES } from '../../../lib/storage/wal/batch.ts';
import { coalesce } from '../../../lib/storage/wal/coalesce.ts';
import { EntryIndex } from '../../../lib/storage/wal/entry-index.ts';

const createEntries = (length: number) =>
  Array.from({ length }, (_, i) => makeEntry(i + 1, 1, 'command', Buffer.alloc(1)));

/** Returns the bytes that `work` allocates on the heap, including those that are collected again. */
function measureAllocation(work: () => void): number {
  const profiler = new GCProfiler();
  profiler.start();
  const before = getHeapStatistics().used_heap_size;
  work();
  const retained = getHeapStatistics().used_heap_size - before;
  return profiler
    .stop()
    .statistics.map(
      ({ beforeGC, afterGC }) => [beforeGC.heapStatistics, afterGC.heapStatistics] as const,
    )
    .reduce((sum, [from, to]) => sum + from.usedHeapSize - to.usedHeapSize, retained);
}

test('merging many writes allocates a constant amount of memory per write', (t) => {
  const entries = createEntries(10_000);
  const writes = entries.map((entry) => ({ hard: null, entries: [entry] }));
  let merged: readonly unknown[] = [];
  const bytes = measureAllocation(() => {
    merged = coalesce(writes, { term: 1, vote: null }, ORIGIN)?.entries ?? [];
  });
  // The result needs one pointer per write. A copy of the earlier entries would need 5,000.
  const perWrite = bytes / writes.length;
  t.true(perWrite >= 4 && perWrite < 2000, `${perWrite} bytes per write`);
  t.true(entries.every((entry, i) => merged[i] === entry));
});

test('one read from the log returns a bounded number of small entries', (t) => {
  const batch = Buffer.concat([Buffer.alloc(HEADER_BYTES), concatRecords(createEntries(10_000))]);
  const index = new EntryIndex(ORIGIN, 1);
  index.add(1, 0, batch, 1, 10_000);
  t.deepEqual(
    [1, 8193].map((from) => index.extent(from, 1 << 20).offsets.length),
    [8192, 1808],
  );
});
