/** Follows the changelog's steps from 0.9.0, the last release that has no secret, under load. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { PREVIOUS_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import type { Network } from '../conditions/network.ts';
import { canIsolate, isIsolated } from '../conditions/packet-network.ts';
import { packetTest } from '../conditions/packet-test.ts';
import type { ProcessCluster } from '../support/cluster.ts';
import { findCommand, raftmq, THIS_BUILD } from './command.ts';
import { LoadedCluster } from './loaded-cluster.ts';
import { findRelease, hasRelease, importLibrary } from './release.ts';
import { SharedDirectory } from './shared-directory.ts';

const test = testIf(hasRelease, 'the git history', { isSerial: true });
const release = hasRelease ? findRelease() : '';

function listFiles(directory: string): readonly string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' }).map(
    (name) => `${name} ${statSync(join(directory, name)).mtimeMs}`,
  );
}

/** Starts the node as an operator would who has not read the changelog. */
async function checkRefusal(t: ExecutionContext, nodes: ProcessCluster, id: number): Promise<void> {
  const before = listFiles(nodes.dataOf(id));
  const { code, output } = await nodes.runSecondProcess(id);
  t.is(code, 2, output);
  t.regex(output, /RAFTMQ_SECRET/);
  t.deepEqual(listFiles(nodes.dataOf(id)), before);
}

async function upgradeOpenCluster(t: ExecutionContext, network?: Network): Promise<void> {
  const binary = findCommand(release);
  const cluster = await LoadedCluster.start(t, undefined, { binary, ...(network && { network }) });
  await cluster.startApplication('released', {}, (await importLibrary(release)).connect);
  const secret = await raftmq('secret');
  await cluster.restartAll(`none,${secret}`, async (id) => {
    cluster.nodes.setBinary(id);
    if (network) await checkRefusal(t, cluster.nodes, id);
  });
  await cluster.startApplication('upgraded', { secret: `${secret},none` });
  await cluster.stopApplication('released');
  await cluster.restartAll(`${secret},none`);
  await cluster.restartAll(secret);
  await cluster.finish();
  t.deepEqual(await cluster.tryEachNode({ secret }), ['accepted']);
  t.deepEqual(await cluster.tryEachNode({}), ['UNAUTHORIZED']);
}

const OPEN_CLUSTER = 'an open cluster of 0.9.0 is upgraded and closed without a failed call';
if (hasRelease && (isIsolated() || canIsolate()))
  packetTest(OPEN_CLUSTER, upgradeOpenCluster, { hasSecret: false });
else test(`${OPEN_CLUSTER}, on loopback`, (t) => upgradeOpenCluster(t));

test('a cluster of 0.9.0 with key files is upgraded and rolled back without a secret', async (t) => {
  const cwd = temporaryDirectory(t);
  await raftmq('keys new', { cwd, build: release });
  await raftmq('keys add shop --role write', { cwd, build: release });
  const [binary, keys] = [findCommand(release), join(cwd, 'shop.key_secret')];
  // Without this setting, the last restart would enable a version that 0.9.0 rejects.
  const settings = { access: { keys: join(cwd, 'keys') }, clusterVersion: PREVIOUS_VERSION };
  const cluster = await LoadedCluster.start(t, undefined, { binary, settings });
  await cluster.startApplication('released', { keys }, (await importLibrary(release)).connect);
  await cluster.startApplication('upgraded', { keys });
  await cluster.restartAll(undefined, (id) => cluster.nodes.setBinary(id));
  t.deepEqual(await cluster.tryEachNode({}), ['UNAUTHORIZED']);
  await cluster.restartAll(undefined, (id) => cluster.nodes.setBinary(id, binary));
  await cluster.finish();
});

for (const method of ['stop', 'kill'] as const) {
  test(`a shared node of 0.9.0 is upgraded and rolled back, with takeovers after a ${method}`, async (t) => {
    const directory = new SharedDirectory(t, [release, THIS_BUILD]);
    await directory.deploy(release);
    for (const build of [release, THIS_BUILD]) await directory.startScript(build);
    for (const build of [THIS_BUILD, release, THIS_BUILD]) {
      await directory.deploy(build, method);
      if (build === THIS_BUILD) t.is(await directory.tryWithoutSecret(), 'UNAUTHORIZED');
    }
    await directory.finish();
  });
}
