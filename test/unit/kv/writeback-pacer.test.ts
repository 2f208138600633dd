import { setImmediate, setTimeout } from 'node:timers/promises';
import test from 'ava';
import { WritebackPacer } from '../../../lib/kv/lmdb/writeback-pacer.ts';

/** Long enough for a scheduled sync to start. */
const INTERVALS_MS = 150;

/** Creates a pacer whose syncs end when the test says so. */
function setUp() {
  const syncs: { resolve: () => void; reject: (error: Error) => void }[] = [];
  const pacer = new WritebackPacer(
    () => new Promise((resolve, reject) => void syncs.push({ resolve, reject })),
  );
  const countAfterInterval = async (): Promise<number> => {
    await setTimeout(INTERVALS_MS);
    return syncs.length;
  };
  return { pacer, syncs, countAfterInterval };
}

test('one sync runs at a time, and another follows only if the file was written meanwhile', async (t) => {
  const { pacer, syncs, countAfterInterval } = setUp();
  t.is(await countAfterInterval(), 0);
  for (let i = 0; i < 1000; i += 1) pacer.onWrite();
  t.is(await countAfterInterval(), 1);
  pacer.onWrite();
  t.is(await countAfterInterval(), 1);
  syncs[0]?.resolve();
  await setImmediate();
  t.is(await countAfterInterval(), 2);
  syncs[1]?.resolve();
  t.is(await countAfterInterval(), 2);
});

test('pause and stop wait for the sync in progress, and no sync starts after stop', async (t) => {
  const { pacer, syncs, countAfterInterval } = setUp();
  await pacer.pause();
  pacer.onWrite();
  await countAfterInterval();
  pacer.onWrite();
  let settled = 0;
  const waits = [pacer.pause(), pacer.stop()].map((wait) => wait.then(() => (settled += 1)));
  await countAfterInterval();
  t.is(settled, 0);
  syncs[0]?.resolve();
  await Promise.all(waits);
  pacer.onWrite();
  t.is(await countAfterInterval(), 1);
});

test('a failed sync is reported to the next writer and is not retried', async (t) => {
  const { pacer, syncs, countAfterInterval } = setUp();
  pacer.onWrite();
  await countAfterInterval();
  t.notThrows(() => pacer.throwIfFailed());
  const error = new Error('EIO');
  pacer.onWrite();
  syncs[0]?.reject(error);
  t.is(await countAfterInterval(), 1);
  t.throws(() => pacer.throwIfFailed(), { is: error });
});
