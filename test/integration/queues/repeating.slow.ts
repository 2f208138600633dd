import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { addClient, createClusterKeys } from '../../../lib/auth/edit-keys.ts';
import type { Queue } from '../../../lib/client/client.ts';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { createConfig } from '../../../streams/index.ts';
import { InProcessCluster, startInProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { command } from '../cli/command.ts';
import { collect, outcomeOf, untilCounts } from './queue-fixture.ts';

const EVERY_SECOND = { cron: '* * * * * *', timeZone: 'Asia/Kathmandu' };
const NEW_YEAR = { cron: '@yearly', timeZone: 'Asia/Kathmandu' };

async function startWith(t: ExecutionContext, settings: object, overrides = {}) {
  const { http: _, ...address } = await freeAddress(1);
  const data = temporaryDirectory(t);
  const cluster = new InProcessCluster(createConfig({ ...settings, data, nodes: [address] }));
  t.teardown(() => cluster.close());
  await cluster.boot(1, overrides);
  return cluster;
}

async function publishRepeatingJobs(queue: Queue): Promise<void> {
  await queue.publish('cron', { key: 'cron', repeat: EVERY_SECOND });
  await queue.publish('every', { key: 'every', repeat: { everyMs: 200 } });
  await queue.publish('yearly', { key: 'yearly', repeat: NEW_YEAR, maxAttempts: 2 });
}

/** Runs a worker until both frequent jobs have run twice, and checks the tick of the yearly one. */
async function checkRepeatingJobs(t: ExecutionContext, queue: Queue): Promise<void> {
  const seen: unknown[] = [];
  const worker = queue.work(({ value }) => seen.push(value));
  await eventually(() =>
    ['cron', 'every'].every((key) => seen.indexOf(key) < seen.lastIndexOf(key)),
  );
  await worker.close();
  const yearly = await queue.get({ key: 'yearly' });
  t.like(yearly, { state: 'delayed', repeat: NEW_YEAR, maxAttempts: 2 });
  t.regex(new Date(yearly?.readyAt ?? 0).toISOString(), /-12-31T18:15:0[01]/);
}

test.serial('repeating jobs survive a restart of every process', async (t) => {
  const cluster = await startInProcessCluster(t, 3);
  await publishRepeatingJobs(cluster.client().queue('q'));
  await checkRepeatingJobs(t, cluster.client().queue('q'));
  await cluster.close();
  await Promise.all([1, 2, 3].map((id) => cluster.boot(id)));
  await checkRepeatingJobs(t, cluster.client().queue('q'));
});

test.serial(
  'a restored backup has the keys, the repeating jobs and keepDead, and reuses no ID',
  async (t) => {
    const cluster = await startWith(t, {});
    const queue = cluster.client().queue('q');
    await publishRepeatingJobs(queue);
    await queue.configure({ keepDead: { count: 7 } });
    const before = await queue.get({ key: 'yearly' });
    const [{ nodes }, data] = [cluster.config, temporaryDirectory(t)];
    const file = join(temporaryDirectory(t), 'backup');
    const source = ['--endpoints', `${nodes[0]?.client}`, '--timeout', '60000'];
    t.like(await command('backup', '--out', file, ...source).finish(), { code: 0, stderr: '' });
    const lost = await cluster.client().queue('later').publish(0);
    await cluster.close();
    const target = ['--cluster', 'new', '--data', data, '--nodes', JSON.stringify(nodes)];
    t.like(await command('restore', '--in', file, ...target).finish(), { code: 0, stderr: '' });

    const restored = new InProcessCluster({ ...cluster.config, cluster: 'new', data });
    t.teardown(() => restored.close());
    await restored.boot(1);
    t.true((await restored.client().queue('later').publish(0)).id > lost.id);
    const copy = restored.client().queue('q');
    t.like(await copy.get({ key: 'yearly' }), { id: before?.id, publishedAt: before?.publishedAt });
    t.deepEqual(await copy.publish(0, { key: 'yearly' }), { id: before?.id, added: false });
    t.deepEqual((await copy.info()).keepDead, { count: 7 });
    await checkRepeatingJobs(t, copy);
  },
);

for (const runtime of ['async', 'threaded']) {
  test.serial(
    `the role write runs repeating jobs, and read only sees them (${runtime})`,
    async (t) => {
      const root = temporaryDirectory(t);
      const keys = join(root, 'keys');
      createClusterKeys(keys);
      for (const role of ['read', 'write'] as const)
        addClient(keys, role, role, { publicFile: null, outputDirectory: root });
      const cluster = await startWith(t, { runtime, 'access.keys': keys });
      const connectAs = (role: string) =>
        cluster.client({ keys: join(root, `${role}.key_secret`) });
      const [reader, writer] = [connectAs('read'), connectAs('write').queue('q')];
      await publishRepeatingJobs(writer);
      await checkRepeatingJobs(t, writer);

      const queue = reader.queue('q');
      const then = [{ op: 'queue.remove', queue: 'q', key: 'cron' }] as const;
      const writes = [
        queue.remove({ key: 'cron' }),
        queue.publish(0, { key: 'cron', replace: true }),
        queue.configure({ keepDead: { count: 0 } }),
        reader.txn({ then }),
      ];
      t.deepEqual(await Promise.all(writes.map(outcomeOf)), Array(4).fill('UNAUTHORIZED rejected'));
      t.like(await queue.get({ key: 'cron' }), { value: 'cron' });
      for (const key of ['cron', 'every'])
        t.deepEqual(await writer.remove({ key }), { removed: 1 });
      await queue.idle();
    },
  );

  test.serial(
    `a failing repeating job leaves dead letters up to keepDead (${runtime})`,
    async (t) => {
      const queue = (await startWith(t, { runtime })).client().queue('q');
      await queue.configure({ keepDead: { count: 2 } });
      const { id } = await queue.publish(1, { key: 'k', repeat: { everyMs: 100 }, maxAttempts: 1 });
      let runs = 0;
      const worker = queue.work(() => Promise.reject(new Error(`run ${++runs}`)), {
        onError: () => {},
      });
      await eventually(() => runs >= 4);
      await worker.close();
      const reasons = (await collect(queue.deadLetters())).map(({ reason }) =>
        reason.split(' ').at(-1),
      );
      t.deepEqual(reasons, [`${runs - 1}`, `${runs}`]);
      t.like(await queue.get({ key: 'k' }), { id, attempts: 0 });
      await queue.configure({ keepDead: { ageMs: 200 } });
      await untilCounts(queue, { dead: 0 });
    },
  );
}
