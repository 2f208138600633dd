import type { NodeId } from '../raft/types.ts';
import { HealedCluster } from '../sim/checkers/healed-cluster.ts';
import { HEARTBEAT_LINK, PEER_LINK } from '../sim/env/connections.ts';
import type { Plan } from '../sim/plan.ts';
import { runPlan } from '../sim/run-seed.ts';
import type { SystemUnderTest } from '../sim/system-under-test.ts';
import { Violation } from '../sim/violation.ts';
import { type PlanOverrides, ScriptedCluster } from './cluster.ts';

/** A scripted run that throws a `Violation` if the cluster does not behave as its title says. */
export type Scenario = (seed: number) => Promise<void>;

/** Starts a cluster and waits until it is idle, with a committed write on every node. */
export async function startCluster(size: number, seed: number, changes: PlanOverrides = {}) {
  // A long heartbeat interval makes simulated time cheap.
  const settings = { heartbeatMs: 40, ...changes.settings };
  const cluster = new ScriptedCluster(size, { ...changes, seed, settings });
  const healed = new HealedCluster(cluster.sim, cluster.sim.nodes);
  cluster.start(...cluster.ids);
  await healed.waitUntilReady();
  await cluster.replicate(size);
  const leader = healed.leader.id;
  return { cluster, healed, leader, followers: cluster.ids.filter((id) => id !== leader) };
}

/** Runs both phases of a plan, and throws its violation. */
export async function checkPlan(plan: Plan, system: SystemUnderTest<unknown>): Promise<void> {
  const { violation } = await runPlan(plan, system);
  if (violation) throw violation;
}

export function expect(condition: boolean, expectation: string): void {
  if (!condition) throw new Violation('service', `expected that ${expectation}`);
}

/** Checks the replies that clients have received against the committed log. */
export function checkHistory(cluster: ScriptedCluster): void {
  const problem = cluster.checkHistory();
  if (problem !== null) throw new Violation('history', problem);
}

/** Runs `action`, and checks that the leader keeps its role and its term. */
export async function checkLeaderStays(
  cluster: ScriptedCluster,
  leader: NodeId,
  action: () => Promise<unknown>,
): Promise<void> {
  const term = cluster.term(leader);
  await action();
  const isSame = cluster.node(leader).isLeader && cluster.term(leader) === term;
  expect(isSame, `n${leader} is still the leader of term ${term}`);
}

/**
 * Holds back what `from` sends to `to`, by default both peer messages and published heartbeats.
 * Returns a function that releases them.
 */
export function silence(
  { sim }: ScriptedCluster,
  from: NodeId,
  to: NodeId,
  names: readonly string[] = [PEER_LINK, HEARTBEAT_LINK],
): () => void {
  const { connections } = sim.network;
  const unblocks = names.map((name) => connections.find(name, from, to)?.block('blackhole'));
  return () => {
    for (const unblock of unblocks) unblock?.();
  };
}

/** Holds back everything between a node and its peers. Returns a function that ends the fault. */
export function isolate(cluster: ScriptedCluster, node: NodeId): () => void {
  const others = cluster.ids.filter((id) => id !== node);
  const links = others.flatMap((id) => [[node, id] as const, [id, node] as const]);
  return cluster.sim.network.connections.cut(links);
}
