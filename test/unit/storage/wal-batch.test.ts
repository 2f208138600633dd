import test from 'ava';
import { makeEntries } from '../../../lib/raft/log/entry.ts';
import { ORIGIN } from '../../../lib/raft/types.ts';
import { batchBytes, encodeBatch, verifyBatch } from '../../../lib/storage/wal/batch.ts';

const HEADER = {
  owner: 7,
  position: { segment: 1, offset: 512 },
  sequence: 1,
  previousChecksum: 0,
  hard: { term: 1, vote: null },
  nextSegment: 0,
  previous: ORIGIN,
  startsLog: false,
};

test('the checksum of a batch matches its bytes, for any mix of small and large records', (t) => {
  for (const sizes of [[], [10], [100_000], [100_000, 70_001], [3, 100_000, 0, 5, 20_000, 9]]) {
    const payloads = sizes.map((size, i) => ({ payload: Buffer.alloc(size, `value ${i}`) }));
    const entries = makeEntries(1, 1, 'command', payloads);
    const batch = Buffer.alloc(batchBytes(entries), 0xaa);
    const sum = encodeBatch(HEADER, entries, batch);
    t.is(verifyBatch(batch), sum, `payloads of ${sizes.join(', ')} bytes`);
  }
});
