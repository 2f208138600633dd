import { inspect, isDeepStrictEqual } from 'node:util';
import type { NodeId } from '../../../lib/raft/types.ts';
import type { Plan } from '../../../lib/sim/plan.ts';
import { Violation } from '../../../lib/sim/violation.ts';
import { FullCluster } from '../checkers/full-cluster.ts';
import { runPlan } from '../run-seed.ts';
import type { BuiltInSystem } from '../simulation.ts';
import { type PlanOverrides, ScriptedCluster } from './cluster.ts';

/** A scripted run that throws a `Violation` if the cluster does not behave as its title says. */
export type Scenario = (seed: number) => Promise<void>;

/**
 * Starts a cluster and waits until it is idle, with a committed write on every node. `follower` and
 * `other` are the first two followers, if the cluster has that many.
 */
export async function startCluster(size: number, seed: number, changes: PlanOverrides = {}) {
  // A long heartbeat interval makes simulated time cheap.
  const settings = { heartbeatMs: 40, ...changes.settings };
  const cluster = new ScriptedCluster(size, { ...changes, seed, settings });
  const healed = new FullCluster(cluster.sim, cluster.sim.nodes);
  cluster.start(...cluster.ids);
  await healed.waitUntilReady();
  await cluster.replicate(size);
  const leader = healed.leader.id;
  const followers = cluster.peersOf(leader);
  const [follower, other] = followers as [NodeId, NodeId];
  return { cluster, healed, leader, followers, follower, other };
}

/** Runs both phases of a plan, and throws its violation. */
export async function checkPlan(plan: Plan, system: BuiltInSystem): Promise<void> {
  const { violation } = await runPlan(plan, system);
  if (violation) throw violation;
}

export function expect(condition: boolean, expectation: string): void {
  if (!condition) throw new Violation('service', `expected that ${expectation}`);
}

export function expectEqual(actual: unknown, expected: unknown, subject: string): void {
  const format = (value: unknown): string =>
    inspect(value, { maxStringLength: 40, breakLength: Infinity });
  expect(
    isDeepStrictEqual(actual, expected),
    `${subject} is ${format(expected)}, not ${format(actual)}`,
  );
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
