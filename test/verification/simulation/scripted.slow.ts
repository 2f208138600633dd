import test, { type ExecutionContext } from 'ava';
import {
  NEWEST_VERSION,
  OLDEST_VERSION,
  PREVIOUS_VERSION,
} from '../../../lib/raft/membership/cluster-version.ts';
import { committedVersion } from '../../../lib/raft/state/configurations.ts';
import type { Millis, NodeId } from '../../../lib/raft/types.ts';
import { flipDiskBit } from '../../sim/env/disk-images.ts';
import {
  ELECTION_MS,
  HEARTBEAT_MS,
  type PlanOverrides,
  ScriptedCluster,
} from '../../sim/scenarios/cluster.ts';

/**
 * Defines a scripted test on a started cluster, for cases that random seeds do not reach or that no
 * checker measures. At the end, the client history is checked against the log.
 */
function testScripted(
  title: string,
  size: number,
  changes: PlanOverrides,
  script: (c: ScriptedCluster, t: ExecutionContext) => Promise<void>,
): void {
  test.serial(title, async (t) => {
    const c = new ScriptedCluster(size, changes);
    c.start(...c.ids);
    await script(c, t);
    await c.waitFor(() => c.sim.clients.pendingCount === 0, 'all requests complete');
    t.notThrows(() => c.checkHistory());
  });
}

const MARKER = 'the first that matters';

/** Flips a bit in the on-disk log entry that contains `text`. */
async function damage(c: ScriptedCluster, id: NodeId, text: string): Promise<void> {
  const { disk } = c.node(id).storage;
  for (const name of disk.names) {
    const file = await disk.open(name);
    const at = (await file.read(0, disk.sizeOf(name))).indexOf(text);
    if (at >= 0) flipDiskBit(disk, name, at, 0);
  }
  c.sim.unrecoverable.set(id, 'damaged');
}

for (const [title, entryOf] of [
  ['all nodes refuse to start and keep their files if the same entry is corrupt on each', () => 1],
  [
    'all nodes refuse to start and keep their files if a different entry is corrupt on each',
    (id: NodeId) => id,
  ],
] as const) {
  testScripted(title, 3, {}, async (c, t) => {
    for (const id of c.ids)
      await c.replicate(3, { op: 'put', key: `k${id}`, value: `${MARKER} to n${id}` });
    await c.replicate(3);
    await c.run(ELECTION_MS);
    c.powerCut(...c.ids);
    for (const id of c.ids) await damage(c, id, `${MARKER} to n${entryOf(id)}`);
    const files = listFiles(c);
    c.start(...c.ids);
    await c.run(5 * ELECTION_MS);
    t.is(c.running.length, 0, 'no node is running');
    for (const id of c.ids)
      t.regex(c.sim.unrecoverable.get(id) ?? '', /wal/, 'the error names the file');
    t.deepEqual(listFiles(c), files, 'no file was changed');
  });
}

testScripted('the nodes detect a database that has lost a key on disk', 3, {}, async (c, t) => {
  await c.replicate(3, { op: 'put', key: 'a', value: 'lost' });
  const victim = c.after(await c.leader());
  c.node(victim).shutDown();
  await c.waitFor(() => !c.node(victim).isUp, 'the process stops');
  const { storage } = c.node(victim);
  const tables = storage.openTables();
  storage.closeTables();
  const written = tables.open('keys journal');
  tables.transaction(() => written.remove([...written.keys(null, null)][0] as Buffer) as undefined);
  c.start(victim);
  const write = async (): Promise<void> => {
    for (let i = 0; i < 60; i += 1) {
      await c.replicate(3);
      await c.run(ELECTION_MS);
    }
  };
  await t.throwsAsync(write, { message: /its database differs from the others/ });
  c.sim.violation = null;
});

testScripted(
  'a leader whose disk becomes gradually slower does not cause an election storm',
  3,
  {},
  async (c, t) => {
    const leader = await c.leader();
    const { elections } = c.sim.counters;
    for (const times of [2, 8, 30, 100, 300, 1000]) {
      c.node(leader).storage.injectFaults({ slowness: times });
      await c.replicate(2, c.command(), 20 * ELECTION_MS);
      await c.run(5 * ELECTION_MS);
    }
    const changes = c.sim.counters.elections - elections;
    t.true(changes <= 2, `${changes} leader changes`);
    c.node(leader).storage.heal();
    await c.replicate(3);
  },
);

