import { rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import type { Job } from '../../../lib/client/client.ts';
import { smallDiskTest } from '../../e2e/support/small-disk.ts';
import { fillDisk, startSingleNode } from '../../support/single-node.ts';
import { eventually } from '../../support/wait.ts';
import { createGate, outcomeOf, untilCounts } from './queue-fixture.ts';
import { checkBacklogDrains } from './space-drain.ts';

smallDiskTest('a backlog at the limit of a disk drains, although its handler writes', async (t) => {
  const { client } = await startSingleNode(t, { diskMebibytes: 40 });
  await checkBacklogDrains(t, client, 20_000);
});

/** Jobs that are published together share a row. A retry of this one needs a large row of its own. */
const BAD = 'x'.repeat(3800);

/** Starts a node with these jobs, and lets another program fill its disk. */
async function startOnFullDisk(t: ExecutionContext, values: readonly string[], settings = {}) {
  const { client, data, address } = await startSingleNode(t, { diskMebibytes: 40 });
  const queue = client.queue<string>('q');
  await queue.configure({ maxAttempts: 2, ...settings });
  const { ids } = await client.request('queue.publish', { queue: 'q', values });
  const [firstId] = ids as [number];
  const other = fillDisk(data);
  let count = 0;
  await eventually(async () => (await outcomeOf(client.put(`key/${count++}`, 1))) !== 'ok');
  const countRejections = async (): Promise<number> => {
    const metrics = await (await fetch(`${address.http}/metrics`)).text();
    return Number(/op="queue.release",result="rejected"\} (\d+)/.exec(metrics)?.[1] ?? 0);
  };
  return { queue, address, firstId, countRejections, freeDisk: () => rmSync(other) };
}

smallDiskTest(
  'on a disk without room, a worker keeps a failed job, warns and finishes the others',
  async (t) => {
    // The slow job keeps the shared row in use.
    const values = ['slow', BAD, 'good', 'good'];
    const { queue, countRejections, freeDisk } = await startOnFullDisk(t, values);
    const gate = createGate();
    const warnings: string[] = [];
    const onWarning = ({ message }: Error) => warnings.push(message);
    process.on('warning', onWarning);
    t.teardown(() => void process.off('warning', onWarning));
    const attempts: number[] = [];
    const handle = async ({ value, attempt }: Job<string>): Promise<void> => {
      if (value === 'slow') await gate.opened;
      if (value === BAD && attempts.push(attempt) === 1) throw new Error('planted failure');
    };
    const startedMs = performance.now();
    const worker = queue.work(handle, { concurrency: 2, onError: () => {} });
    t.teardown(() => worker.close());
    t.teardown(gate.open);
    t.like(await untilCounts(queue, { acknowledged: 2 }), { running: 2, dead: 0 });
    await eventually(async () => (await countRejections()) > 0);
    await sleep(2000);
    // The worker waits for at least a second after each pair of a full and a shortened release.
    t.true((await countRejections()) <= 2 * (1 + (performance.now() - startedMs) / 1000));
    t.is(warnings.filter((text) => /waiting for space.*disk of node 1/.test(text)).length, 1);
    freeDisk();
    t.like(await untilCounts(queue, { acknowledged: 3 }), { running: 1, dead: 0 });
    t.deepEqual(attempts, [1, 2]);
  },
);

smallDiskTest(
  'on a disk without room, a worker that keeps a failed job closes by its deadline',
  async (t) => {
    const { queue, countRejections } = await startOnFullDisk(t, [BAD, 'next']);
    const fail = async (): Promise<void> => {
      // The next job keeps the shared row in use.
      await queue.pause();
      throw new Error('planted failure');
    };
    const worker = queue.work(fail, { onError: () => {} });
    await eventually(async () => (await countRejections()) > 2);
    await worker.close({ waitMs: 100 });
    t.like(await untilCounts(queue, { running: 0 }), { dead: 0, acknowledged: 0 });
  },
);

smallDiskTest('completed jobs make room for new ones at the limit of a disk', async (t) => {
  const { client } = await startSingleNode(t, { diskMebibytes: 40 });
  const queue = client.queue<string>('q');
  await queue.configure({ keepCompleted: {} });
  await using _ = queue.work(({ value }) => value.length);
  for (let i = 0; i < 200; i += 1)
    t.is(
      await queue.result((await queue.publish('x'.repeat(100_000), { timeoutMs: 60_000 })).id),
      100_000,
    );
  t.true((await queue.info()).completed < 200);
});

smallDiskTest(
  'on a disk without room, a job with a result and progress completes without a record',
  async (t) => {
    const { queue } = await startOnFullDisk(t, ['a', 'b'], { keepCompleted: {} });
    const runs: string[] = [];
    await using _ = queue.work(
      async ({ value, progress }) => {
        await progress(runs.push(value));
        return 'x'.repeat(100_000);
      },
      { onError() {} },
    );
    t.like(await untilCounts(queue, { acknowledged: 2 }), { completed: 0 });
    t.deepEqual(runs, ['a', 'b']);
  },
);
