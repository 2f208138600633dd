import { statSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { DEFAULT_LIMITS, WriteBackStore } from '../../../lib/kv/engine/write-back-store.ts';
import { LmdbStore } from '../../../lib/kv/lmdb/store.ts';
import { HEADROOM_BYTES } from '../../../lib/storage/space/volume.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const ROWS = 15_000;
const keyOf = (i: number) => Buffer.from(`${i}`.padStart(8, '0'));
const pause = async () => {};

/** Returns a table on a disk that has room for little more than one copy of it. */
function openTable(t: ExecutionContext, hasJournal: boolean) {
  const path = join(temporaryDirectory(t), 'data.mdb');
  const file = new LmdbStore(path, () => {});
  const stored = file.open('rows');
  file.transaction(() => {
    for (let i = 0; i < ROWS; i += 1) stored.put(keyOf(i), Buffer.alloc(150));
  });
  const { usedBytes, fileBytes } = file.measure();
  const total = fileBytes + usedBytes + 2.5 * 2 ** 20;
  const volume = {
    get freeBytes() {
      return total - statSync(path).size;
    },
  };
  const store = new WriteBackStore(file, DEFAULT_LIMITS, volume, pause);
  t.teardown(() => store.close());
  const table = store.open('rows', hasJournal ? ({} as never) : undefined);
  const removeScattered = (first: number): void =>
    store.transaction(() => {
      for (let i = first; i < first + 500; i += 1) table.remove(keyOf((i * 7919) % ROWS));
    });
  const checkRoom = (): void => {
    const { freeBytes } = volume;
    t.true(freeBytes >= usedBytes + 4 * HEADROOM_BYTES, `${freeBytes} bytes are free`);
  };
  const countStored = (): number => [...stored.keys(null, null)].length;
  return { file, store, removeScattered, checkRoom, countStored };
}

for (const isCopying of [false, true]) {
  test(`scattered deletes leave room for ${isCopying ? 'a slow copy' : 'the next copy'} of the database`, async (t) => {
    const { file, store, removeScattered, checkRoom, countStored } = openTable(t, true);
    // The copy reads asynchronously, so it writes nothing before the deletes have ended.
    const copied = isCopying && file.copy(pause);
    for (let first = 0; first < 6000; first += 500) {
      removeScattered(first);
      await (isCopying ? store.busyUntil : store.flush(pause));
    }
    await copied;
    await store.flush(pause);
    checkRoom();
    t.is(countStored(), ROWS - 6000);
  });
}

test('scattered deletes in a table without a journal wait for the copy whose room they need', async (t) => {
  const { file, store, removeScattered, checkRoom, countStored } = openTable(t, false);
  const copied = file.copy(pause);
  for (let first = 0; first < 6000; first += 500) removeScattered(first);
  checkRoom();
  await copied;
  await store.flush(pause);
  t.is(countStored(), ROWS - 6000);
});