testScripted(
  'a follower that restarts repeatedly under load loses nothing and keeps its log small',
  3,
  { clients: { connections: 3, thinkMs: 10 }, disk: { segmentBytes: 2048 } },
  async (c, t) => {
    const leader = await c.leader();
    const term = c.term(leader);
    const victim = c.after(leader);
    c.sim.clients.start();
    for (let round = 0; round < 50; round += 1) {
      await c.run(HEARTBEAT_MS);
      c.restart(victim);
    }
    c.sim.clients.stop();
    await c.waitFor(() => c.sim.clients.pendingCount === 0, 'all requests complete');
    await c.replicate(3);
    await c.checkConverged(...c.ids);
    t.is(c.term(leader), term, 'no election took place');
    const [bytes, usual] = [victim, leader].map((id) => {
      const { disk } = c.node(id).storage;
      return disk.names.reduce((sum, name) => sum + disk.sizeOf(name), 0);
    }) as [number, number];
    t.true(bytes < 2 * usual, `the follower has ${bytes} bytes, the leader ${usual}`);
  },
);

const SLOW = { clients: { pendingRequests: 2 }, disk: { syncMs: 16 } };

testScripted(
  'latency returns to normal within seconds after an overload',
  3,
  SLOW,
  async (c, t) => {
    const leader = await c.leader();
    await c.replicate(3);
    /** Measures the average latency of sequential writes. */
    const latencyMs = async (): Promise<Millis> => {
      const startedAt = c.now;
      for (let i = 0; i < 16; i += 1) t.is((await c.request(leader, c.command())).kind, 'ok');
      return (c.now - startedAt) / 16;
    };
    const before = await latencyMs();
    const everyMs = before / SLOW.clients.pendingRequests / 2;
    const { operations } = c.sim.clients;
    const sent = Math.floor((20 * ELECTION_MS) / everyMs);
    for (let i = 0; i < sent; i += 1) {
      c.send(leader, c.command());
      await c.run(everyMs);
      t.true(c.sim.clients.pendingCount < 50, 'excess requests are rejected, not queued');
    }
    const rejected = operations.filter(({ answer }) => answer.kind === 'rejected').length;
    t.true(rejected > sent / 2 && rejected < sent * 0.8, `${rejected} of ${sent} rejected`);
    t.is(await c.leader(), leader, 'the overload caused no election');
    await c.run(10 * ELECTION_MS);
    t.true((await latencyMs()) < 2 * before);
  },
);

const MINUTE_MS = 60_000;

testScripted(
  'an idle cluster does not change its state or files in an hour',
  3,
  {
    drift: 0.001,
    // One heartbeat a minute keeps the run short. Only the number of idle cycles matters.
    settings: {
      heartbeatMs: MINUTE_MS,
      electionMsMin: 10 * MINUTE_MS,
      electionMsMax: 20 * MINUTE_MS,
    },
  },
  async (c, t) => {
    await c.run(60 * MINUTE_MS);
    await c.replicate(3);
    await c.run(20 * MINUTE_MS);
    const captureState = (): unknown =>
      c.ids.map((id) => {
        const { hard, log, role } = c.node(id).state ?? {};
        return [hard, log?.last, role?.name, ...listFiles(c)];
      });
    const before = captureState();
    await c.run(60 * MINUTE_MS);
    t.deepEqual(captureState(), before);
  },
);

function versionAt(c: ScriptedCluster, id: NodeId): number {
  const { state } = c.node(id);
  return state === null ? OLDEST_VERSION : committedVersion(state);
}

testScripted(
  'the cluster enables a new version once the last node without support for it is removed',
  3,
  { old: [3] },
  async (c, t) => {
    await c.replicate(3);
    await c.run(5000);
    t.deepEqual(
      c.ids.map((id) => versionAt(c, id)),
      c.ids.map(() => PREVIOUS_VERSION),
    );
    if ((await c.leader()) === 3) {
      c.sim.clients.sendAndForget(3, 'transfer', { to: 1 });
      await c.waitFor(() => c.node(3).state?.role.name === 'follower', 'n3 transfers leadership');
    }
    c.sim.clients.sendAndForget(await c.leader(), 'member.remove', { node: 3 });
    await c.waitFor(
      () => versionAt(c, 1) === NEWEST_VERSION,
      'the remaining nodes enable the new version',
    );
  },
);

/** Lists the log files of all nodes, with their sizes. */
function listFiles(cluster: ScriptedCluster): readonly string[] {
  return cluster.ids.flatMap((id) => {
    const { disk } = cluster.node(id).storage;
    return disk.names.map((name) => `n${id} ${name}: ${disk.sizeOf(name)}`);
  });
}
