import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { NEWEST_VERSION, OLDEST_VERSION } from '../../lib/raft/membership/cluster-version.ts';
import { retryUntilDone, TestCluster } from './cluster.ts';
import { orNull } from './members.ts';
import { RollingUpgrade } from './rolling.ts';

/**
 * Tests a rolling upgrade from another build of raftmq, with real processes under load. Three nodes
 * start with the build at PATH and are restarted one at a time with this build. One node is rolled
 * back along the way, which must work until the cluster enables the new version and must fail
 * afterwards. Finally, every acknowledged write must be on every node.
 *
 *     npm run upgrade -- --from PATH [--leader first|last] [--outstanding 16]
 *
 * @returns 0 if no write was lost and the late rollback was rejected.
 */
async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      from: { type: 'string' },
      leader: { type: 'string', default: 'last' },
      outstanding: { type: 'string', default: '16' },
    },
  });
  const older = resolve(values.from ?? '.', 'dist/lib/cli/main.js');
  if (values.from === undefined || !existsSync(older)) {
    process.stderr.write('--from must be the directory of another build, containing dist/\n');
    return 2;
  }
  if (values.leader !== 'first' && values.leader !== 'last') {
    process.stderr.write('--leader must be first or last\n');
    return 2;
  }
  // Frequent snapshots make a restarted node install one that the other build created.
  const snapshot = { everyEntries: 200, keepEntries: 0 };
  const cluster = await TestCluster.start({ nodes: 3, binary: older, settings: { snapshot } });
  try {
    const client = cluster.client();
    await cluster.leader();
    const rolling = new RollingUpgrade(
      cluster,
      cluster.load(Number(values.outstanding), client, 5),
    );
    await upgrade(rolling, older, values.leader === 'first');
    const isRejected = await checkRollbackRejected(rolling, older);
    await rolling.load.close();
    const discrepancies = await cluster.verifyWrites(rolling.load);
    for (const discrepancy of discrepancies.slice(0, 20))
      process.stdout.write(`LOST ${discrepancy}\n`);
    const { acknowledged, unknown, rejected } = rolling.load;
    report('writes', {
      acknowledged: acknowledged.size,
      unknown: unknown.size,
      rejected: rejected.size,
      lost: discrepancies.length,
    });
    return discrepancies.length === 0 && isRejected ? 0 : 1;
  } catch (reason) {
    process.stdout.write(`${cluster.allLogs()}\n`);
    throw reason;
  } finally {
    await cluster.close();
  }
}

/** Upgrades each node in turn. The first is rolled back and upgraded again. */
async function upgrade(
  rolling: RollingUpgrade,
  older: string,
  leaderFirst: boolean,
): Promise<void> {
  const { cluster } = rolling;
  const order = await rolling.restartOrder(leaderFirst);
  const [first = 1] = order;
  let lastAt = 0;
  const restart = async (label: string, id: number, program?: string): Promise<void> => {
    const gap = await rolling.restart(id, () => {
      cluster.setBinary(id, program);
      lastAt = performance.now();
    });
    report(label, { node: id, gap_ms: Math.round(gap), versions: await fetchVersions(cluster) });
  };
  for (const id of order) {
    await restart('upgraded', id);
    if (id !== first) continue;
    await restart('rolled back', id, older);
    await restart('upgraded again', id);
    await retryUntilDone(() => cluster.client().transfer(id));
    const last = order.at(-1) ?? id;
    await restart('old build restarted under an upgraded leader', last, older);
    report('snapshots', {
      installed: cluster.ids.map((node) => countSnapshotInstalls(cluster, node)),
    });
  }
  for (const id of cluster.ids) await rolling.waitForVersion(id, NEWEST_VERSION);
  report('new version enabled', {
    after_start_of_the_last_ms: Math.round(performance.now() - lastAt),
    versions: await fetchVersions(cluster),
  });
}

/**
 * Checks that neither the old build nor a version-pinned new build starts or changes the node's
 * identity file.
 */
async function checkRollbackRejected(rolling: RollingUpgrade, older: string): Promise<boolean> {
  const { cluster, load } = rolling;
  const [id = 1] = cluster.ids;
  await cluster.signal(id, 'SIGTERM');
  const identity = (): string => readFileSync(join(cluster.dataOf(id), 'identity.json'), 'utf8');
  const before = identity();
  cluster.setBinary(id, older);
  const old = await cluster.runSecondProcess(id);
  report('old build', { code: old.code, output: lastLine(old.output) });
  cluster.setBinary(id);
  const pinned = await cluster.runSecondProcess(id, '--clusterVersion', `${OLDEST_VERSION}`);
  report('new build with a pinned version', { code: pinned.code, output: lastLine(pinned.output) });
  const isSame = identity() === before;
  cluster.boot(id);
  await rolling.waitForCatchUp(id);
  await load.waitForAcks(100);
  return isSame && old.code !== 0 && pinned.code !== 0;
}

/** Returns the number of snapshots that a node has installed. */
function countSnapshotInstalls(cluster: TestCluster, id: number): number {
  return cluster.log(id).split('"event":"snapshot.install"').length - 1;
}

function lastLine(output: string): string {
  return output.trim().split('\n').at(-1) ?? '';
}

async function fetchVersions(cluster: TestCluster): Promise<readonly (number | null)[]> {
  const all = await Promise.all(
    cluster.ids.map((id) => orNull(cluster.singleNodeClient(id).status({ timeoutMs: 2000 }))),
  );
  return all.map((status) => (status ? (status.clusterVersion ?? OLDEST_VERSION) : null));
}

function report(label: string, fields: object): void {
  process.stdout.write(`${label}: ${JSON.stringify(fields)}\n`);
}

process.exit(await main());
