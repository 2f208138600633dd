import { createMember } from '../../../lib/sim/identity.ts';
import type { Plan } from '../../../lib/sim/plan.ts';
import { derivePrng, type Prng } from '../../../lib/sim/prng.ts';
import type { FullNode } from '../env/node.ts';
import type { BuiltInSystem, FullSimulation } from '../simulation.ts';
import { type Backup, formatNodes, OriginCluster, takeBackup } from './origin-cluster.ts';
import { createFaultFreePlan } from './rebootstrap.ts';

/** The share of the runs with the `relic` fault that also play one of the scenarios. */
const SCENARIO_PROBABILITY = 0.5;
/** Long enough for any majority that is allowed to elect a leader to do so, in election timeouts. */
const ELECTION_TIMEOUTS = 12;

type Scenario = (context: {
  readonly cluster: OriginCluster;
  readonly prng: Prng;
  /** Returns a new backup each time, or null if the state machine has no snapshots. */
  readonly backUp: () => Promise<Backup | null>;
}) => Promise<void>;

/** Operator mistakes that bring together nodes whose logs did not start from the same state. */
const ORIGIN_SCENARIOS = {
  async 'a minority is restored, and the majority starts empty'({ cluster, prng, backUp }) {
    const backup = await backUp();
    if (backup) await checkMinorityExits(cluster, prng, null, backup);
  },

  async 'a majority is restored, and the minority starts empty'({ cluster, prng, backUp }) {
    const backup = await backUp();
    if (backup) await checkMinorityExits(cluster, prng, backup, null);
  },

  async 'the nodes are restored from different backups'({ cluster, prng, backUp }) {
    const [first, second] = [await backUp(), await backUp()];
    if (!first || !second || first.content.equals(second.content)) return;
    await checkMinorityExits(cluster, prng, first, second);
  },

  async 'a restored cluster adds a node that starts empty, without --join'({ cluster, backUp }) {
    const backup = await backUp();
    if (!backup) return;
    const { nodes, clients, offline } = cluster.sim;
    const [restored, added] = [nodes.slice(0, -1), nodes.at(-1) as FullNode];
    for (const node of restored) node.setup = { initialMembers: restored.map(({ id }) => id) };
    cluster.restore(restored, backup);
    cluster.continueFrom(backup);
    cluster.start(restored);
    await cluster.checkServes(restored);
    const { incarnation: _, ...node } = createMember(added.id);
    await cluster.waitFor(() => clients.sendAndForget(1, 'member.add', { node }), 'a connection');
    const isAdded = ({ state }: FullNode): boolean => !!state?.configuration.learners.length;
    await cluster.waitFor(() => restored.every(isAdded), `n${added.id} to be added`);
    cluster.require(() => offline.size === 0, 'a node has exited');
    cluster.start([added]);
    await cluster.checkServes(nodes);
  },

  async 'with bootstrap = all, one node starts late'({ cluster, prng }) {
    const { nodes } = cluster.sim;
    for (const node of nodes) node.setup = { bootstrap: 'all' };
    const late = prng.pick(nodes);
    const release = requireLogsUnchanged(cluster, nodes, 0);
    cluster.start(nodes.filter((node) => node !== late));
    await cluster.run(ELECTION_TIMEOUTS);
    release();
    cluster.start([late]);
    // Stop at the first entry, when some logs may still be empty.
    const founders = (): readonly FullNode[] => nodes.filter((node) => getLastIndex(node) > 0);
    const hasDurableEntry = (): boolean => founders().some(({ state }) => state?.log.persisted);
    await cluster.waitFor(hasDurableEntry, 'the cluster to be created');
    if (prng.happens(0.5)) await cluster.checkServes(nodes);
    const survivor = founders().find(({ state }) => state?.log.persisted);
    const down = prng.pick(nodes.filter((node) => node !== survivor));
    for (const node of nodes) node.kill();
    const running = nodes.filter((node) => node !== down);
    cluster.start(running);
    await cluster.checkServes(running);
  },

  async 'with bootstrap = all, the node list grows while the only member is down'({ cluster }) {
    const [first, added] = await runSingleNodeCluster(cluster);
    for (const node of added) node.setup = { bootstrap: 'all' };
    requireLogsUnchanged(cluster, added, 0);
    cluster.start(added);
    await cluster.run(ELECTION_TIMEOUTS);
    cluster.start([first]);
    await waitForExit(cluster, added);
    await cluster.checkServes([first]);
  },

  async 'the node list grows while the only member is down, and the two clusters meet'({
    cluster,
    prng,
  }) {
    const { nodes, offline } = cluster.sim;
    const [first, added] = await runSingleNodeCluster(cluster);
    if (prng.happens(0.5)) return await checkMeetingWithoutId(cluster, first, added);
    cluster.start(added);
    await cluster.checkServes(added, 0);
    await cluster.run(ELECTION_TIMEOUTS);
    cluster.require(() => offline.size === 0, 'a node of a working cluster has exited');
    cluster.require(
      () => first.state === null || first.state.configuration.members.length === 1,
      'n1 has adopted the configuration of the other cluster',
    );
    cluster.start([first]);
    await cluster.waitFor(
      () => nodes.every(reportsOtherCluster),
      'every node to report the other cluster',
    );
    await cluster.checkServes([first]);
    await cluster.checkServes(added, 0);
  },
} as const satisfies Record<string, Scenario>;

type OriginScenario = keyof typeof ORIGIN_SCENARIOS;
export const ORIGIN_SCENARIO_NAMES = Object.keys(ORIGIN_SCENARIOS) as readonly OriginScenario[];

