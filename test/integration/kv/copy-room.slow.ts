import { statSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { DEFAULT_LIMITS, WriteBackStore } from '../../../lib/kv/engine/write-back-store.ts';
import { LmdbStore } from '../../../lib/kv/lmdb/store.ts';
import { HEADROOM_BYTES } from '../../../lib/storage/space/volume.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const ROWS = 15_000;
const keyOf = (i: number) => Buffer.from(`${i}`.padStart(8, '0'));
const pause = async () => {};

for (const isCopying of [false, true]) {
  test(`scattered deletes leave room for ${isCopying ? 'a slow copy' : 'the next copy'} of the database`, async (t) => {
    const path = join(temporaryDirectory(t), 'data.mdb');
    const file = new LmdbStore(path, () => {});
    const stored = file.open('keys');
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
    const keys = store.open('keys', {} as never);
    // The copy reads asynchronously, so it writes nothing before the deletes have ended.
    const copied = isCopying && file.copy(pause);
    for (let first = 0; first < 6000; first += 500) {
      store.transaction(() => {
        for (let i = first; i < first + 500; i += 1) keys.remove(keyOf((i * 7919) % ROWS));
      });
      await (isCopying ? store.busyUntil : store.flush(pause));
    }
    await copied;
    await store.flush(pause);
    t.true(
      volume.freeBytes >= usedBytes + 4 * HEADROOM_BYTES,
      `${volume.freeBytes} bytes are free`,
    );
    t.is([...stored.keys(null, null)].length, ROWS - 6000);
    await store.close();
  });
}
