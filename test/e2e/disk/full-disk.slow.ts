import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { findRunningNodes } from '../../../lib/storage/data-dir/nodes.ts';
import { TEMP_SNAPSHOT_FILE } from '../../../lib/storage/snapshot/format.ts';
import { testIf } from '../../support/prerequisite.ts';
import { runLength } from '../../support/run-length.ts';
import { eventually } from '../../support/wait.ts';
import { ProcessCluster, retryUntilDone } from '../support/cluster.ts';
import { canMount, type FileSystem, mountDisk } from '../support/filled-disk.ts';

const TIMEOUT = { timeoutMs: 30_000 };
const KEYS = 3000;
const VALUE = 'x'.repeat(500);

/** Starts a cluster that holds `KEYS` keys and a snapshot, on a disk that is not yet full. */
async function start(t: ExecutionContext, fileSystem: FileSystem, nodes: number, mibs?: number) {
  const raft = nodes > 1 ? { election: [1500, 3000], diskStall: 20_000 } : { diskStall: 20_000 };
  // Small segments make the log run into the full disk after a few hundred deletes.
  const settings = { raft, wal: { segmentBytes: 65_536 }, client: { valueBytes: 4096 } };
  const cluster = await ProcessCluster.start({ nodes, settings, deferStart: true });
  const fill = mountDisk(t, cluster, fileSystem, mibs);
  const client = cluster.ensureRunning().client();
  await retryUntilDone(() => client.put('stock', 12, TIMEOUT));
  const keys = Array.from({ length: KEYS }, (_, i) => `key/${i}`);
  const puts = await Promise.all(keys.map((key) => client.put(key, VALUE, TIMEOUT)));
  const rev = Math.max(...puts.map((put) => put.rev));
  for (const id of cluster.ids) {
    await (await cluster.caughtUp(id, rev)).request('defrag', {}, TIMEOUT);
  }
  let deleted = 0;

  /** Checks that the keys are readable, deletes `count` of them one by one, and checks the rest. */
  const readAndDelete = async (count: number): Promise<void> => {
    const stock = await retryUntilDone(() => client.get('stock', TIMEOUT)).catch((cause) => {
      throw new Error(`cannot read from the cluster:\n${cluster.allLogs()}`, { cause });
    });
    t.is(stock.value, 12);
    if (deleted > 0) t.false((await client.get(`key/${deleted - 1}`, TIMEOUT)).found);
    t.is((await client.get(`key/${deleted}`, TIMEOUT)).value, VALUE);
    for (const end = deleted + count; deleted < end; deleted += 1) {
      await client.delete(`key/${deleted}`, TIMEOUT);
    }
    for (const id of cluster.ids) t.not(cluster.pid(id), null, cluster.log(id).slice(-2000));
  };
  const reserve = join(cluster.dataOf(1), 'wal', 'reserve');
  return { cluster, client, fill, readAndDelete, reserve };
}

/** Restarts node 1 as if its host had lost power. */
async function reboot(cluster: ProcessCluster): Promise<void> {
  await cluster.kill(1);
  const marker = join(cluster.dataOf(1), 'db', 'shutdown-marker');
  const rebooted = readFileSync(marker, 'utf8').replace(/"boot":"./, '"boot":"x');
  writeFileSync(marker, rebooted, { flag: 'r+' });
  cluster.boot(1);
}

const FILE_SYSTEMS = canMount('ext4') ? (['ext4', 'tmpfs'] as const) : (['tmpfs', 'ext4'] as const);

for (const fileSystem of FILE_SYSTEMS.slice(0, runLength(1, 2))) {
  const prerequisite = `root on Linux, to mount ${fileSystem} and to run as another user`;
  const diskTest = testIf(canMount(fileSystem), prerequisite, { isSerial: true });

  for (const [subject, nodes] of [
    ['a node restarts, reads and deletes', 1],
    ['three nodes restart, read and delete', 3],
  ] as const) {
    diskTest(`${subject} while a runaway logger keeps ${fileSystem} full`, async (t) => {
      const { cluster, client, fill, readAndDelete, reserve } = await start(t, fileSystem, nodes);
      const stopLogger = await fill();
      await readAndDelete(270);
      for (const signal of ['SIGTERM', 'SIGKILL', 'SIGKILL', 'SIGTERM'] as const) {
        const codes = await Promise.all(cluster.ids.map((id) => cluster.signal(id, signal)));
        if (signal === 'SIGTERM') t.deepEqual(new Set(codes), new Set([0]), cluster.allLogs());
        cluster.ensureRunning();
        await readAndDelete(20);
      }
      t.is(findRunningNodes(cluster.data).length, nodes);
      t.false(existsSync(reserve), 'the log has needed its reserve');

      await stopLogger();
      rmSync(join(cluster.data, 'syslog'));
      await eventually(() => client.put('more', 1, TIMEOUT));
      await eventually(() => existsSync(reserve));
      for (const id of cluster.ids) t.notRegex(cluster.log(id), /fatal|database\.note/);
    });
  }

  diskTest(`a node rebuilds its database after a reboot while ${fileSystem} is full`, async (t) => {
    const { cluster, fill, readAndDelete } = await start(t, fileSystem, 1);
    await fill();
    await readAndDelete(50);
    await reboot(cluster);
    await readAndDelete(50);
    t.regex(cluster.log(1), /discarded the database/);
  });

  diskTest(
    `a rebuild keeps its file although the start frees space on ${fileSystem}`,
    async (t) => {
      const { cluster, fill, readAndDelete } = await start(t, fileSystem, 1);
      const unfinishedSnapshot = join(cluster.dataOf(1), 'snapshots', TEMP_SNAPSHOT_FILE);
      writeFileSync(unfinishedSnapshot, Buffer.alloc(32 << 20));
      // The logger is too slow to take the freed space before the node measures it.
      const stopLogger = await fill();
      await stopLogger();
      await using file = await open(join(cluster.dataOf(1), 'db', 'data.mdb'));
      await reboot(cluster);
      await readAndDelete(1);
      t.false(existsSync(unfinishedSnapshot));
      t.regex(cluster.log(1), /discarded the database/);
      t.is((await file.stat()).nlink, 1, 'the file was not removed');
    },
  );

  diskTest(`a node rebuilds a database that has shrunk while ${fileSystem} is full`, async (t) => {
    const { cluster, client, fill, readAndDelete } = await start(t, fileSystem, 1, 512);
    for (let batch = 0; batch < 20; batch += 1) {
      const keys = Array.from({ length: 500 }, (_, i) => `bulk/${batch}/${i}`);
      await Promise.all(keys.map((key) => client.put(key, VALUE.repeat(7), TIMEOUT)));
    }
    await client.request('defrag', {}, TIMEOUT);
    const { length } = cluster.log(1);
    await client.request('delete.range', { prefix: 'bulk/' }, TIMEOUT);
    await eventually(() =>
      /database\.defragmented.*snapshot\.taken/s.test(cluster.log(1).slice(length)),
    );
    await fill();
    await reboot(cluster);
    await readAndDelete(50);
    t.regex(cluster.log(1), /discarded the database/);
  });

  diskTest(
    `a node takes over the reserve of release 0.5 while ${fileSystem} is full`,
    async (t) => {
      const { cluster, fill, readAndDelete, reserve } = await start(t, fileSystem, 1);
      await cluster.signal(1, 'SIGTERM');
      const oldReserve = join(cluster.dataOf(1), 'reserve');
      renameSync(reserve, oldReserve);
      await fill();
      cluster.boot(1);
      await readAndDelete(270);
      t.false(existsSync(oldReserve));
    },
  );
}
