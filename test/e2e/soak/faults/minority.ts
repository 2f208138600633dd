/** Faults of a single node, during which writes must pause for no longer than a failover. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmdirSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../../support/wait.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import type { Fault, Soak } from '../context.ts';
import type { SupervisedCluster } from '../supervised-cluster.ts';
import { MEMBERSHIP_WARNINGS } from './members.ts';

/** A silent leader is replaced after up to one maximum election timeout, or two after a split vote. */
const FAILOVER_MS = 2 * 600;
const WRITE_INTERVAL_MS = 10;
/** Long enough for the load to use up the reserve and the preallocated log of a full node. */
const FULL_MS = 15_000;
const FILLS_MAX = 3;
const AMPLE_BYTES = 4 * 2 ** 30;
const TINY_BYTES = 8 << 20;
const SPACE_ERRORS: ReadonlySet<string> = new Set(['space.full', 'snapshot.no-space']);

/** Runs `task` while writing continuously, and describes the longest pause of those writes. */
async function measurePause({ kv, load }: Soak, task: () => Promise<void>) {
  let isDone = false;
  let longestMs = 0;
  const write = async (): Promise<void> => {
    while (!isDone) {
      const startedAt = performance.now();
      await retryUntilDone(() => kv.cluster.client.put('pause', startedAt));
      longestMs = Math.max(longestMs, Math.round(performance.now() - startedAt));
      await sleep(WRITE_INTERVAL_MS);
    }
  };
  const finished = task().finally(() => {
    isDone = true;
  });
  await Promise.all([write(), finished]);
  const outcome = `writes paused for ${longestMs} ms`;
  assert.ok(!load.isTimed || longestMs <= FAILOVER_MS, `${outcome}; the limit is ${FAILOVER_MS}`);
  return outcome;
}

async function untilReady(cluster: SupervisedCluster, id: number): Promise<void> {
  const { nodes, recoveryTimeoutMs } = cluster;
  const probe = async (): Promise<string> => {
    const response = await fetch(`${nodes.address(id).http}/readyz`).catch(() => null);
    return (await response?.text()) ?? 'no response';
  };
  await until(`node ${id} to be ready`, probe, (text) => text === 'ok', recoveryTimeoutMs);
}

/** Runs `task` with the spare node's data on a file system of its own, and then removes that node. */
async function withSpareDisk(
  cluster: SupervisedCluster,
  bytes: number,
  task: (id: number, path: string) => Promise<string>,
): Promise<string> {
  const [id, path] = [cluster.spare, mkdtempSync(join(tmpdir(), 'raftmq-disk-'))];
  const unmount = (): void => {
    spawnSync('umount', ['-l', path]);
    rmdirSync(path);
  };
  process.once('exit', unmount);
  try {
    const { status } = spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${bytes}`, 'none', path]);
    if (status !== 0) return 'skipped, because mounting a tmpfs requires root';
    cluster.overrides.set(id, { flags: ['--data', path], expectedErrors: SPACE_ERRORS });
    return await task(id, path);
  } finally {
    if (cluster.members.includes(id)) await cluster.remove(id);
    cluster.overrides.delete(id);
    process.off('exit', unmount);
    unmount();
  }
}

/** Resizes the file system, so that `bytes` are free. The node may take some of them meanwhile. */
function setFreeBytes(path: string, bytes: number): void {
  const resize = (): boolean => {
    const { blocks, bfree, bsize } = statfsSync(path);
    const size = (blocks - bfree) * bsize + bytes;
    return spawnSync('mount', ['-o', `remount,size=${size}`, path]).status === 0;
  };
  assert.ok(Array.from({ length: 20 }).some(resize), `cannot resize ${path}`);
}

/**
 * Fills the leader's disk, and expects another leader. A node whose data has shrunk can make room by
 * replacing its snapshot, log and database file. Its disk is then no longer full, and is filled again.
 */
async function fillUntilReplaced(
  cluster: SupervisedCluster,
  id: number,
  path: string,
): Promise<void> {
  for (let fills = 1; fills <= FILLS_MAX; fills += 1) {
    // This is far less than the node keeps free, but lets a write in progress finish.
    setFreeBytes(path, TINY_BYTES);
    await sleep(FULL_MS);
    if ((await cluster.leader()) !== id) return;
    const { bfree, bsize } = statfsSync(path);
    assert.ok(bfree * bsize > TINY_BYTES, `node ${id} still leads with a full disk`);
  }
  assert.fail(`node ${id} still leads after its disk was filled ${FILLS_MAX} times`);
}

function fillLeaderDisk(soak: Soak): Promise<string> {
  const { cluster } = soak.kv;
  return withSpareDisk(cluster, AMPLE_BYTES, async (id, path) => {
    await cluster.add(id);
    await untilReady(cluster, id);
    await retryUntilDone(() => cluster.client.transfer(id));
    const pause = await measurePause(soak, async () => {
      await fillUntilReplaced(cluster, id, path);
      setFreeBytes(path, AMPLE_BYTES);
      await untilReady(cluster, id);
    });
    return `kv node ${id} was the leader, and caught up afterwards; ${pause}`;
  });
}

function joinWithoutRoom(soak: Soak): Promise<string> {
  const { cluster } = soak.kv;
  return withSpareDisk(cluster, TINY_BYTES, async (id) => {
    // Clients avoid a node that has not learned the cluster ID, so only its log shows its state.
    const expectReport = async (start: () => unknown): Promise<void> => {
      const reported = cluster.nextEntry(
        (node, { event }) => node === id && SPACE_ERRORS.has(event),
        cluster.recoveryTimeoutMs,
      );
      await start();
      assert.ok(await reported, `node ${id} did not report its lack of space`);
    };
    const pause = await measurePause(soak, async () => {
      await expectReport(() => cluster.join(id));
      await cluster.nodes.signal(id, 'SIGKILL');
      await expectReport(() => cluster.start(id));
      await sleep(FULL_MS / 3);
      const { members } = await retryUntilDone(() => cluster.client.members());
      assert.equal(members.find((member) => member.id === id)?.role, 'learner');
    });
    return `kv node ${id} remained a learner; ${pause}`;
  });
}

const SPACE_WARNINGS = [
  ...MEMBERSHIP_WARNINGS,
  'database.note',
  'record.stopped',
  'snapshot.again',
  'snapshot.failed',
  'snapshot.interrupted',
  'snapshot.lost',
  'space.follower',
  'space.low',
];
const ALONE = { lane: 'members', isExclusive: true, isTimed: true } as const;

export const faults: readonly Fault[] = [
  { name: 'full disk', ...ALONE, warnings: SPACE_WARNINGS, inject: fillLeaderDisk },
  { name: 'joiner without space', ...ALONE, warnings: SPACE_WARNINGS, inject: joinWithoutRoom },
  {
    name: 'rolling restart by /readyz',
    ...ALONE,
    async inject(soak) {
      const { cluster } = soak.kv;
      for (const id of cluster.members) await untilReady(cluster, id);
      return measurePause(soak, async () => {
        for (const id of cluster.members) {
          await cluster.nodes.signal(id, 'SIGTERM');
          cluster.start(id);
          await untilReady(cluster, id);
        }
      });
    },
  },
];
