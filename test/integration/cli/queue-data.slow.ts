import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import type { Client, Job } from '../../../lib/client/client.ts';
import { InProcessCluster, startInProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { command } from './command.ts';

const READY_VALUE = 'the value of the ready job';

/** Starts a node whose queue has one job in each state. */
async function startWithJobs(t: ExecutionContext) {
  const cluster = await startInProcessCluster(t, 1);
  const client = cluster.client();
  const queue = client.queue('q');
  await queue.configure({ maxAttempts: 3, maxBytes: 5000, backoffMs: 70 });
  const { lease } = await client.grantLease(600_000);
  const dead = await queue.publish('dead');
  const { claim } = await take(client, lease);
  await client.request('queue.release', {
    queue: 'q',
    claim,
    ids: [dead.id],
    as: 'dead',
    reason: 'why',
  });
  await queue.publish('running');
  const running = await take(client, lease);
  const ready = await queue.publish(READY_VALUE, { once: 'key' });
  const delayed = await queue.publish('delayed', { delayMs: 600_000 });
  return { cluster, queue, lease, dead, running, ready, delayed };
}

async function take(client: Client, lease: number) {
  const reply = await client.request('queue.take', { queue: 'q', lease, limit: 10 });
  return reply as { readonly claim: number; readonly jobs: readonly Job[] };
}

test.serial(
  'a restored backup has the jobs in every state, the settings and the once keys',
  async (t) => {
    const { cluster, queue, lease, dead, running, ready, delayed } = await startWithJobs(t);
    const { ageMs: _, ...before } = await queue.info();
    t.like(before, { ready: 1, running: 1, delayed: 1, dead: 1, maxAttempts: 3 });
    const { value: letter } = await queue.deadLetters().next();
    t.like(letter, { id: dead.id, value: 'dead', attempts: 1, reason: 'why' });
    const records = await Promise.all(
      [running.jobs[0]?.id ?? 0, ready.id].map((id) => queue.get(id)),
    );
    const { nodes } = cluster.config;
    const data = temporaryDirectory(t);
    const file = join(temporaryDirectory(t), 'backup');
    const source = ['--endpoints', `${nodes[0]?.client}`, '--timeout', '60000'];
    t.like(await command('backup', '--out', file, ...source).finish(), { code: 0, stderr: '' });
    await cluster.close();
    const target = ['--cluster', 'new', '--data', data, '--nodes', JSON.stringify(nodes)];
    t.like(await command('restore', '--in', file, ...target).finish(), { code: 0, stderr: '' });

    const restored = new InProcessCluster({ ...cluster.config, cluster: 'new', data });
    t.teardown(() => restored.close());
    await restored.boot(1);
    const client = restored.client();
    const copy = client.queue('q');
    t.like(await copy.info(), before);
    t.deepEqual(await copy.publish('repeat', { once: 'key' }), { id: ready.id, added: false });
    t.deepEqual((await copy.deadLetters().next()).value, letter);
    await client.request('lease.revoke', { lease });
    t.deepEqual((await take(client, (await client.grantLease(600_000)).lease)).jobs as unknown, [
      {
        id: running.jobs[0]?.id,
        attempt: 1,
        delivery: 2,
        value: 'running',
        publishedAt: records[0]?.publishedAt,
      },
      {
        id: ready.id,
        attempt: 1,
        delivery: 1,
        value: READY_VALUE,
        publishedAt: records[1]?.publishedAt,
      },
    ]);
    t.true((await copy.publish('new')).id > delayed.id);
  },
);

test.serial('doctor counts the queues and jobs, and finds a damaged job', async (t) => {
  const { cluster } = await startWithJobs(t);
  await cluster.close();
  const root = join(cluster.config.data, '1');
  const healthy = await command('doctor', root).finish();
  t.regex(healthy.stdout, /ok .* applied up to entry \d+, with 4 jobs in 1 queue\n/);
  const log = await command('log', root, '--entries').finish();
  t.regex(log.stdout, /queue\.publish \{"queue":"q","values":\["dead"\]/);

  const path = join(root, 'db/data.mdb');
  const content = readFileSync(path, 'latin1');
  writeFileSync(path, content.replaceAll(READY_VALUE, READY_VALUE.toUpperCase()), 'latin1');
  const { code, stdout } = await command('doctor', root).finish();
  t.is(code, 1);
  t.regex(stdout, /warning .* table jobs: a row does not match its checksum/);
});
