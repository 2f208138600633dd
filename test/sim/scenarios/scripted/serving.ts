/** Checks from the caller's side that a client uses a node only while that node can serve. */

import type { Client, ClientOptions } from '../../../../lib/client/client.ts';
import type { NodeId } from '../../../../lib/raft/types.ts';
import { createMember } from '../../../../lib/sim/identity.ts';
import { BALANCER } from '../../library/balancer.ts';
import { LibraryProcess } from '../../library/process.ts';
import type { ScriptedCluster } from '../cluster.ts';
import { type Application, getOutcome, startApplication } from '../library.ts';
import { expect, expectEqual, type Scenario, startCluster } from '../scenario.ts';

const FOREVER_MS = 600_000;
/** The time in which every client must have left a faulty node. It is shorter than the wait of a take. */
const RECOVERY_MS = 12_000;
const FIRST_HOST_ID = 9100;

type Fault = (cluster: ScriptedCluster, node: NodeId) => unknown;
type Route = (nodes: readonly string[]) => Partial<ClientOptions>;

const hangDisk: Fault = (cluster, node) => cluster.stallDisks([node], FOREVER_MS);

const FAULTS: Readonly<Record<string, Fault>> = {
  'whose disk hangs': hangDisk,
  'that is cut off from its peers': (cluster, node) => cluster.isolate(node),
  'that is frozen': (cluster, node) => cluster.node(node).host.pause(FOREVER_MS),
  'that stops': (cluster, node) => cluster.node(node).shutDown(),
};

const BALANCED: Route = () => ({
  endpoints: [BALANCER],
  eventEndpoints: [BALANCER],
  follow: false,
});
const ONE_NODE: Route = (nodes) => ({ endpoints: nodes.slice(0, 1) });

/** The ways to reach a cluster. The first of the nodes is the one that will fail. */
const ROUTES: Readonly<Record<string, Route>> = {
  'one endpoint': ONE_NODE,
  'two fixed endpoints': (nodes) => ({ endpoints: nodes.slice(0, 2), follow: false }),
  'a balancer': BALANCED,
};

/** Returns a function that starts an application whose first connections lead to `first`. */
function createStarter(cluster: ScriptedCluster, first: NodeId): (route: Route) => Application {
  const ids = cluster.ids.map((_, i) => cluster.after(first, i));
  let hostId = FIRST_HOST_ID;
  return (route) => {
    const process = new LibraryProcess(cluster.sim, hostId++, FOREVER_MS);
    process.balancer.backends = ids;
    const options = route(ids.map((id) => createMember(id).client));
    const defaults = { session: true, timeoutMs: undefined, silenceMs: undefined };
    return { process, client: process.connect({ ...defaults, ...options }) };
  };
}

/** Prepares a use of `client`, and returns its second half, which starts with the fault and must resolve. */
type Use = (client: Client, other: Client, name: string) => Promise<() => Promise<unknown>>;

/** Each use gets its own client, so that none benefits from the requests of another. */
const USES: Readonly<Record<string, Use>> = {
  async 'calls that are not awaited'(client, _, key) {
    await client.put(key, 0);
    return async () => {
      const options = { timeoutMs: RECOVERY_MS };
      const calls = [1, 2, 3].map(() => getOutcome(client.increment(key, 1, options)));
      const read = client.get(key, options);
      const [outcomes, { value }] = await Promise.all([Promise.all(calls), read]);
      expectEqual([...outcomes, value], ['ok', 'ok', 'ok', 3], `the result of ${key}`);
    };
  },
  async 'a mirror'(client, other, key) {
    const mirror = await client.mirror(key);
    return async () => {
      await other.put(key, 'new');
      for await (const _ of mirror.updates()) if (mirror.has(key)) return;
    };
  },
  async 'a stream of events'(client, other, key) {
    const events = client.events('kv.');
    await events.ready;
    return async () => {
      await other.put(key, 'new');
      for await (const { topic } of events) if (topic === `kv.${key}`) return;
    };
  },
  async 'a channel'(client, _, name) {
    const messages = client.channel(name).subscribe();
    await messages.ready;
    return () => Promise.all([client.channel(name).send(1), messages.next()]);
  },
  async 'an idle worker'(client, other, name) {
    const started = new Promise((resolve) => client.queue(name).work(resolve));
    return () => Promise.all([other.queue(name).publish(1), started]);
  },
  async 'a waiter for a lock'(client, other, name) {
    const held = await other.lock(name);
    const acquired = client.lock(name);
    return () => Promise.all([held.release(), acquired]);
  },
  // No renewal falls into the time of the fault, so only the parked read uses the node.
  async 'a waiter with a long TTL'(client, other, name) {
    const held = await other.lock(name);
    const acquired = client.lock(name, { ttlMs: 60_000 });
    return () => Promise.all([held.release(), acquired]);
  },
  async 'a wait for a result'(client, other, name) {
    const queue = other.queue(name);
    await queue.configure({ keepCompleted: {} });
    const result = client.queue(name).result((await queue.publish(1)).id);
    return () => Promise.all([queue.work(() => 'done'), result]);
  },
};

