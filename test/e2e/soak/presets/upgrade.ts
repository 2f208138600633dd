import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  NEWEST_VERSION,
  PREVIOUS_VERSION,
} from '../../../../lib/raft/membership/cluster-version.ts';
import { until } from '../../../support/wait.ts';
import { type ProcessCluster, retryUntilDone } from '../../support/cluster.ts';
import { RollingUpgrade } from '../../support/rolling.ts';
import { auditWrites } from '../checks/replicas.ts';
import { exitWithUsage, findBinary, Harness, parseFlags, parsePositive } from '../harness.ts';
import { UpgradedCron } from '../queues/upgraded-cron.ts';
import { UpgradedWorkers } from '../queues/upgraded-workers.ts';
import type { Report } from '../report.ts';
import type { SupervisedCluster } from '../supervised-cluster.ts';
import { type Runtime, upgradeMachine } from './upgrade-machine.ts';

/**
 * Tests a rolling upgrade from the last release of raftmq, with real processes under load. Three nodes
 * start with the build at PATH and are restarted one at a time with this build. One node is rolled
 * back along the way, which must work until the cluster enables a new version and must fail
 * afterwards. Workers of both builds' libraries must run jobs after every step. Finally,
 * queues must work, and every acknowledged write must be on every node.
 *
 * `--node` names the Node.js that runs the nodes of the old build. `--machine` upgrades an embedded
 * machine instead of the database.
 *
 *     npm run upgrade -- --from PATH [--node PATH] [--machine] [--leader first|last] [--outstanding 16]
 */
const flags = parseFlags({
  from: { type: 'string' },
  node: { type: 'string', default: process.execPath },
  machine: { type: 'boolean', default: false },
  leader: { type: 'string', default: 'last' },
  outstanding: { type: 'string', default: '16' },
});
const older: Runtime = { binary: findBinary('--from', flags.from), execPath: flags.node };
const olderNode = spawnSync(flags.node, ['--version'], { encoding: 'utf8' });
if (olderNode.status !== 0)
  exitWithUsage(`--node must be an executable of Node.js, but it is "${flags.node}"`);
const outstanding = parsePositive('--outstanding', flags.outstanding);
if (flags.leader !== 'first' && flags.leader !== 'last')
  exitWithUsage('--leader must be first or last');

await Harness.run(async (harness) => {
  const { report } = harness;
  report.printFields('Node.js', { old: olderNode.stdout.trim(), new: process.version });
  if (flags.machine) return await upgradeMachine(harness, older);
  // Frequent snapshots make a restarted node install one that the other build created.
  const settings = { snapshot: { everyEntries: 200, keepEntries: 0 } };
  const cluster = await harness.createCluster({ name: 'kv', nodes: 3, settings });
  const { nodes } = cluster;
  for (const id of cluster.members) nodes.setBinary(id, older.binary, older.execPath);
  await cluster.startAll();
  const rolling = new RollingUpgrade(nodes, nodes.load(outstanding, nodes.client(), 5));
  const workers = await UpgradedWorkers.start(report, cluster, older.binary);
  report.printFields('old cluster', { jobs: await workers.waitForJobs() });
  const oldVersion = Math.max(...(await fetchVersions(cluster)).map(Number));
  const cron = await UpgradedCron.start(report, cluster.client);
  await upgrade(report, cluster, rolling, async () => ({
    ...(await workers.waitForJobs()),
    cron_ticks: await cron.waitForTicks(),
  }));
  if (oldVersion === NEWEST_VERSION) await checkLateRollback(report, rolling);
  else await checkRollbackRejected(report, rolling);
  await report.attempt('workers', () => workers.finish(cluster.client));
  await report.attempt('queues', () => checkQueues(report, cluster));
  await auditWrites(report, cluster, rolling.load);
});

