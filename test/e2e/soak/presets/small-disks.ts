/**
 * Three voters on small file systems of different sizes, which another program fills and frees. The
 * soak test runs this as one of its faults (faults/small-disks.ts). To run it alone:
 *
 *     unshare --user --map-root-user --mount node dist/test/e2e/soak/presets/small-disks.js [--seed S]
 */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { appendFileSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Client } from '../../../../lib/client/client.ts';
import { derivePrng } from '../../../../lib/sim/prng.ts';
import { until } from '../../../support/wait.ts';
import { ChannelTraffic } from '../channels/traffic.ts';
import { isFullDiskOutput, type LogEntry } from '../checks/logs.ts';
import { findBinary, Harness, parseFlags } from '../harness.ts';
import type { SupervisedCluster } from '../supervised-cluster.ts';

const DISK_MIB = [40, 64, 96];
/** The keys take 1 MB, which fits on every disk, while their history exceeds the smallest. */
const KEYS = 20;
const VALUE_BYTES = 50_000;
const JOBS_PER_STEP = 250;
const QUEUE = 'failing';
/** A node keeps 1 KiB of a reason, so a dead letter is far larger than its job. */
const REASON = 'the handler failed. '.repeat(200);
/** A round is a fixed amount of work, so that a busy computer writes as much as an idle one. */
const STEPS = 20;
const DEADLINE_MS = 30_000;
const PATIENTLY = { timeoutMs: DEADLINE_MS };
const SPACE_ERRORS: ReadonlySet<string> = new Set(['space.full', 'snapshot.no-space']);

const flags = parseFlags({
  seed: { type: 'string', default: '1' },
  build: { type: 'string', default: fileURLToPath(new URL('../../../../..', import.meta.url)) },
});
const random = derivePrng(Number(flags.seed), 'small disks');

/** Retries `request` until it succeeds, and fails with `what` at the deadline. */
function expect<T>(what: string, request: () => Promise<T>): Promise<T> {
  return until(what, request, () => true, DEADLINE_MS);
}

