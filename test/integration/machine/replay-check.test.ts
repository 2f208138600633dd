import { readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { CrashMarker } from '../../../lib/machine/crash-marker.ts';
import { ReplayCheck } from '../../../lib/machine/replay-check.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const open = (directory: string, logLast = 1e6) =>
  ReplayCheck.open({ directory, logLast, onError: (error) => Promise.reject(error) });

/** Records the sum `index` for each entry, and takes a snapshot after those in `snapshots`. */
async function record(directory: string, last: number, snapshots: number[] = []) {
  const check = await open(directory);
  for (let index = 1; index <= last; index += 1) {
    check.checkResults(index, index);
    if (!snapshots.includes(index)) continue;
    check.flush();
    check.rotate(index);
  }
  check.flush();
  check.close();
}

/** Returns the entries at which another sum is noticed. */
async function findChecked(directory: string, last: number, logLast = last) {
  const check = await open(directory, logLast);
  const indexes = Array.from({ length: last }, (_, i) => i + 1);
  const checked = indexes.filter((index) => !check.checkResults(index, 1e9));
  check.close();
  return checked;
}

test('the results since the last two snapshots are checked, however often they are replayed', async (t) => {
  const directory = temporaryDirectory(t);
  await record(directory, 7, [2, 5]);
  await record(directory, 6, [3]);
  t.deepEqual(await findChecked(directory, 9), [3, 4, 5, 6, 7]);
  await record(directory, 3000);
  t.is((await findChecked(directory, 3000)).length, 2998);
});

test('damaged records, and those beyond the log, are never held against a replay', async (t) => {
  const directory = temporaryDirectory(t);
  const path = join(directory, 'checksums-1');
  await record(directory, 5);
  t.deepEqual(await findChecked(directory, 5, 4), [1, 2, 3, 4]);
  truncateSync(path, 3 * 16 + 5);
  t.deepEqual(await findChecked(directory, 5), [1, 2, 3]);
  writeFileSync(path, readFileSync(path).fill(0xff, 25, 26));
  t.deepEqual(await findChecked(directory, 5), [1]);
  await record(directory, 5);
  t.deepEqual(await findChecked(directory, 5), [1, 2, 3, 4, 5]);
});

test('a directory that cannot be written is reported, and stops nothing', async (t) => {
  const directory = join(temporaryDirectory(t), 'missing');
  const errors: unknown[] = [];
  const check = await ReplayCheck.open({ directory, logLast: 0, onError: (e) => errors.push(e) });
  t.true(check.checkResults(1, 1));
  check.flush();
  new CrashMarker(directory).set('command a', 1);
  t.is(errors.length, 1);
});

test('the crash marker names only a handler whose batch did not end', (t) => {
  const directory = temporaryDirectory(t);
  const marker = new CrashMarker(directory);
  const read = () => {
    const next = new CrashMarker(directory);
    next.close();
    return next.interrupted;
  };
  marker.set('command longer', 7);
  marker.set('command é', 8);
  t.deepEqual(read(), { handler: 'command é', index: 8 });
  marker.clear();
  t.is(read(), null);
  marker.close();
});
