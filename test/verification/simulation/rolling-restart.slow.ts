import test from 'ava';
import { createMember } from '../../../lib/sim/identity.ts';
import { LibraryProcess } from '../../sim/library/process.ts';
import { ScriptedCluster } from '../../sim/scenarios/cluster.ts';

/** All times are simulated. A step that waited for an election timeout would exceed the limit. */
const PAUSE_MS_MAX = 300;
const SETTINGS = { heartbeatMs: 50, electionMsMin: 2000, electionMsMax: 4000 };
/** The longest interval at which ZeroMQ dials a node that was down. */
const RECONNECT_MS = 200;
const FIRST_HOST_ID = 500;

/** Writes through a client of all nodes and a client of each. Returns how long each has waited. */
function startWriters(cluster: ScriptedCluster): () => readonly number[] {
  const all = cluster.ids.map((id) => createMember(id).client);
  const writers = [all, ...all.map((endpoint) => [endpoint])].map((endpoints, i) => {
    const process = new LibraryProcess(cluster.sim, FIRST_HOST_ID + i, 10_000);
    const options = { endpoints, session: true, timeoutMs: 10_000, silenceMs: 1000 };
    const client = process.connect(options);
    const writer = { startedAt: cluster.now };
    const write = (): void => {
      writer.startedAt = cluster.now;
      client.put(`writer ${i}`, 1).then(
        () => process.host.clock.after(15, write),
        (error: unknown) => cluster.sim.fail(error),
      );
    };
    write();
    return writer;
  });
  return () => writers.map(({ startedAt }) => cluster.now - startedAt);
}

/** Restarts each node as soon as the previous one is ready, and returns the longest pause. */
async function restartInTurn(seed: number, threadedPart: number, syncMs: number): Promise<number> {
  const cluster = new ScriptedCluster(3, {
    seed,
    threadedPart,
    settings: SETTINGS,
    network: { reconnectMs: RECONNECT_MS },
    disk: { syncMs },
  });
  cluster.start(...cluster.ids);
  await cluster.waitFor(() => cluster.sim.leaders.length > 0, 'a leader is elected');
  const listWaits = startWriters(cluster);
  await cluster.run(1500);
  let longestMs = 0;
  const measureUntil = (isDone: () => boolean): Promise<void> =>
    cluster.waitFor(() => {
      longestMs = Math.max(longestMs, ...listWaits());
      return isDone();
    }, 'the restart proceeds');
  for (const id of cluster.ids) {
    const node = cluster.node(id);
    // The simulator starts the node again.
    node.shutDown();
    await measureUntil(() => !node.isUp);
    await measureUntil(
      () => node.isServing && node.peerStatus.current.health?.problems.length === 0,
    );
  }
  if (cluster.sim.violation) throw cluster.sim.violation;
  return Math.round(longestMs);
}

test('a rolling restart pauses no write for long, whatever the election timeout', async (t) => {
  const pauses: number[] = [];
  // A slow disk makes an election outlast several attempts of a client.
  for (const syncMs of [2, 20])
    for (const threadedPart of [0, 1])
      pauses.push(await restartInTurn(pauses.length + 1, threadedPart, syncMs));
  t.log(`longest pauses in simulated ms: ${pauses}`);
  t.true(Math.max(...pauses) <= PAUSE_MS_MAX);
});
