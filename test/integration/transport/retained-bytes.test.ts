import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import { collectGarbage } from '../../../lib/transport/minor-collections.ts';
import { RetainedBytes, sumBytes } from '../../../lib/transport/retained-bytes.ts';
import { eventually } from '../../support/wait.ts';

const MIB = 1 << 20;

/** Tracks a message that is held like one in ZeroMQ, and lets it become old and overdue. */
async function trackMessage() {
  const reports: number[] = [];
  const meter = new RetainedBytes<null>((retained) => reports.push(sumBytes(retained)));
  const queue = [meter.track([new Uint8Array(MIB)], null)];
  for (let i = 0; i < 3; i += 1) collectGarbage('minor');
  await sleep(60);
  // The caller keeps the meter, because one that is collected reports nothing.
  return { meter, queue, reports };
}

/** Runs a full collection, and waits for the report that follows it. */
async function measure({ reports }: { readonly reports: readonly number[] }): Promise<void> {
  const count = reports.length;
  collectGarbage('major');
  await eventually(() => reports.length > count);
}

test.serial(
  'a released message that is too old for a minor collection is not counted',
  async (t) => {
    const tracked = await trackMessage();
    tracked.queue.pop();
    collectGarbage('minor');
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
