import assert from 'node:assert/strict';
import { copyFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { eventually } from '../../support/wait.ts';
import { DOCUMENTS, type Installation } from './installation.ts';
import { RECIPE, ROUNDS, SECRET_FILE } from './recipe.ts';

type Step = (cluster: Installation) => Promise<void>;

/** This host stays a member throughout. */
const BACKUP_HOST = 2;

function firing(name: string): string {
  return `ALERTS{alertname="${name}", alertstate="firing"}`;
}

function listBackups(cluster: Installation): readonly string[] {
  const directory = join(cluster.host(BACKUP_HOST).path, 'lib/raftmq-backups');
  return readdirSync(directory)
    .sort()
    .map((name) => join(directory, name));
}

/** Adds the check that a step fires no alert, and leaves none pending. */
function withoutAlerts(step: Step): Step {
  return async (cluster) => {
    const startedAt = Date.now();
    await step(cluster);
    await cluster.check();
    await cluster.prometheus.waitUntilQuiet();
    assert.deepEqual(await cluster.prometheus.listFired(startedAt), []);
  };
}

async function install(cluster: Installation): Promise<void> {
  await cluster.workstation.run(RECIPE.createSecret);
  await cluster.updateApplication();
  cluster.configure([1, 2, 3]);
  for (const id of [1, 2, 3]) {
    const host = await cluster.prepare(id, { hasBackupVolume: id !== BACKUP_HOST });
    await host.run(RECIPE.start);
  }
  await cluster.host(1).run(`${RECIPE.check}\n${RECIPE.inspect}`);
  await using client = cluster.connect();
  for (const [i, document] of DOCUMENTS.entries()) await client.put(`documents/${i}`, document);
  cluster.prometheus.start();
}

/** The new host has everything but the secret. */
async function rejectOutsider(cluster: Installation): Promise<void> {
  const host = await cluster.prepare(4);
  cluster.hosts.delete(4);
  await host.run(`rm ${SECRET_FILE}`);
  await assert.rejects(
    host.run('raftmq get documents/0 --config /etc/raftmq.json'),
    /RAFTMQ_SECRET/,
  );
  await assert.rejects(host.run('systemctl start raftmq-backup'), /RAFTMQ_SECRET/);
  await host.run(`sed -i 's/10.0.0.3/10.0.0.4/g; s/"id":3/"id":4/' /etc/raftmq.json`);
  await host.run(RECIPE.start);
  const { code, output } = await host.waitForExit('raftmq@4');
  assert.equal(code, 2, output);
  assert.match(output, /RAFTMQ_SECRET/);
  assert.deepEqual(readdirSync(join(host.path, 'lib/raftmq')), []);
  await host.destroy();
}

async function missBackup(cluster: Installation): Promise<void> {
  await assert.rejects(cluster.host(BACKUP_HOST).run(RECIPE.check), /mount another volume/);
  assert.deepEqual(listBackups(cluster), []);
  await cluster.prometheus.waitFor(firing('RaftmqBackupMissing'));
}

async function takeBackups(cluster: Installation): Promise<void> {
  const host = cluster.host(BACKUP_HOST);
  host.mountBackupVolume();
  await using client = cluster.connect();
  const taken: unknown[] = [];
  for (let night = 1; night <= 20; night += 1) {
    await cluster.placeOrder(client);
    // The name of a backup has a resolution of one second.
    await sleep(1010 - (Date.now() % 1000));
    await host.run('systemctl start raftmq-backup');
    taken.push(listBackups(cluster).at(-1));
  }
  cluster.ordersInBackup = cluster.orders;
  assert.deepEqual(listBackups(cluster), taken.slice(-14));
  await cluster.prometheus.waitFor(firing('RaftmqBackupMissing'), 0);
}

async function replaceHost(cluster: Installation): Promise<void> {
  const { prometheus } = cluster;
  await cluster.host(3).destroy();
  await prometheus.waitFor('ALERTS{alertname="RaftmqNodeDown", instance="10.0.0.3:7401"}');
  await prometheus.waitFor('raftmq_is_leader == 1');
  await cluster.host(1).run(RECIPE.remove, 3);
  await prometheus.waitFor(
    'ALERTS{alertname="RaftmqMajorityAtRisk"} and on (job) max by (job) (raftmq_voters offset 3s) == 2',
  );
  await (await cluster.prepare(3)).run(RECIPE.start);
  await cluster.check();
  await prometheus.waitUntilQuiet();
}

/** The link of node 4 stays narrow until `members` and Prometheus have seen its transfer. */
async function grow(cluster: Installation): Promise<void> {
  const { prometheus } = cluster;
  cluster.configure([1, 2, 3, 4, 5]);
  const host = await cluster.prepare(4);
  host.throttle('400kbit');
  await host.run(RECIPE.start);
  await eventually(async () => {
    assert.match(await cluster.host(1).run(RECIPE.members), /4 +learner +receiving a snapshot/);
  }, 'members did not show the transfer');
  prometheus.setTargets([1, 2, 3, 4]);
  const instance = 'instance="10.0.0.4:7401"';
  await prometheus.waitFor(`ALERTS{alertname="RaftmqNodeBehind", ${instance}}`);
  await prometheus.waitFor(
    `ALERTS{alertname="RaftmqNodeBehind", ${instance}} unless on (instance) ALERTS{alertname="RaftmqNodeCutOff"}`,
  );
  host.throttle('10gbit');
  await (await cluster.prepare(5)).run(RECIPE.start);
}

async function shrink(cluster: Installation): Promise<void> {
  for (const id of [1, 5]) {
    await cluster.host(BACKUP_HOST).run(RECIPE.remove, id);
    await cluster.host(id).run(RECIPE.retire);
    cluster.hosts.delete(id);
    cluster.configure([...cluster.hosts.keys()]);
    await cluster.check();
  }
}

async function rotateSecret(cluster: Installation): Promise<void> {
  const { workstation, hosts, applicationSecret: previous } = cluster;
  const variables = await workstation.run(`${RECIPE.chooseSecrets}; echo "OLD=$OLD NEW=$NEW"`);
  for (const [index, round] of ROUNDS.entries()) {
    await workstation.runScript(`${variables}${round}\n${RECIPE.storeSecret}`);
    for (const host of hosts.values()) cluster.copySecret(host);
    if (index > 0) await cluster.updateApplication();
    for (const host of hosts.values()) {
      await host.run(RECIPE.restart);
      await cluster.check();
    }
  }
  await using client = cluster.connect({ secret: previous });
  await assert.rejects(client.get('orders'), { code: 'UNAUTHORIZED' });
}

async function useNamedKey(cluster: Installation): Promise<void> {
  const { workstation, hosts } = cluster;
  const changeKeys = async (command: string): Promise<void> => {
    await workstation.run(command);
    for (const host of hosts.values()) await cluster.copyKeys(host);
  };
  await changeKeys('raftmq keys add shop --role write');
  cluster.configure([...hosts.keys()], JSON.parse(RECIPE.keySettings));
  for (const host of hosts.values()) await host.run(RECIPE.restart);
  await using client = cluster.connect({ keys: join(workstation.path, 'home/shop.key_secret') });
  await cluster.placeOrder(client);
  await changeKeys('raftmq keys remove shop');
  await eventually(
    () => assert.rejects(client.get('orders'), { code: 'UNAUTHORIZED' }),
    'the nodes did not revoke the key',
  );
}

async function crashAll({ hosts, prometheus }: Installation): Promise<void> {
  for (const host of hosts.values()) await host.crash();
  // The metrics must be older than any range of the rules.
  await prometheus.waitFor('last_over_time(raftmq_node_info[25s])', 0);
  await prometheus.waitFor(firing('RaftmqNoLeader'));
  await prometheus.waitFor(firing('RaftmqNodeDown'), hosts.size);
}

/** Host 4 is lost, so its node is restored on a new one. */
async function restore(cluster: Installation): Promise<void> {
  const backup = listBackups(cluster).at(-1) as string;
  await cluster.host(4).destroy();
  for (const id of [2, 3]) await cluster.host(id).run(RECIPE.moveData);
  await cluster.prepare(4);
  cluster.configure([2, 3, 4], { cluster: 'orders-2' });
  for (const host of cluster.hosts.values()) {
    copyFileSync(backup, join(host.path, 'home/orders.backup'));
    await host.run(RECIPE.restore);
  }
  await cluster.host(4).run(RECIPE.check);
  cluster.orders = cluster.ordersInBackup;
  await cluster.check();
  await cluster.prometheus.waitUntilQuiet();
}

export const STEPS: Readonly<Record<string, Step>> = {
  'three hosts form a cluster with a secret': withoutAlerts(install),
  'a host without the secret cannot read, take a backup or start a node': rejectOutsider,
  'the backup service refuses the disk of the data, and an alert reports that': missBackup,
  'twenty nightly backups leave the newest 14, and stop no write': withoutAlerts(takeBackups),
  'a new host replaces a lost one, and the majority is at risk until then': replaceHost,
  'the cluster grows to five voters without an alert': withoutAlerts(grow),
  'the cluster shrinks to three voters without an alert': withoutAlerts(shrink),
  'three rounds rotate the secret without an alert': withoutAlerts(rotateSecret),
  'a named key works beside the secret until it is removed': withoutAlerts(useNamedKey),
  'an outage of all nodes keeps its alerts after their metrics have expired': crashAll,
  'a restore brings back the data of the last backup, and ends the alerts': restore,
};
