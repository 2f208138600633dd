import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { appendFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import type { Client, RaftmqError } from '../../../lib/client/client.ts';
import type { SpaceStatus } from '../../../lib/server/disk/gauges.ts';
import { command } from '../../integration/cli/command.ts';
import { until } from '../../support/wait.ts';
import { ProcessCluster, retryUntilDone } from '../support/cluster.ts';
import { untilVoters } from '../support/members.ts';
import { mountSmallDisk, smallDiskTest } from '../support/small-disk.ts';

const TIMEOUT = { timeoutMs: 30_000 };

/** Starts a cluster with a tmpfs of `mebibytes` at `below` in its data directory. */
async function startOnSmallDisk(t: ExecutionContext, nodes: number, mebibytes: number, below = '') {
  const raft = nodes > 1 ? { election: [1500, 3000] } : {};
  const settings = { raft, wal: { segmentBytes: 16 << 20 } };
  const reserve = Number(below) > nodes ? 1 : 0;
  const cluster = await ProcessCluster.start({ nodes, reserve, settings, deferStart: true });
  const disk = join(cluster.data, below);
  mountSmallDisk(t, cluster, disk, mebibytes);
  const client = cluster.ensureRunning(cluster.ids.slice(0, nodes)).client();
  const { rev } = await retryUntilDone(() => client.put('stock', 12, TIMEOUT));
  // A quorum commits while a node may still be starting, and the space of that node does not count.
  for (const id of cluster.ids.slice(0, nodes)) await (await cluster.caughtUp(id, rev)).close();
  return { cluster, client, disk };
}

/**
 * Writes new keys, 16 at a time, until each writer has failed. Returns the keys and the errors.
 *
 * On a slow host, the client may resend a put, and then cannot rule out that the first attempt takes
 * effect. Such a key is `doubtful`, and its writer must get a definite rejection within a few more puts.
 */
async function writeUntilRejected(client: Client, valueBytes: number) {
  const value = randomBytes(valueBytes);
  const keys: string[] = [];
  const doubtful: string[] = [];
  const write = async (writer: number): Promise<string> => {
    for (let i = 0, doubts = 0; i < 1000; i += 1) {
      const key = `junk/${writer}/${i}`;
      const error = await client.put(key, value, TIMEOUT).then(
        () => void keys.push(key),
        ({ code, outcome }: RaftmqError) => `${code} ${outcome}`,
      );
      if (error === 'NO_SPACE unknown' && ++doubts <= 3) doubtful.push(key);
      else if (error) return error;
    }
    return 'never rejected';
  };
  const errors = await Promise.all(Array.from({ length: 16 }, (_, writer) => write(writer)));
  return { keys, doubtful, errors: [...new Set(errors)] };
}

async function waitForLimit(client: Client, limit: SpaceStatus['limit']): Promise<SpaceStatus> {
  for (let attempt = 0; attempt < 600; attempt += 1) {
    const space = (await client.request('status', {}, TIMEOUT))['space'] as SpaceStatus;
    if (space.limit === limit) return space;
    await setTimeout(50);
  }
  throw new Error(`the limit did not become ${limit}`);
}

function resize(disk: string, mebibytes: number): void {
  execFileSync('mount', ['-o', `remount,size=${mebibytes}m`, disk]);
}

function fillDisk(path: string): void {
  for (const bytes of [1 << 20, 4096]) {
    try {
      for (let i = 0; i < 1024; i += 1) appendFileSync(path, Buffer.alloc(bytes));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
    }
  }
}

smallDiskTest(
  'writes are rejected, and resume after deletes, if three nodes share a disk',
  async (t) => {
    const started = await startOnSmallDisk(t, 3, 192);
    const { cluster, client } = started;
    await retryUntilDone(() => client.request('transfer', { to: 1 }));
    const { keys, doubtful, errors } = await writeUntilRejected(
      cluster.singleNodeClient(2),
      1_000_000,
    );
    t.deepEqual(errors, ['NO_SPACE rejected']);
    t.true(keys.length * 1_000_000 > (192 << 20) / 64, `only ${keys.length} keys fitted`);
    await waitForLimit(cluster.singleNodeClient(1), 'disk');

    const newClient = cluster.client();
    t.is((await newClient.get('stock'))?.value, 12);
    await Promise.all([...keys, ...doubtful].map((key) => newClient.delete(key, TIMEOUT)));
    await waitForLimit(cluster.singleNodeClient(1), null);
    const { rev } = await retryUntilDone(() => client.put('stock', 13));
    for (const id of cluster.ids) {
      await cluster.caughtUp(id, rev);
      t.notRegex(cluster.log(id), /fatal/);
    }
  },
);

smallDiskTest('writes resume in proportion to scattered deletes, without a defrag', async (t) => {
  const { client } = await startOnSmallDisk(t, 1, 24);
  const [keys, value] = [[] as string[], randomBytes(300)];
  const fill = async (): Promise<number> => {
    for (const { length } = keys; ;) {
      // Keys in order cannot use the gaps that the deletes leave.
      const batch = Array.from({ length: 50 }, (_, i) => `keys/${1e6 + keys.length + i}`);
      try {
        // biome-ignore lint/suspicious/noThenProperty: the protocol defines this field name
        await client.txn({ then: batch.map((key) => ({ op: 'put', key, value })) }, TIMEOUT);
      } catch (error) {
        if ((error as RaftmqError).code !== 'NO_SPACE') throw error;
        return keys.length - length;
      }
      keys.push(...batch);
    }
  };
  await fill();
  const deleted = keys.filter((_, i) => i % 5 < 2);
  await Promise.all(deleted.map((key) => client.delete(key, TIMEOUT)));
  const added = await fill();
  t.true(added > 0.6 * deleted.length, `${added} keys fit after ${deleted.length} deletes`);
  t.is(await client.count('keys/', TIMEOUT), keys.length - deleted.length);
});

smallDiskTest('a leader with a small disk hands over, falls behind, and catches up', async (t) => {
  const started = await startOnSmallDisk(t, 3, 32, '3');
  const { cluster, client, disk } = started;
  await retryUntilDone(() => client.transfer(3));
  const value = randomBytes(100_000);
  const put = (i: number) => client.put(`junk/${i}`, value, TIMEOUT);
  for (let i = 0; i < 60; i += 1)
    await Promise.all(Array.from({ length: 10 }, (_, j) => put(10 * i + j)));
  t.not((await cluster.singleNodeClient(1).status()).leader, 3);
  t.is((await waitForLimit(cluster.singleNodeClient(3), 'disk')).node, 3);
  for (const id of [1, 2]) await cluster.singleNodeClient(id).request('defrag', {}, TIMEOUT);

  const endpoints = ['--endpoints', cluster.address(1).client, '--timeout', '12000'];
  const { code, lines } = await command('health', ...endpoints).finish();
  t.is(code, 0);
  t.regex(`${lines[2]}`, /^node 3 +unhealthy .*behind: .*no space: the disk of node 3 is full/);
  t.is((await command('health', '--without', '2', ...endpoints).finish()).code, 1);
  t.is((await fetch(`${cluster.address(3).http}/readyz`)).status, 503);

  resize(disk, 1024);
  await cluster.caughtUp(3, (await put(0)).rev);
  await waitForLimit(cluster.singleNodeClient(3), null);
  t.notRegex(cluster.log(3), /fatal/);
});

smallDiskTest(
  'a joiner without room for the snapshot waits, and is promoted once it has',
  async (t) => {
    const started = await startOnSmallDisk(t, 1, 32, '2');
    const { cluster, client, disk } = started;
    const value = randomBytes(500_000);
    const grow = async (): Promise<number> => {
      for (let i = 0; i < 40; i += 1) await client.put(`junk/${i}`, value, TIMEOUT);
      await client.request('defrag', { dropHistory: true }, TIMEOUT);
      return (await client.status()).applied;
    };
    await grow();
    cluster.join(2, 1);
    await cluster.waitForLog(
      2,
      /no space for the snapshot .* needs [\d.]+ MiB, but [\d.]+ MiB are free/,
    );
    await waitForLimit(cluster.singleNodeClient(1), 'disk');
    // The waiting transfer must neither block writes nor keep the leader from compacting its log.
    const snapshot = await grow();
    await until(
      'compaction',
      () => client.status(),
      ({ first }) => first > snapshot - 20,
    );
    await t.throwsAsync(client.promoteMember(2), { code: 'NOT_READY' });

    // Now the snapshot and the database fit, but the node's next snapshot does not.
    resize(disk, 60);
    await cluster.caughtUp(2, (await client.status()).rev);
    await setTimeout(1000);
    t.is((await client.members()).members[1]?.role, 'learner');
    resize(disk, 512);
    await untilVoters(client, [1, 2]);
    t.notRegex(cluster.log(2), /fatal/);
  },
);

smallDiskTest(
  'a node serves, restarts and deletes on a disk that another program filled',
  async (t) => {
    const started = await startOnSmallDisk(t, 1, 64);
    const { cluster, client, disk } = started;
    const keys = Array.from({ length: 3000 }, (_, i) => `key/${i}`);
    await Promise.all(keys.map((key) => client.put(key, 'x'.repeat(1000), TIMEOUT)));
    fillDisk(join(disk, 'other'));
    await waitForLimit(client, 'disk');
    await t.throwsAsync(client.put('more', 1), { code: 'NO_SPACE' });

    for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
      await cluster.signal(1, signal);
      fillDisk(join(disk, 'other'));
      cluster.boot(1);
      await retryUntilDone(() => client.get('stock', TIMEOUT));
      await Promise.all(keys.splice(0, 1500).map((key) => client.delete(key, TIMEOUT)));
    }
    rmSync(join(disk, 'other'));
    await waitForLimit(client, null);
    await t.notThrowsAsync(client.put('more', 1));
    t.false((await client.get('key/2999')).found);
    t.notRegex(cluster.log(1), /fatal/);
  },
);