async function checkClientsLeave(seed: number, role: string, fault: Fault): Promise<void> {
  const { cluster, leader } = await startCluster(3, seed);
  const node = role === 'leader' ? leader : cluster.after(leader);
  const start = createStarter(cluster, node);
  const other = startApplication(cluster).client;
  const pending = new Map<string, () => Promise<unknown>>();
  for (const [way, route] of Object.entries(ROUTES)) {
    for (const [title, use] of Object.entries(USES)) {
      const prepared = use(start(route).client, other, `use-${pending.size}-`);
      pending.set(`${title} through ${way}`, await cluster.complete(prepared));
    }
  }
  await cluster.run(1000);
  fault(cluster, node);
  // A node still applies the entry whose write hangs.
  await cluster.complete(other.put('unrelated', 1));
  for (const [title, finish] of pending)
    finish().then(
      () => pending.delete(title),
      (reason) => cluster.sim.fail(reason),
    );
  await cluster.sim.run(cluster.now + RECOVERY_MS, () => pending.size === 0);
  expectEqual([...pending.keys()], [], `the list of uses that still wait for n${node}`);
  cluster.checkHistory();
}

export const SERVING_SCENARIOS: Readonly<Record<string, Scenario>> = {
  ...Object.fromEntries(
    ['follower', 'leader'].flatMap((role) =>
      Object.entries(FAULTS).map(([title, fault]) => [
        `clients leave a ${role} ${title}`,
        (seed: number) => checkClientsLeave(seed, role, fault),
      ]),
    ),
  ),

  async 'a mirror that can reach only a stuck node polls or warns, and the node can be diagnosed'(
    seed,
  ) {
    const { cluster, leader } = await startCluster(3, seed);
    const node = cluster.after(leader);
    const start = createStarter(cluster, node);
    const eventEndpoints = [createMember(node).events];
    const { client, process } = start((nodes) => ({
      ...ONE_NODE(nodes),
      eventEndpoints,
      follow: false,
    }));
    const operator = start(ONE_NODE).client;
    const mirror = await cluster.complete(client.mirror('k'));
    hangDisk(cluster, node);
    for (let i = 0; i < 3; i += 1) await cluster.replicate(2);
    // The node still forwards reads to the leader.
    await cluster.waitFor(() => mirror.size === 3, 'the mirror has every key');
    cluster.isolate(node);
    await cluster.waitFor(() => process.warnings.length > 0, 'the mirror warns', 15_000);
    expectEqual(client.state, 'unavailable', 'the state of the client');
    for (const it of [client, operator])
      expectEqual((await cluster.complete(it.status())).node, node, 'the node that reports');
  },

  async 'without a majority, a mirror warns and a channel works through a balancer'(seed) {
    const { cluster, leader } = await startCluster(3, seed);
    const start = createStarter(cluster, leader);
    const { client, process } = start(BALANCED);
    const messages = client.channel('news').subscribe();
    await cluster.complete(messages.ready);
    process.balancer.backends = [cluster.after(leader, 2)];
    await cluster.complete(client.mirror('k'));
    for (const id of [leader, cluster.after(leader)]) cluster.node(id).host.pause(FOREVER_MS);
    await cluster.complete(Promise.all([client.channel('news').send(1), messages.next()]));
    const hasWarned = (): boolean => process.warnings.some((it) => it.startsWith('a watch'));
    await cluster.waitFor(hasWarned, 'the mirror warns', 15_000);
  },

  async 'a lock outlasts the stop of a node that the balancer still picks'(seed) {
    const { cluster, leader } = await startCluster(3, seed);
    const node = cluster.after(leader);
    const { client, process } = createStarter(cluster, node)(BALANCED);
    const { signal } = await cluster.complete(client.lock('a', { ttlMs: 3000 }));
    process.balancer.backends = [leader, node, node, node];
    cluster.node(node).shutDown();
    await cluster.run(5000);
    expectEqual(signal.reason, undefined, 'the reason for losing the lock');
  },

  async 'a slow download through a balancer is not repeated'(seed) {
    const { cluster, leader } = await startCluster(5, seed);
    const { client, process } = createStarter(cluster, leader)(BALANCED);
    await cluster.complete(client.put('large', 'x'.repeat(40_000)));
    await cluster.run(3000);
    let gets = 0;
    process.onRequest = ({ op }) => {
      if (op === 'get') gets += 1;
    };
    for (const link of process.links) link.throttle(10);
    await cluster.complete(client.get('large'));
    expect(gets === 1, `the client sends one get, not ${gets}`);
  },
};
