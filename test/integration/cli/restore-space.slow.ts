import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { ExecutionContext } from 'ava';
import { smallDiskTest } from '../../e2e/support/small-disk.ts';
import { copyRunningDirectory } from '../../support/running-directory.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { command } from './command.ts';
import { configureCluster } from './restore-fixture.ts';

/** The keys take 4 MiB, and their history three times as much. */
const [KEYS, VALUE_BYTES, ROUNDS] = [16, 250_000, 3];
const WELL_SIZED_MEBIBYTES = 6 * 4 + 12;

function mountDisk(t: ExecutionContext, mebibytes: number): string {
  const disk = temporaryDirectory(t);
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${mebibytes}m`, 'none', disk]);
  t.teardown(() => void spawnSync('umount', ['-l', disk]));
  return disk;
}

async function createOriginal(t: ExecutionContext) {
  const original = await configureCluster(t, 'original');
  const { client, stop } = await original.start();
  for (let round = 1; round <= ROUNDS; round += 1) {
    const value = Buffer.alloc(VALUE_BYTES, round);
    await Promise.all(Array.from({ length: KEYS }, (_, i) => client.put(`k/${i}`, value)));
  }
  const { entries } = await client.readAll({ prefix: 'k/' });
  const backup = await original.backUp();
  await client.put('only in the log', 1);
  await stop();
  return { backup, root: join(original.data, '1'), entries };
}

smallDiskTest(
  'a node with a long history accepts writes after it is restored, recovered or copied to a well-sized disk',
  async (t) => {
    const { backup, root, entries } = await createOriginal(t);
    for (const way of ['restore', 'recover', 'copy']) {
      const disk = mountDisk(t, WELL_SIZED_MEBIBYTES);
      const cluster = await configureCluster(t, way, way === 'copy' ? {} : { data: disk });
      const argv = way === 'recover' ? ['recover', root, '--yes'] : ['restore', backup];
      const { code, stderr } = await cluster.run(...argv);
      t.is(code, 0, stderr);
      t.regex(stderr, way === 'copy' ? /^$/ : /history \(.*\) is not restored/);
      if (way === 'copy') cpSync(cluster.data, disk, { recursive: true });
      const { client, stop } = await cluster.start(disk);
      const { rev } = await client.put('new', Buffer.alloc(VALUE_BYTES));
      // The comparison of ava takes seconds for large buffers.
      t.true(isDeepStrictEqual((await client.readAll({ prefix: 'k/' })).entries, entries));
      await t.throwsAsync(client.changes(0), { code: 'COMPACTED' });
      t.like((await client.changes(rev - 1)).changes, [{ key: 'new' }]);
      await stop();
    }
  },
);

smallDiskTest(
  'restore, recover, backup and a first start report a small disk before they write to it',
  async (t) => {
    const { backup, root } = await createOriginal(t);
    const data = mountDisk(t, 21);
    const three = await configureCluster(t, 'three', { ids: [1, 2, 3], data });
    const tiny = await configureCluster(t, 'tiny', { data: mountDisk(t, 10) });
    for (const [{ code, stderr }, message] of [
      [
        await three.run('restore', backup),
        /has 21.* free, but 3 nodes need .* Nothing was changed/,
      ],
      [await tiny.run('recover', root), /has 10.* free, but a node needs .* Nothing was changed/],
      [await command('backup', root, '--out', join(data, 'file')).finish(), /the backup needs/],
    ] as const) {
      t.is(code, 1);
      t.regex(stderr, message);
    }
    t.deepEqual([...readdirSync(data), ...readdirSync(tiny.data)], []);

    const shared = await configureCluster(t, 'shared', { ids: [1, 2], data: mountDisk(t, 30) });
    t.like(await shared.run('restore', backup, '--id', '1'), { code: 0 });
    const second = await shared.run('restore', backup, '--id', '2');
    t.regex(second.stderr, /already restored, but 2 nodes need .* Nothing was changed/);
    t.deepEqual(readdirSync(shared.data), ['1']);

    const large = await configureCluster(t, 'large');
    t.like(await large.run('restore', backup), { code: 0 });
    const copy = mountDisk(t, 21);
    cpSync(large.data, copy, { recursive: true });
    await t.throwsAsync(large.start(copy), { code: 'FULL', message: /cannot create the database/ });

    const tight = await configureCluster(t, 'tight', { data });
    t.regex((await tight.run('restore', backup)).stderr, /will reject writes that add data/);
    const { client } = await tight.start();
    await t.throwsAsync(client.put('new', 1), { code: 'NO_SPACE' });
    await client.request('delete.range', { prefix: 'k/1' });
    await eventually(() => client.put('new', 1).catch(() => null));
  },
);

smallDiskTest('recover says so if data that was deleted later does not fit', async (t) => {
  for (const isInSnapshot of [true, false]) {
    const original = await configureCluster(t, 'original');
    const { client, stop } = await original.start();
    const queue = client.queue('jobs');
    for (let i = 0; i < 24; i += 1) await queue.publish(Buffer.alloc(1_000_000));
    const flushAndMeasure = async (): Promise<number> => {
      await client.request('put', { key: 'flush', value: Buffer.alloc(600_000) });
      return Number((await client.status()).space?.data);
    };
    // The figure lags, so a low one shows the purge only after a high one.
    await eventually(async () => (await flushAndMeasure()) > 20 << 20);
    if (isInSnapshot) await client.snapshot();
    await queue.purge();
    // The database applies the purge in the background, and a stop would take a snapshot.
    await eventually(async () => (await flushAndMeasure()) < 1 << 20);
    const root = join(temporaryDirectory(t), '1');
    copyRunningDirectory(join(original.data, '1'), root);
    await stop();
    const small = await configureCluster(t, 'small', { data: mountDisk(t, 21) });
    const { code, stderr } = await small.run('recover', root, ...(isInSnapshot ? [] : ['--yes']));
    t.is(code, 1);
    t.regex(stderr, /too little for the data that the node held since its last snapshot/);
    t.deepEqual(readdirSync(small.data), []);
  }
});
