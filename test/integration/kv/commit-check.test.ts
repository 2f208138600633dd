import { statSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { LmdbStore } from '../../../lib/kv/lmdb/store.ts';
import { isNoSpaceError } from '../../../lib/storage/space/volume.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { seededRandom } from '../../unit/storage/wal-fixture.ts';

/** Returns a store whose last commit has freed every other one of its overflow values. */
function openFragmented(t: ExecutionContext) {
  const volume = { freeBytes: 2 ** 40 };
  const store = new LmdbStore(join(temporaryDirectory(t), 'db'), t.fail, { volume });
  t.teardown(() => store.close());
  const table = store.open('rows');
  const put = (bytes: number, count = 1): void =>
    store.transaction(() => {
      for (let i = 0; i < count; i += 1) table.put(Buffer.from([i]), Buffer.alloc(bytes));
    });
  put(16_000, 80);
  store.transaction(() => {
    for (let i = 0; i < 80; i += 2) table.remove(Buffer.from([i]));
  });
  return { volume, store, put };
}

test('a commit on a full disk is attempted only if its values fit in runs of free pages', (t) => {
  const { volume, store, put } = openFragmented(t);
  put(1);
  volume.freeBytes = 0;
  const { fileBytes, usedBytes } = store.measure();
  t.true(fileBytes - usedBytes > 600_000);
  t.throws(() => put(200_000), { code: 'FULL' });
  put(16_000, 20);
  t.is(store.measure().fileBytes, fileBytes);
  volume.freeBytes = 250_000;
  t.notThrows(() => put(200_000));
});

test('a commit on a full disk does not count on the pages that the last commit freed', (t) => {
  const { volume, put } = openFragmented(t);
  volume.freeBytes = 0;
  t.throws(() => put(16_000, 20), { code: 'FULL' });
});

test('small commits that are attempted on a full disk never enlarge the file', (t) => {
  const [volume, path] = [{ freeBytes: 0 }, join(temporaryDirectory(t), 'db')];
  const store = new LmdbStore(path, t.fail, { volume });
  t.teardown(() => store.close());
  const tables = ['keys', 'journal', 'history', 'meta'].map((name) => store.open(name));
  const random = seededRandom(1);
  const write = (rows: number, valueBytes: number): void =>
    store.transaction(() => {
      for (const table of tables) {
        for (let i = 0; i < rows; i += 1)
          table.put(Buffer.from(`${Math.floor(random() * 2000)}`), Buffer.alloc(valueBytes));
      }
    });
  const counts = { committed: 0, rejected: 0 };
  for (let round = 0; round < 100; round += 1) {
    volume.freeBytes = 2 ** 40;
    write(1 + Math.floor(random() ** 4 * 200), 300);
    volume.freeBytes = 0;
    const { size } = statSync(path);
    try {
      write(1, 10);
      counts.committed += 1;
    } catch (error) {
      if (!isNoSpaceError(error)) throw error;
      counts.rejected += 1;
    }
    t.is(statSync(path).size, size, `round ${round}`);
  }
  t.true(counts.committed > 0 && counts.rejected > 0, JSON.stringify(counts));
});
