import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { LmdbStore } from '../../../lib/kv/lmdb/store.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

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
