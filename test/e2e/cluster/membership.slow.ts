import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { fileContext } from '../../support/file-context.ts';
import { processCluster, retryUntilDone } from '../support/cluster.ts';
import { untilChanged, untilPinned, untilVoters } from '../support/members.ts';
import { dump } from '../support/write-tracker.ts';

/**
 * A cluster that starts with one node. Each test leaves it with members 1, 2 and 3. Replication
 * uses small messages, one at a time, so a joining node passes through every old configuration.
 */
const started = processCluster(fileContext(), {
  nodes: 1,
  reserve: 3,
  settings: { raft: { messageBytes: 1 << 14, inflightMessages: 1 }, client: { valueBytes: 2048 } },
});

test.serial(
  'a cluster grows and shrinks under load, and a client seeded with only the first node keeps working',
  async (t) => {
    const cluster = await started;
    const client = cluster.client([1]);
    const load = cluster.load(4, client);
    for (const id of [2, 3, 4]) {
      await load.waitForAcks(50);
      cluster.join(id, 1);
      await untilVoters(client, [1, 2, 3, 4].slice(0, id));
    }
    await cluster.waitForLog(4, /requesting to join the cluster.*caught up and became a voter/s);
    await cluster.caughtUp(4, load.rev);
    const left = [1, 2, 3, 4];
    for (const id of [1, 4]) {
      await load.waitForAcks(50);
      await untilChanged(() => client.removeMember(id));
      left.splice(left.indexOf(id), 1);
      await untilVoters(client, left);
      t.is(await cluster.waitForExit(id), 0);
      t.regex(cluster.log(id), /was removed from the cluster/);
    }
    await load.waitForAcks(50);
    await load.close();
    t.deepEqual(await cluster.verifyWrites(load, left), []);

    cluster.boot(1);
    t.is(await cluster.waitForExit(1), 1, 'a removed node must not rejoin by itself');
    t.regex(cluster.log(1), /was removed from its cluster .*start it with --join/);
    cluster.join(1, 2);
    await untilVoters(client, [1, 2, 3]);
  },
);

test.serial(
  'a joined node keeps its identity and data when it restarts after a kill',
  async (t) => {
    const cluster = await started;
    await Promise.all([1, 2, 3].map((id) => cluster.kill(id)));
    cluster.join(3, 2);
    cluster.boot(1);
    // Node 3 must start although the node in its --join flag is still down.
    const { rev } = await retryUntilDone(() => cluster.client([1, 3]).put('after', 1));
    const reader = await cluster.caughtUp(3, rev);
    t.true((await dump(reader, 'load/')).size > 0, 'the node must keep its data');
    cluster.boot(2);
  },
);

test.serial(
  'a node that lost its disk is rejected; once removed and re-added, it can lead and catch up another node',
  async (t) => {
    const cluster = await started;
    const client = cluster.client();
    for (const id of [3, 2]) {
      await untilPinned(client, id);
      for (let i = 0; i < 40; i += 1) await client.put(`${id}/${i}`, 'x'.repeat(1000));
      await cluster.kill(id);
      await rm(cluster.dataOf(id), { recursive: true });
      if (id === 3) {
        cluster.boot(3, '--nodes', JSON.stringify(cluster.addresses.slice(0, 3)));
        t.is(await cluster.waitForExit(3), 1);
        t.regex(cluster.log(3), /incarnation mismatch: node \d knows member 3 with a different/);
        t.regex(cluster.log(3), /remove 3/);
        cluster.join(3, 1);
        t.is(await cluster.waitForExit(3), 1, '--join must fail while the old member exists');
        t.regex(cluster.log(3), /node 3 is already a member of the cluster/);
      }
      await untilChanged(() => client.removeMember(id));
      cluster.join(id, 1);
      await untilVoters(client, [1, 2, 3]);
      await untilPinned(client, id);
      await retryUntilDone(() => client.transfer(3));
    }
    const { rev } = await client.put('last', 'write');
    t.is((await dump(await cluster.caughtUp(2, rev), '3/')).size, 40);
  },
);

test.serial(
  'a node with a different cluster name is rejected, and the cluster keeps running',
  async (t) => {
    const cluster = await started;
    const config = JSON.parse(await readFile(cluster.configFile, 'utf8'));
    const foreign = join(cluster.directory, 'foreign.json');
    const nodes = cluster.addresses;
    await writeFile(foreign, JSON.stringify({ ...config, nodes, cluster: 'other' }));
    const flags = ['--config', foreign, '--join', nodes[0]?.client ?? ''];
    const joining = await cluster.runSecondProcess(
      4,
      ...flags,
      '--data',
      join(cluster.directory, 'other'),
    );
    t.not(joining.code, 0);
    t.regex(joining.output, /is named \\?"e2e\\?", but this node is configured for \\?"other/);
    await cluster.client().put('a', 1);
  },
);

test.serial('the membership is updated when a node restarts with new endpoints', async (t) => {
  const cluster = await started;
  const client = cluster.client([1, 2]);
  await cluster.signal(3, 'SIGTERM');
  const { peer, client: clientEndpoint } = cluster.address(4);
  const moved = cluster.events.next(
    (topic, event) => topic === 'raft.members' && JSON.stringify(event).includes(peer),
    20_000,
  );
  cluster.boot(3, ...cluster.endpointFlags(4));
  await moved;
  const { rev } = await client.put('a', 1);
  const movedClient = cluster.connect({ endpoints: [clientEndpoint], follow: false });
  t.like(await movedClient.get('a', { read: 'stale', atLeast: rev, timeoutMs: 20_000 }), {
    value: 1,
  });
});
