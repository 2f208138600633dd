import test from 'ava';
import { outcomeOf, untilCounts } from '../../integration/queues/queue-fixture.ts';
import { eventually } from '../../support/wait.ts';
import { MIB, measureDiskMib } from '../soak/process-usage.ts';
import { ProcessCluster, processCluster } from '../support/cluster.ts';
import { untilVoters } from '../support/members.ts';
import { mountSmallDisk, smallDiskTest } from '../support/small-disk.ts';
import { jobValues, Ledger } from './ledger.ts';

function connect(cluster: ProcessCluster) {
  return cluster.connect({ endpoints: [cluster.address(1).client], timeoutMs: 60_000 });
}

test.serial('disk use levels off while the first job is held', async (t) => {
  const snapshot = { everyBytes: MIB, keepBytes: MIB / 8 };
  const limits = { raft: { messageBytes: MIB / 8 }, client: { valueBytes: MIB / 16 } };
  const cluster = await processCluster(t, {
    nodes: 1,
    settings: { ...limits, snapshot, wal: { segmentBytes: MIB / 4 } },
  });
  const ledger = new Ledger(connect(cluster), 'q');
  await ledger.queue.configure({ maxBytes: MIB / 2 });
  await ledger.publishAll(jobValues('first', 3));
  const jobs = ledger.queue.jobs();
  const { value: held } = await jobs.next();
  jobs.close();
  const worker = ledger.queue.work(ledger.finish, { concurrency: 256 });
  const pass = async (prefix: string, rounds: number): Promise<void> => {
    for (let round = 0; round < rounds; round += 1) {
      await ledger.publishAll(jobValues(`${prefix}/${round}`, 256, 1900));
      await untilCounts(ledger.queue, { ready: 0, running: 1 });
    }
  };
  await pass('warm-up', 5);
  const before = await measureDiskMib(cluster.dataOf(1));
  // Another 8 MiB make twenty times the limit of the queue.
  await pass('load', 18);
  await worker.close();
  await eventually(async () => (await measureDiskMib(cluster.dataOf(1))) < before + 4);
  await held?.retry({ delayMs: 0 });
  t.like(await ledger.verify(t), [{ value: 'first/0', attempt: 2 }]);
});

smallDiskTest('a full queue and a full disk reject jobs, keep a lock, and drain', async (t) => {
  const settings = { raft: { election: [1500, 3000] } };
  const cluster = await ProcessCluster.start({ nodes: 1, reserve: 1, settings, deferStart: true });
  mountSmallDisk(t, cluster, cluster.dataOf(1), 40);
  cluster.boot(1);
  const client = connect(cluster);
  const ledger = new Ledger(client, 'q');
  await ledger.queue.configure({ maxBytes: 2 * MIB });
  const lock = await client.lock('held', { ttlMs: 10_000 });
  const publishUntilRejected = async (prefix: string): Promise<string> => {
    for (let round = 0; round < 200; round += 1) {
      const outcome = await outcomeOf(
        ledger.publishAll(jobValues(`${prefix}/${round}`, 50, 10_000)),
      );
      if (outcome !== 'ok') return outcome;
    }
    return 'never rejected';
  };
  t.is(await publishUntilRejected('queue'), 'QUEUE_FULL rejected');
  await ledger.queue.configure({ maxBytes: 1024 * MIB });
  t.is(await publishUntilRejected('disk'), 'NO_SPACE rejected');
  const { bytes } = await ledger.queue.info();

  cluster.join(2, 1);
  await untilVoters(client, [1, 2]);
  const joined = await cluster.caughtUp(2, lock.fence);
  t.like(await joined.queue('q').info(), { bytes });
  const worker = connect(cluster).queue<string>('q').work(ledger.finish, { concurrency: 50 });
  await ledger.untilDrained();
  await worker.close();
  await eventually(() => ledger.publish('x'.repeat(500_000)));
  t.is(lock.state, 'holding');
  t.is((await ledger.verify(t)).length, 1);
  for (const id of cluster.ids) t.notRegex(cluster.log(id), /fatal/);
});
