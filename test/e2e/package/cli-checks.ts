import { deepEqual, match, rejects } from 'node:assert/strict';
import { COMMANDS, REQUEST_COMMANDS } from '../../../lib/cli/commands.ts';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { eventually } from '../../support/wait.ts';
import { Cluster } from './cluster.ts';
import type { Child, Project } from './project.ts';

const OK = /"ok":true/;

export async function checkHelp(project: Project): Promise<void> {
  await project.raftmq('--version', /^\d+\.\d+\.\d+/);
  await project.raftmq('help', /Usage: /);
  await project.raftmq('help node', /--join/);
  await project.raftmq('help settings', /^raft\.heartbeat = 50$/m);
}

export async function checkKeyValueCommands(cluster: Cluster): Promise<void> {
  await cluster.request('put cli/a one --json', OK);
  await cluster.request('cas cli/a one two --json', OK);
  await Promise.all([
    cluster.request('get cli/a', /^two$/m),
    cluster.request('range cli/ cli0', /cli\/a/),
    cluster.request('prefix cli/', /cli\/a/),
    cluster.request('changes 0', /cli\/a/),
    cluster.request('{"op":"get","key":"cli/a"}', /two/),
    cluster.request('client', /three/, 'put cli/b three\nget cli/b\n'),
    cluster.request('shell --history none', /two/, 'get cli/a\n'),
  ]);
  await cluster.request('delete cli/a --json', OK);
  await rejects(cluster.request('get cli/a', /^/), /exited with 1/);
}

export async function checkCounterAndRangeCommands(cluster: Cluster): Promise<void> {
  await Promise.all(['a', 'b', 'c'].map((key) => cluster.request(`increment n/${key} 7`, /\b7\b/)));
  await cluster.request('expire n/a 600000', /^ok/);
  await cluster.request('count n/', /\b3\b/);
  await cluster.request('delete-range n/a n/b --json', /"deleted":1\b/);
  await cluster.request('delete-prefix n/ --json', /"deleted":2\b/);
}

export async function checkOperatorCommands(cluster: Cluster): Promise<void> {
  await eventually(() => cluster.request('health', /leader/));
  await cluster.request(`defrag --json --endpoints ${cluster.first.client}`, OK);
  await cluster.project.raftmq(`lock job ${cluster.configFlag} -- printenv RAFTMQ_FENCE`, /^\d+$/m);
}

export async function checkLeaseCommands(cluster: Cluster): Promise<void> {
  const { lease } = JSON.parse(await cluster.request('grant 600000 --json', OK));
  await cluster.request(`lease ${lease} cli/leased held --json`, OK);
  await cluster.request(`keep ${lease} --json`, OK);
  await Promise.all([
    cluster.request('get cli/leased', /held/),
    cluster.request('ttl cli/leased --json', /"remaining":\d+/),
    cluster.request(`lease-info ${lease}`, /cli\/leased/),
    cluster.request('leases', new RegExp(`\\b${lease}\\b`)),
  ]);
  await cluster.request(`revoke ${lease} --json`, OK);
  await rejects(cluster.request('get cli/leased', /^/), /exited with 1/);
}

export async function checkQueueCommands(cluster: Cluster): Promise<void> {
  await cluster.request('publish letters', /^\d+\n\d+\n$/, 'alpha\nbeta\n');
  const worker = cluster.project.start(`work letters ${cluster.configFlag} -- cat`);
  await worker.printed(/alphabeta/);
  await worker.stop();
  await worker.succeeded();
  await cluster.request('queues letters', /2 published, 2 acknowledged/);
}

export async function checkChannelCommands(cluster: Cluster): Promise<void> {
  const subscriber = cluster.project.start(`subscribe news ${cluster.configFlag}`);
  await subscriber.printed(/subscribed/);
  await cluster.request('send news', /^$/, 'alpha\nbeta\n');
  await subscriber.printed(/^alpha\nbeta$/m);
  await subscriber.stop();
  await subscriber.succeeded();
}

/** Writes a key until the subscriber prints it, because a new subscription misses earlier events. */
export async function expectWriteEvent(cluster: Cluster, subscriber: Child): Promise<void> {
  await eventually(async () => {
    await cluster.request('put observed/key 1 --json', OK);
    match(subscriber.output, /observed\/key/);
  });
  await subscriber.stop();
}

