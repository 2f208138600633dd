import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { NEWEST_VERSION, OLDEST_VERSION } from '../../lib/raft/membership/cluster-version.ts';
import { retryUntilDone, TestCluster } from './cluster.ts';
import { orNull } from './members.ts';
import { RollingUpgrade } from './rolling.ts';

/**
 * A rolling upgrade from another build of raftmq, with real processes under load: three nodes run the
 * program at PATH, and one after the other is stopped and comes back with this one. On the way one
 * goes back to the older program, which works as long as the cluster has not switched over; after it
 * that is refused by name. In the end every acknowledged write must be on every node.
 *
 *     npm run upgrade -- --from PATH [--leader first|last] [--outstanding 16]
 *
 * @returns 0 if nothing was lost and what must be refused was refused.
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
    process.stderr.write('--from PATH: the directory of another build, with its dist/ in it\n');
    return 2;
  }
  if (values.leader !== 'first' && values.leader !== 'last') {
    process.stderr.write('--leader: allowed is first or last\n');
    return 2;
  }
  // small enough for a node that was away to need a snapshot, which one program makes for the other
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
    const isRefused = await goBack(rolling, older);
    await rolling.load.close();
    const faults = await cluster.verifyWrites(rolling.load);
    for (const fault of faults.slice(0, 20)) process.stdout.write(`LOST ${fault}\n`);
    const { acknowledged, unknown, rejected } = rolling.load;
    say('writes', {
      acknowledged: acknowledged.size,
      unknown: unknown.size,
      rejected: rejected.size,
      lost: faults.length,
    });
    return faults.length === 0 && isRefused ? 0 : 1;
  } catch (reason) {
    process.stdout.write(`${cluster.allLogs()}\n`);
    throw reason;
  } finally {
    await cluster.close();
  }
}

/** One node after the other, with one that goes back and forth once on the way. */
async function upgrade(
  rolling: RollingUpgrade,
  older: string,
  leaderFirst: boolean,
): Promise<void> {
  const { cluster } = rolling;
  const order = await rolling.restartOrder(leaderFirst);
  const [first = 1] = order;
  let lastAt = 0;
  const restart = async (what: string, id: number, program?: string): Promise<void> => {
    const gap = await rolling.restart(id, () => {
      cluster.setBinary(id, program);
      lastAt = performance.now();
    });
    say(what, { node: id, gap_ms: Math.round(gap), versions: await versionsOf(cluster) });
  };
  for (const id of order) {
    await restart('newer', id);
    if (id !== first) continue;
    await restart('back to the older', id, older);
    await restart('newer again', id);
    await retryUntilDone(() => cluster.client().transfer(id));
    const last = order.at(-1) ?? id;
    await restart('older, with a newer leader', last, older);
    say('snapshots', { installed: cluster.ids.map((one) => installedBy(cluster, one)) });
  }
  for (const id of cluster.ids) await rolling.waitForVersion(id, NEWEST_VERSION);
  say('switched over', {
    after_start_of_the_last_ms: Math.round(performance.now() - lastAt),
    versions: await versionsOf(cluster),
  });
}

/** The older program, and this one held back, do not start any more; nothing of the data changes. */
async function goBack(rolling: RollingUpgrade, older: string): Promise<boolean> {
  const { cluster, load } = rolling;
  const [id = 1] = cluster.ids;
  await cluster.signal(id, 'SIGTERM');
  const identity = (): string => readFileSync(join(cluster.dataOf(id), 'identity.json'), 'utf8');
  const before = identity();
  cluster.setBinary(id, older);
  const refused = await cluster.runSecondProcess(id);
  say('the older program', { code: refused.code, says: lastLine(refused.output) });
  cluster.setBinary(id);
  const held = await cluster.runSecondProcess(id, '--clusterVersion', `${OLDEST_VERSION}`);
  say('this one held back', { code: held.code, says: lastLine(held.output) });
  const isSame = identity() === before;
  cluster.boot(id);
  await rolling.waitForCatchUp(id);
  await load.waitForAcks(100);
  return isSame && refused.code !== 0 && held.code !== 0;
}

/** How often a node has replaced its database by a snapshot. */
function installedBy(cluster: TestCluster, id: number): number {
  return cluster.log(id).split('"event":"snapshot.install"').length - 1;
}

function lastLine(output: string): string {
  return output.trim().split('\n').at(-1) ?? '';
}

async function versionsOf(cluster: TestCluster): Promise<readonly (number | null)[]> {
  const all = await Promise.all(
    cluster.ids.map((id) => orNull(cluster.singleNodeClient(id).status({ timeoutMs: 2000 }))),
  );
  return all.map((status) => (status ? (status.clusterVersion ?? OLDEST_VERSION) : null));
}

function say(what: string, fields: object): void {
  process.stdout.write(`${what}: ${JSON.stringify(fields)}\n`);
}

process.exit(await main());
