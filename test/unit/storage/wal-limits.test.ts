import test from 'ava';
import { concatRecords, makeEntry } from '../../../lib/raft/log/entry.ts';
import { ORIGIN } from '../../../lib/raft/types.ts';
import { HEADER_BYTES } from '../../../lib/storage/wal/batch.ts';
import { coalesce } from '../../../lib/storage/wal/coalesce.ts';
import { EntryIndex } from '../../../lib/storage/wal/entry-index.ts';

const createEntries = (length: number) =>
  Array.from({ length }, (_, i) => makeEntry(i + 1, 1, 'command', Buffer.alloc(1)));

test.serial('merging many writes copies each entry once', (t) => {
  const entries = createEntries(1000);
  const writes = entries.map((entry) => ({ hard: null, entries: [entry] }));
  // Arrays have no hook for copies, so the test counts what `slice` returns.
  const { slice } = Array.prototype;
  let copied = 0;
  Array.prototype.slice = function (...range) {
    const copy = slice.apply(this, range);
    copied += copy.length;
    return copy;
  };
  let merged: ReturnType<typeof coalesce>;
  try {
    merged = coalesce(writes, { term: 1, vote: null }, ORIGIN);
  } finally {
    Array.prototype.slice = slice;
  }
  t.true(copied <= entries.length, `${copied} entries were copied`);
  t.true(entries.every((entry, i) => merged?.entries[i] === entry));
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
