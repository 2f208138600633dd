import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import test from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { measureContents } from '../../../lib/kv/lmdb/file-contents.ts';
import { revisionAfterRestore } from '../../../lib/raft/restore.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { command } from './command.ts';
import { configureCluster } from './restore-fixture.ts';

const SUCCESS = { code: 0, stderr: '' };

/** Returns a new value of each number that must never go back. */
async function takeTokens(client: Client): Promise<readonly number[]> {
  await using lock = await client.lock('reports');
  const jobs = await Promise.all([1, 2, 3].map((value) => client.queue('jobs').publish(value)));
  return [lock.fence, (await client.status()).term, Math.max(...jobs.map(({ id }) => id))];
}

async function readFirst(watch: AsyncIterable<unknown>): Promise<unknown> {
  for await (const item of watch) return item;
  return null;
}

test.serial(
  'fences, terms and job IDs increase through two restores of a backup and a recovery',
  async (t) => {
    const original = await configureCluster(t, 'original');
    const first = await original.start();
    const { rev } = await first.client.put('kept', 1);
    const backup = await original.backUp();
    let tokens = await takeTokens(first.client);
    await first.stop();

    const [three, again, recovered] = [
      await configureCluster(t, 'three', { ids: [1, 2, 3] }),
      await configureCluster(t, 'again'),
      await configureCluster(t, 'recovered'),
    ];
    const check = async (cluster: typeof original): Promise<void> => {
      const { client, stop } = await cluster.start();
      const next = await takeTokens(client);
      t.true(
        next.every((token, i) => token > Number(tokens[i])),
        `${next} after ${tokens}`,
      );
      tokens = next;
      t.like(await client.get('kept'), { rev, created: rev });
      await stop();
    };
    // The order of the starts counts, and not that of the commands.
    t.like(await again.run('restore', backup), SUCCESS);
    for (const id of ['1', '2', '3'])
      t.like(await three.run('restore', backup, '--id', id), SUCCESS);
    await check(three);
    await check(again);
    t.like(await recovered.run('recover', join(three.data, '1'), '--yes'), SUCCESS);
    await check(recovered);
  },
);

test.serial(
  'a watch or cas with a revision from after the backup fails in the restored cluster',
  async (t) => {
    const original = await configureCluster(t, 'original');
    const first = await original.start();
    const { rev: kept } = await first.client.put('a', 'kept');
    const backup = await original.backUp();
    const { rev: lost } = await first.client.put('a', 'lost');
    await first.stop();
    const restored = await configureCluster(t, 'restored');
    t.like(await restored.run('restore', backup), SUCCESS);
    const { client, stop } = await restored.start();

    const error = { code: 'OTHER_HISTORY', message: /was restored to revision 1,/ };
    await t.throwsAsync(readFirst(client.watch({ key: 'a', since: lost })), error);
    const { rev } = await client.put('a', 'new');
    const cas = await client.request('cas', { key: 'a', expect: { rev: lost }, value: 'stale' });
    t.like(cas, { swapped: false });
    await t.throwsAsync(client.changes(lost), { code: 'COMPACTED' });
    t.like(await readFirst(client.watch({ since: lost, onCompacted: 'reread' })), {
      reread: 'begin',
    });
    // At this number, the watches share one query, which starts at the lowest of their revisions.
    const valid = Array.from({ length: 40 }, () => readFirst(client.watch({ since: kept })));
    await t.throwsAsync(readFirst(client.watch({ since: lost })), error);
    for (const change of await Promise.all(valid)) t.like(change, { rev, value: 'new' });

    await stop();
    const restarted = await restored.start();
    t.is((await restarted.client.put('a', 'next')).rev, rev + 1, 'only the first start skips');
    await t.throwsAsync(restarted.client.changes(lost), { code: 'COMPACTED' });
  },
);

for (const name of ['version-1', 'version-3', 'version-4', 'queues-5', 'queues-6', 'queues-7']) {
  test.serial(`fences jump after a restore of the snapshot in the fixture ${name}`, async (t) => {
    const [root, backup] = [temporaryDirectory(t), join(temporaryDirectory(t), 'backup')];
    execFileSync('tar', ['-xzf', `test/fixtures/${name}.tar.gz`, '--no-same-owner', '-C', root]);
    t.like(await command('backup', root, '--as-is', '--out', backup).finish(), SUCCESS);
    t.truthy(await measureContents(backup), 'the check of the disk must recognize the database');
    const restored = await configureCluster(t, 'restored');
    t.like(await restored.run('restore', backup), SUCCESS);
    const lowest = revisionAfterRestore(Date.now());
    const [fence = 0, , job = 0] = await takeTokens((await restored.start()).client);
    t.true(fence > lowest && job > 2 ** 32, `fence ${fence}, job ${job}`);
  });
}