/** Plays a random scenario at the end of some runs. */
export async function checkOrigins({ plan, system }: FullSimulation): Promise<void> {
  const prng = derivePrng(plan.seed, 'origin scenario');
  if (!plan.endings.includes('relic') || !prng.happens(SCENARIO_PROBABILITY)) return;
  await runOriginScenario(prng.pick(ORIGIN_SCENARIO_NAMES), plan, system);
}

/** Plays a scenario with the timings of `basePlan`, on new disks and without faults. */
export async function runOriginScenario(
  name: OriginScenario,
  basePlan: Plan,
  system: BuiltInSystem,
): Promise<void> {
  const prng = derivePrng(basePlan.seed, 'origins');
  const faultFree = createFaultFreePlan(basePlan);
  const plan = {
    ...faultFree,
    size: Math.max(3, Math.min(5, basePlan.size)),
    // The checker compares snapshots by index, which is meaningless for two clusters.
    snapshots: { ...faultFree.snapshots, everyEntries: Infinity, everyBytes: Infinity },
  };
  const cluster = new OriginCluster(plan, system, prng);
  try {
    await ORIGIN_SCENARIOS[name]({ cluster, prng, backUp: () => takeBackup(plan, system, prng) });
  } catch (reason) {
    if (reason instanceof Error) reason.message = `when ${name}: ${reason.message}`;
    throw reason;
  }
}

/**
 * Starts a majority and a minority with different origins; null stands for an empty directory. The
 * minority must exit with its log unchanged, and must then be able to join with an empty directory.
 */
async function checkMinorityExits(
  cluster: OriginCluster,
  prng: Prng,
  majorityBackup: Backup | null,
  minorityBackup: Backup | null,
): Promise<void> {
  const { nodes, offline } = cluster.sim;
  const firstId = prng.integer(1, nodes.length);
  const count = prng.integer(1, Math.floor((nodes.length - 1) / 2));
  const minority = nodes.filter(({ id }) => (id + firstId) % nodes.length < count);
  const majority = nodes.filter((node) => !minority.includes(node));
  if (majorityBackup) cluster.restore(majority, majorityBackup);
  if (majorityBackup) cluster.continueFrom(majorityBackup);
  if (minorityBackup) cluster.restore(minority, minorityBackup);
  cluster.require(() => !majority.some(({ id }) => offline.has(id)), 'a healthy node has exited');
  cluster.require(
    () => !majority.some(reportsOtherCluster),
    'a healthy node reports a second cluster, although the minority cannot have a leader',
  );
  const release = requireLogsUnchanged(cluster, minority, minorityBackup?.applied.index ?? 0);
  cluster.start(nodes);
  await cluster.checkServes(majority, 12);
  await waitForExit(cluster, minority);
  release();
  for (const node of minority) {
    node.wipe();
    node.setup = { initialMembers: [] };
  }
  cluster.start(minority);
  await cluster.checkServes(nodes);
}

/** Only the initial members distinguish two clusters that meet before the second has committed an ID. */
async function checkMeetingWithoutId(
  cluster: OriginCluster,
  first: FullNode,
  added: readonly FullNode[],
): Promise<void> {
  const [second] = added as readonly [FullNode];
  cluster.start(added);
  const isRecorded = ({ id, state }: FullNode): boolean =>
    state?.configuration.members.some((it) => it.id === id && it.incarnation !== null) === true &&
    state.log.persisted === state.log.last.index;
  await cluster.waitFor(() => isRecorded(second), `n${second.id} to be recorded`);
  // Without a quorum, the second cluster cannot commit an ID.
  const hasId = second.state?.configuration.history !== undefined;
  for (const node of added) node.kill();
  if (hasId) return;
  cluster.start([first, second]);
  await cluster.waitFor(
    () => second.peerStatus.current.conflicts.length > 0 || cluster.sim.offline.has(second.id),
    `n${second.id} to notice the other cluster`,
  );
  await cluster.checkServes([first]);
}

/** Runs node 1 as a cluster of its own and stops it. Returns that node and the unused ones. */
async function runSingleNodeCluster(
  cluster: OriginCluster,
): Promise<readonly [FullNode, readonly FullNode[]]> {
  const first = cluster.sim.node(1);
  first.setup = { initialMembers: [first.id] };
  cluster.start([first]);
  await cluster.checkServes([first]);
  first.kill();
  return [first, cluster.sim.nodes.filter((node) => node !== first)];
}

function reportsOtherCluster({ peerStatus }: FullNode): boolean {
  return peerStatus.current.conflicts.some(({ reason }) => reason === 'cluster');
}

function getLastIndex({ state }: FullNode): number {
  return state?.status.last ?? 0;
}

function requireLogsUnchanged(
  cluster: OriginCluster,
  nodes: readonly FullNode[],
  lastIndex: number,
): () => void {
  return cluster.require(
    () => nodes.every((node) => node.state === null || getLastIndex(node) === lastIndex),
    `the log of one of ${formatNodes(nodes.map(({ id }) => id))} has entries of a cluster that it must not be in`,
  );
}

function waitForExit(cluster: OriginCluster, nodes: readonly FullNode[]): Promise<void> {
  const ids = nodes.map(({ id }) => id);
  const hasExited = (): boolean => ids.every((id) => cluster.sim.offline.has(id));
  return cluster.waitFor(hasExited, `${formatNodes(ids)} to exit`);
}
