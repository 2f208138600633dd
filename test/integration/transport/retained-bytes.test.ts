import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import test from 'ava';
import { RetainedBytes, sumBytes } from '../../../lib/transport/retained-bytes.ts';
import { eventually } from '../../support/wait.ts';

setFlagsFromString('--expose-gc');
const gc = runInNewContext('gc') as NodeJS.GCFunction;

const MIB = 1 << 20;

/** Tracks a message that is held like one in ZeroMQ, and lets it become old and overdue. */
async function trackMessage() {
  // Otherwise a full collection that V8 has begun could end during the test, and report too early.
  gc({ type: 'major' });
  const reports: number[] = [];
  const meter = new RetainedBytes<null>((retained) => reports.push(sumBytes(retained)));
  const queue = [meter.track([new Uint8Array(MIB)], null)];
  for (let i = 0; i < 3; i += 1) gc({ type: 'minor' });
  await sleep(60);
  // The caller keeps the meter, because one that is collected reports nothing.
  return { meter, queue, reports };
}

/** Runs a full collection, and waits for the report that follows it. */
async function measure({ reports }: { readonly reports: readonly number[] }): Promise<void> {
  const count = reports.length;
  gc({ type: 'major' });
  await eventually(() => reports.length > count);
}

test.serial(
  'a released message that is too old for a minor collection is not counted',
  async (t) => {
    const tracked = await trackMessage();
    tracked.queue.pop();
    gc({ type: 'minor' });
    await sleep(20);
    await measure(tracked);
    t.deepEqual(tracked.reports, [0]);
  },
);

test.serial('a message counts from the first full collection until its release', async (t) => {
  const tracked = await trackMessage();
  await measure(tracked);
  tracked.queue.pop();
  await measure(tracked);
  t.deepEqual(tracked.reports, [MIB, 0]);
});