async function startCluster(harness: Harness): Promise<SupervisedCluster> {
  const binary = findBinary('--build', flags.build);
  const shape = { nodes: DISK_MIB.length, settings: { wal: {} } };
  const cluster = await harness.createCluster({ name: 'disks', binary, ...shape });
  const first = random.pick(cluster.members);
  for (const id of cluster.members) {
    const [path, mib] = [cluster.nodes.dataOf(id), DISK_MIB[(id + first) % DISK_MIB.length]];
    mkdirSync(path, { recursive: true });
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${mib}m,mode=700`, 'none', path]);
    harness.addCleanup(() => spawnSync('umount', ['-l', path]));
    cluster.overrides.set(id, { flags: [], expectedErrors: SPACE_ERRORS });
    harness.report.print(`node ${id} has a disk of ${mib} MiB`);
  }
  await cluster.startAll();
  return cluster;
}

/** Uses up a file system, as another program would. Returns a function that frees it again. */
function fill(directory: string): () => void {
  const [file, chunk] = [join(directory, 'other-program'), Buffer.alloc(1 << 20)];
  const fillUp = (): void => {
    for (let mib = 0; mib <= Math.max(...DISK_MIB); mib++) appendFileSync(file, chunk);
  };
  assert.throws(fillUp, { code: 'ENOSPC' });
  return () => rmSync(file);
}

/** Overwrites keys and publishes jobs. A full cluster may reject any of these writes. */
async function runLoad(client: Client): Promise<void> {
  const options = { timeoutMs: 1000 };
  const jobs = { queue: QUEUE, values: new Array(JOBS_PER_STEP).fill(0) };
  for (let step = 0; step < STEPS; step++) {
    const puts = Array.from({ length: KEYS }, (_, key) =>
      client.put(`load/${key}`, randomBytes(VALUE_BYTES), options),
    );
    await Promise.allSettled([...puts, client.request('queue.publish', jobs, options), sleep(100)]);
  }
}

async function checkReadsAndDeletes(client: Client, key: string): Promise<void> {
  assert.equal((await expect('a read', () => client.get(key))).value, key);
  await expect('a delete', () => client.delete(key));
  assert.equal((await expect('a read of the deleted key', () => client.get(key))).found, false);
  await expect('a read of dead letters', () => client.request('queue.dead', { queue: QUEUE }));
  await expect('a purge', () => client.request('queue.purge', { queue: QUEUE }));
}

/** Writes more than the largest disk holds, without adding data. No write may be rejected. */
async function checkOverwrites(client: Client): Promise<void> {
  const value = randomBytes(VALUE_BYTES);
  const rounds = (Math.max(...DISK_MIB) << 20) / (KEYS * VALUE_BYTES);
  const overwrite = async (_: unknown, key: number): Promise<void> => {
    for (let i = 0; i < rounds; i++) await client.put(`load/${key}`, value, PATIENTLY);
  };
  await Promise.all(Array.from({ length: KEYS }, overwrite));
}

/** Publishes until the disks are full. Workers that store results must then drain the backlog. */
async function checkBacklogDrains(client: Client): Promise<void> {
  const [queue, value] = [client.queue('backlog'), randomBytes(VALUE_BYTES)];
  const publish = async (): Promise<never> => {
    for (let i = 0; i < 1000; i++) await queue.publish(value, PATIENTLY);
    throw new Error('the disks accepted more jobs than they can hold');
  };
  const producers = Array.from({ length: 8 }, () => assert.rejects(publish, { code: 'NO_SPACE' }));
  await Promise.all(producers);
  const { ready } = await queue.info();
  const errors: unknown[] = [];
  const worker = queue.work(({ id }) => client.put(`results/${id}`, 'done', PATIENTLY), {
    concurrency: 8,
    onError: (error) => errors.push(error),
  });
  await queue.idle(PATIENTLY).finally(() => worker.close());
  assert.deepEqual([(await queue.info()).acknowledged, errors], [ready, []]);
}

/** Nothing but the freed space may help a node, so it is neither restarted nor defragmented. */
async function checkCatchUp(cluster: SupervisedCluster): Promise<void> {
  const { rev } = await expect('a write to succeed again', () => cluster.client.put('last', 0));
  for (const id of cluster.members) {
    const read = () => cluster.nodeClient(id).get('last', { read: 'stale', atLeast: rev });
    await expect(`node ${id} to catch up with rev ${rev}`, read);
  }
}

async function runRound(
  cluster: SupervisedCluster,
  channels: ChannelTraffic | null,
  fullIds: readonly number[],
): Promise<void> {
  const { client, nodes } = cluster;
  const key = `delete/${fullIds}`;
  await expect('a write before the disks are filled', () => client.put(key, key));
  // The line may be read after the disk is freed, so it is accepted until the node has caught up.
  const isIntended = (entry: LogEntry, id: number): boolean =>
    fullIds.includes(id) && isFullDiskOutput(entry);
  cluster.intended.push(isIntended);
  const frees = fullIds.map((id) => fill(nodes.dataOf(id)));
  try {
    await runLoad(client);
    await checkReadsAndDeletes(client, key);
    await channels?.audit();
  } finally {
    for (const free of frees) free();
  }
  await checkCatchUp(cluster);
  cluster.intended.splice(cluster.intended.indexOf(isIntended), 1);
}

await Harness.run(async (harness) => {
  const { report } = harness;
  const cluster = await startCluster(harness);
  const { client, members } = cluster;
  const { clusterVersion = 1 } = await until(
    'a cluster version with queues',
    () => client.status(),
    (status) => (status.clusterVersion ?? 1) >= 5,
  );
  report.progress(`the cluster runs version ${clusterVersion}`);
  await report.attempt('overwrites', () => checkOverwrites(client));
  await report.attempt('a backlog at the limit', () => checkBacklogDrains(client));
  await client.request('queue.configure', { queue: QUEUE, maxAttempts: 1 });
  let failures = 0;
  const fail = (): never => {
    failures += 1;
    throw new Error(REASON);
  };
  client.queue(QUEUE).work(fail, { concurrency: JOBS_PER_STEP });
  // Messages need no disk. Gaps are tolerated, because a busy computer can cause one.
  const channels = await ChannelTraffic.open(report, cluster, () => true);
  channels?.subscribe(client, 'first', 'a');
  for (const fullIds of [[], [random.pick(members)], members]) {
    await report.attempt(`full disks [${fullIds}]`, () => runRound(cluster, channels, fullIds));
    report.progress(`full disks [${fullIds}]: the handler has failed ${failures} times so far`);
  }
  assert.ok(failures > 0, 'the worker ran no job, so there were no dead letters');
});
