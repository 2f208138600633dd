import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import { collectGarbage } from '../../../lib/transport/minor-collections.ts';
import { RetainedBytes, sumBytes } from '../../../lib/transport/retained-bytes.ts';

const MIB = 1 << 20;

/** Tracks a message that is held like one in ZeroMQ, and lets it become old and overdue. */
async function trackMessage() {
  const reports: number[] = [];
  const meter = new RetainedBytes<null>((retained) => reports.push(sumBytes(retained)));
  const queue = [meter.track([new Uint8Array(MIB)], null)];
  for (let i = 0; i < 3; i += 1) collectGarbage('minor');
  await sleep(60);
  return { reports, release: () => void queue.pop() };
}

async function collect(type: 'minor' | 'major'): Promise<void> {
  collectGarbage(type);
  await sleep(20);
}

test.serial(
  'a released message that is too old for minor collections is never counted',
  async (t) => {
    const { reports, release } = await trackMessage();
    release();
    await collect('minor');
    await collect('major');
    t.deepEqual(reports, [0]);
  },
);

test.serial('a message counts from the first full collection until its release', async (t) => {
  const { reports, release } = await trackMessage();
  await collect('major');
  release();
  await collect('major');
  t.deepEqual(reports, [MIB, 0]);
});