smallDiskTest('overwriting one key never fills a small disk', async (t) => {
  const started = await startOnSmallDisk(t, 1, 24);
  const value = randomBytes(100_000);
  for (let i = 0; i < 400; i += 1) await started.client.put('only', value, TIMEOUT);
  t.notRegex(started.cluster.log(1), /fatal|space\.full/);
});

test.serial(
  'a quota rejects writes until keys are deleted, and defrag shrinks the file',
  async (t) => {
    const settings = { db: { quotaBytes: 4_000_000 } };
    const cluster = await ProcessCluster.start({ nodes: 1, settings });
    t.teardown(() => cluster.close());
    const client = cluster.client();
    await retryUntilDone(() => client.put('stock', 12, TIMEOUT));
    const { keys, errors } = await writeUntilRejected(client, 50_000);
    t.deepEqual([keys.length, errors], [79, ['NO_SPACE rejected']]);
    await waitForLimit(client, 'quota');
    await Promise.all(keys.map((key) => client.delete(key)));
    await t.notThrowsAsync(client.put('more', randomBytes(50_000)));

    const { after } = await client.request('defrag', { dropHistory: true }, TIMEOUT);
    t.true((after as number) < 500_000);
    t.true(statSync(join(cluster.dataOf(1), 'db', 'data.mdb')).size < 1_000_000);
    await cluster.kill(1);
    cluster.boot(1);
    t.is((await retryUntilDone(() => client.get('stock', TIMEOUT)))?.value, 12);
  },
);
