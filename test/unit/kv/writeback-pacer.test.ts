import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import {
  TRANSACTIONS_PER_SYNC,
  WritebackPacer,
} from '../../../lib/kv/lmdb/crash-detecting-store.ts';

/** Creates a pacer whose syncs end when the test says so. */
function setUp() {
  const syncs: { resolve: () => void; reject: (error: Error) => void }[] = [];
  const pacer = new WritebackPacer(
    () => new Promise((resolve, reject) => void syncs.push({ resolve, reject })),
  );
  /** Reports transactions, and returns the number of syncs so far. */
  const write = async (transactions: number): Promise<number> => {
    await setImmediate();
    for (let i = 0; i < transactions; i += 1) pacer.onWrite();
    return syncs.length;
  };
  return { pacer, syncs, write };
}

test('a sync starts after several transactions, and only one runs at a time', async (t) => {
  const { syncs, write } = setUp();
  t.is(await write(TRANSACTIONS_PER_SYNC - 1), 0);
  t.is(await write(1), 1);
  t.is(await write(1000), 1);
  syncs[0]?.resolve();
  t.is(await write(1), 2, 'the transactions during a sync count toward the next');
  syncs[1]?.resolve();
  t.is(await write(1), 2);
});

test('pause and stop wait for the sync in progress, and no sync starts after stop', async (t) => {
  const { pacer, syncs, write } = setUp();
  await pacer.pause();
  await write(TRANSACTIONS_PER_SYNC);
  let settled = 0;
  const waits = [pacer.pause(), pacer.stop()].map((wait) => wait.then(() => (settled += 1)));
  await setImmediate();
  await setImmediate();
  t.is(settled, 0);
  syncs[0]?.resolve();
  await Promise.all(waits);
  t.is(await write(1000), 1);
});

test('a failed sync is reported to the next writer and is not retried', async (t) => {
  const { pacer, syncs, write } = setUp();
  await write(TRANSACTIONS_PER_SYNC);
  t.notThrows(() => pacer.throwIfFailed());
  const error = new Error('EIO');
  syncs[0]?.reject(error);
  t.is(await write(1000), 1);
  t.throws(() => pacer.throwIfFailed(), { is: error });
});