/** Upgrades each node in turn. The first is rolled back and upgraded again. */
async function upgrade(
  report: Report,
  supervised: SupervisedCluster,
  rolling: RollingUpgrade,
  waitForJobs: () => Promise<object>,
): Promise<void> {
  const { cluster } = rolling;
  const leader = await supervised.leader();
  const followers = cluster.ids.filter((id) => id !== leader);
  const order = flags.leader === 'first' ? [leader, ...followers] : [...followers, leader];
  const [first = 1] = order;
  let lastAt = 0;
  const restart = async (label: string, id: number, runtime?: Runtime): Promise<void> => {
    const gap = await rolling.restart(id, () => {
      cluster.setBinary(id, runtime?.binary, runtime?.execPath);
      lastAt = performance.now();
    });
    report.printFields(label, {
      node: id,
      gap_ms: Math.round(gap),
      versions: await fetchVersions(supervised),
      jobs: await waitForJobs(),
    });
  };
  for (const id of order) {
    await restart('upgraded', id);
    if (id !== first) continue;
    await restart('rolled back', id, older);
    await restart('upgraded again', id);
    await retryUntilDone(() => cluster.client().transfer(id));
    const last = order.at(-1) ?? id;
    await restart('old build restarted under an upgraded leader', last, older);
    report.printFields('snapshots', {
      installed: cluster.ids.map((node) => countSnapshotInstalls(cluster, node)),
    });
  }
  for (const id of cluster.ids) await rolling.waitForVersion(id, NEWEST_VERSION);
  report.printFields('new version enabled', {
    after_start_of_the_last_ms: Math.round(performance.now() - lastAt),
    versions: await fetchVersions(supervised),
    jobs: await waitForJobs(),
  });
}

/** Without a new cluster version, a node can return to the old build even after all were upgraded. */
async function checkLateRollback(report: Report, rolling: RollingUpgrade): Promise<void> {
  const [id = 1] = rolling.cluster.ids;
  const gap = await rolling.restart(id, () =>
    rolling.cluster.setBinary(id, older.binary, older.execPath),
  );
  report.printFields('rolled back after the upgrade', { node: id, gap_ms: Math.round(gap) });
  await rolling.restart(id, () => rolling.cluster.setBinary(id));
}

/**
 * Checks that neither the old build nor a version-pinned new build starts or changes the node's
 * identity file.
 */
async function checkRollbackRejected(report: Report, rolling: RollingUpgrade): Promise<void> {
  const { cluster, load } = rolling;
  const [id = 1] = cluster.ids;
  await cluster.signal(id, 'SIGTERM');
  const identity = (): string => readFileSync(join(cluster.dataOf(id), 'identity.json'), 'utf8');
  const before = identity();
  cluster.setBinary(id, older.binary, older.execPath);
  const old = await cluster.runSecondProcess(id);
  report.printFields('old build', { code: old.code, output: lastLine(old.output) });
  cluster.setBinary(id);
  const pinned = await cluster.runSecondProcess(id, '--clusterVersion', `${PREVIOUS_VERSION}`);
  report.printFields('new build with a pinned version', {
    code: pinned.code,
    output: lastLine(pinned.output),
  });
  if (old.code === 0 || pinned.code === 0)
    report.fail('late rollback', 'a node did not refuse to start');
  if (identity() !== before) report.fail('late rollback', `identity.json changed from ${before}`);
  cluster.boot(id);
  await rolling.waitForCatchUp(id);
  await load.waitForAcks(100);
}

/** Checks that a client from before the upgrade can pass a job through a queue. */
async function checkQueues(report: Report, { client }: SupervisedCluster): Promise<void> {
  const queue = client.queue<string>('upgraded');
  await retryUntilDone(() => queue.publish('job', { once: 'job' }));
  const values = new Set<string>();
  const worker = queue.work(({ value }) => values.add(value));
  const { published, acknowledged } = await until(
    'the job to be acknowledged',
    () => queue.info(),
    (info) => info.acknowledged > 0,
  );
  await worker.close();
  assert.deepEqual([published, ...values], [1, 'job']);
  report.printFields('queues', { published, acknowledged });
}

/** Returns the number of snapshots that a node has installed. */
function countSnapshotInstalls(cluster: ProcessCluster, id: number): number {
  return cluster.log(id).split('"event":"snapshot.install"').length - 1;
}

function lastLine(output: string): string {
  return output.trim().split('\n').at(-1) ?? '';
}

async function fetchVersions(cluster: SupervisedCluster): Promise<readonly (number | null)[]> {
  const all = await Promise.all(cluster.members.map((id) => cluster.status(id)));
  return all.map((status) => status?.clusterVersion ?? null);
}