export async function checkStreamingCommands(cluster: Cluster): Promise<void> {
  const { project, configFlag } = cluster;
  const watch = project.start(`watch observed/ --since 0 ${configFlag}`);
  await expectWriteEvent(cluster, project.start(`events kv. --json ${configFlag}`));
  await watch.printed(/observed\/key/);
  await watch.stop();
}

export async function checkMembershipCommands(cluster: Cluster): Promise<void> {
  const { peer, client, events } = await freeAddress(4);
  // A change is rejected while the previous one is still in progress.
  const change = (command: string) => eventually(() => cluster.request(`${command} --json`, OK));
  await cluster.request('status --json', /"role"/);
  await change(`add 4 ${peer} ${client} ${events}`);
  const ports = `--peer ${peer} --client ${client} --events ${events}`;
  const join = `--join ${cluster.endpoints('client')} ${cluster.configFlag}`;
  const node = cluster.project.start(`node --id 4 ${ports} ${join}`);
  await eventually(() => cluster.request('members', /\b4\b.*(?:follower|voter)/));
  await change('demote 4');
  await cluster.request('members', /\b4\b.*learner/);
  await change('promote 4');
  await change('remove 4');
  await node.succeeded();
  await change('transfer');
}

/** Takes a backup of the running cluster, then stops the cluster and runs the offline tools on its data. */
export async function checkDataTools(cluster: Cluster): Promise<void> {
  const { project, name, configFlag } = cluster;
  await cluster.request('put saved precious --json', OK);
  const node = `--endpoints ${cluster.first.client}`;
  await eventually(() => cluster.request(`get saved --stale ${node}`, /precious/));
  await cluster.request(`snapshot --json ${node}`, OK);
  await project.raftmq(`backup ${name}/1 --out saved.backup ${configFlag}`, /saved\.backup/);
  await cluster.stop();
  await Promise.all([
    project.raftmq(`doctor ${name}/1 ${configFlag}`, /healthy/),
    project.raftmq(`log ${name}/1 --entries`, /saved/),
    project.raftmq(`replay ${name}/1`, /turns/),
  ]);
  const rebuild = async (target: string, command: string): Promise<void> => {
    const copy = await Cluster.configure(project, target, 1);
    await project.raftmq(`${command} ${copy.configFlag}`, new RegExp(target));
    await copy.start();
    await copy.request('get saved', /precious/);
    await copy.stop();
  };
  await Promise.all([
    rebuild('restored', 'restore --in saved.backup'),
    rebuild('recovered', `recover ${name}/1 --yes`),
  ]);
}

/** Creates keys, starts a threaded cluster that requires them, and returns that cluster. */
export async function startSecureCluster(project: Project): Promise<Cluster> {
  const settings = { runtime: 'threaded', access: { keys: 'keys' } };
  const cluster = await Cluster.configure(project, 'secure', 3, settings);
  await project.raftmq(`keys new ${cluster.configFlag}`, /keys/);
  await project.raftmq(`keys add reader --role read ${cluster.configFlag}`, /reader/);
  await project.raftmq(`keys list ${cluster.configFlag}`, /reader/);
  await project.raftmq('secret --keys reader.key_secret', /^[\da-f]{128}$/m);
  await cluster.start();
  return cluster;
}

export async function checkRoles(cluster: Cluster): Promise<void> {
  await cluster.request('put secret hidden --json', OK);
  await cluster.request('get secret --keys reader.key_secret', /hidden/);
  await rejects(cluster.request('put secret 2 --keys reader.key_secret', /^/), /exited with 1/);
}

export async function checkBench(project: Project): Promise<void> {
  await project.raftmq('bench --outstanding 8 --seconds 0.2 --nodes 1 --json', /"ops_per_s"/);
}

/** Fails when the command table has a command that no check above has run. */
export function checkAllCommandsRan(project: Project): void {
  const names = [...COMMANDS, ...REQUEST_COMMANDS].map(({ name }) => name);
  const missing = names.filter((name) => !project.usedCommands.has(name));
  deepEqual(missing, [], `these commands did not run; add a check for each: ${missing.join(', ')}`);
}
