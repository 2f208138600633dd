import test, { type ExecutionContext } from 'ava';
import { NEWEST_VERSION, OLDEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { committedVersion } from '../../../lib/raft/state/configurations.ts';
import type { Millis, NodeId } from '../../../lib/raft/types.ts';
import { ELECTION_MS, HEARTBEAT_MS, type PlanOverrides, ScriptedCluster } from './cluster.ts';

/**
 * What no seed comes to by itself, or no rule of the simulator measures, step by step on a cluster that
 * has started. In the end all that clients saw is held against the log.
 */
function story(
  title: string,
  size: number,
  changes: PlanOverrides,
  play: (c: ScriptedCluster, t: ExecutionContext) => Promise<void>,
): void {
  test.serial(title, async (t) => {
    const c = new ScriptedCluster(size, changes);
    c.start(...c.ids);
    await play(c, t);
    await c.waitFor(() => c.sim.clients.pendingCount === 0, 'all that was asked ends');
    t.is(c.checkHistory(), null);
  });
}

const FIRST = 'the first that matters';

/** Damages what a server has on disk of an entry with this text. */
async function damage(c: ScriptedCluster, id: NodeId, text: string): Promise<void> {
  const { disk } = c.node(id).storage;
  for (const name of disk.names) {
    const file = await disk.open(name);
    const at = (await file.read(0, disk.sizeOf(name))).indexOf(text);
    if (at >= 0) disk.flipBit(name, at, 0);
  }
  c.sim.unrecoverable.set(id, 'damaged');
}

for (const [title, entryOf] of [
  ['D22: an entry that is damaged everywhere stops the cluster, and is never dropped', () => 1],
  [
    'D23: servers that are damaged in different places refuse, and drop nothing',
    (id: NodeId) => id,
  ],
] as const) {
  story(title, 3, {}, async (c, t) => {
    for (const id of c.ids)
      await c.replicate(3, { op: 'put', key: `k${id}`, value: `${FIRST} to n${id}` });
    await c.replicate(3);
    await c.run(ELECTION_MS);
    c.powerCut(...c.ids);
    for (const id of c.ids) await damage(c, id, `${FIRST} to n${entryOf(id)}`);
    const files = c.files();
    c.start(...c.ids);
    await c.run(5 * ELECTION_MS);
    t.is(c.running.length, 0, 'nobody runs');
    for (const id of c.ids) t.regex(c.sim.unrecoverable.get(id) ?? '', /wal/, 'it says where');
    t.deepEqual(c.files(), files, 'nothing was dropped');
  });
}

story(
  'a database that has lost a key on its disk is found out by the nodes themselves',
  3,
  {},
  async (c, t) => {
    await c.replicate(3, { op: 'put', key: 'a', value: 'lost' });
    const victim = c.after(await c.leader());
    c.node(victim).shutDown();
    await c.waitFor(() => !c.node(victim).isUp, 'the process stops');
    const { storage } = c.node(victim);
    const tables = storage.openTables();
    storage.closeTables();
    const written = tables.open('keys journal');
    tables.transaction(
      () => written.remove([...written.keys(null, null)][0] as Buffer) as undefined,
    );
    c.start(victim);
    const write = async (): Promise<void> => {
      for (let i = 0; i < 60; i += 1) {
        await c.replicate(3);
        await c.run(ELECTION_MS);
      }
    };
    await t.throwsAsync(write, { message: /has another database than the others/ });
    c.sim.violation = null;
  },
);

story(
  'D25: a disk that gets slower and slower brings no storm of elections',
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
    t.true(changes <= 2, `${changes} changes of leader`);
    c.node(leader).storage.heal();
    await c.replicate(3);
  },
);

story(
  'P10: a server that restarts again and again under load forgets nothing, and its log does not grow by it',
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
    await c.waitFor(() => c.sim.clients.pendingCount === 0, 'all is answered');
    await c.replicate(3);
    await c.checkConverged(...c.ids);
    t.is(c.term(leader), term, 'nobody else had to be elected');
    const [bytes, usual] = [victim, leader].map((id) => {
      const { disk } = c.node(id).storage;
      return disk.names.reduce((sum, name) => sum + disk.sizeOf(name), 0);
    }) as [number, number];
    t.true(bytes < 2 * usual, `${bytes} bytes, the leader ${usual}`);
  },
);

const SLOW = { clients: { pendingRequests: 2 }, disk: { syncMs: 16 } };

story('V06: after too much load queues are short again within seconds', 3, SLOW, async (c, t) => {
  const leader = await c.leader();
  await c.replicate(3);
  /** Of one after another, on average. */
  const latencyMs = async (): Promise<Millis> => {
    const askedAt = c.now;
    for (let i = 0; i < 16; i += 1) t.is((await c.request(leader, c.command())).kind, 'ok');
    return (c.now - askedAt) / 16;
  };
  const before = await latencyMs();
  const everyMs = before / SLOW.clients.pendingRequests / 2;
  const { operations } = c.sim.clients;
  const asked = Math.floor((20 * ELECTION_MS) / everyMs);
  for (let i = 0; i < asked; i += 1) {
    c.send(leader, c.command());
    await c.run(everyMs);
    t.true(c.sim.clients.pendingCount < 50, 'what is too much is refused, not put in a queue');
  }
  const refused = operations.filter(({ answer }) => answer.kind === 'rejected').length;
  t.true(refused > asked / 2 && refused < asked * 0.8, `${refused} of ${asked} refused`);
  t.is(await c.leader(), leader, 'load elects nobody');
  await c.run(10 * ELECTION_MS);
  t.true((await latencyMs()) < 2 * before);
});

const MINUTE_MS = 60_000;

story(
  'V10: an idle hour changes nothing',
  3,
  {
    drift: 0.001,
    // a beat a minute: what counts is how often idle servers do what they do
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
    const tell = (): unknown =>
      c.ids.map((id) => {
        const { hard, log, role } = c.node(id).state ?? {};
        return [hard, log?.last, role?.name, ...c.files()];
      });
    const before = tell();
    await c.run(60 * MINUTE_MS);
    t.deepEqual(tell(), before);
  },
);

function versionAt(c: ScriptedCluster, id: NodeId): number {
  const { state } = c.node(id);
  return state === null ? OLDEST_VERSION : committedVersion(state);
}

story(
  'O01: what nobody but the rest speaks is switched on when the last that does not is gone for good',
  3,
  { old: [3] },
  async (c, t) => {
    await c.replicate(3);
    await c.run(5000);
    t.deepEqual(
      c.ids.map((id) => versionAt(c, id)),
      [1, 1, 1],
    );
    if ((await c.leader()) === 3) {
      c.sim.clients.sendAndForget(3, 'transfer', { to: 1 });
      await c.waitFor(() => c.node(3).state?.role.name === 'follower', 'n3 hands over');
    }
    c.sim.clients.sendAndForget(await c.leader(), 'member.remove', { id: 3 });
    await c.waitFor(() => versionAt(c, 1) === NEWEST_VERSION, 'the rest switches over');
  },
);
