import { committedClusterId } from '../../../lib/raft/state/configurations.ts';
import { FAULT_NAMES } from '../../../lib/sim/faults/kinds.ts';
import { applyPlanChanges, type Plan } from '../../../lib/sim/plan.ts';
import { derivePrng } from '../../../lib/sim/prng.ts';
import { invariant, Violation } from '../../../lib/sim/violation.ts';
import type { FullNode } from '../env/node.ts';
import type { KvRequest } from '../history/kv-request.ts';
import { FullSimulation } from '../simulation.ts';

/** The deadline for each step in the re-created cluster. */
const DEADLINE_MS = 60_000;
/** The maximum number of old sessions, and of old leases, that stale clients try to use. */
const STALE_IDS_MAX = 4;
/**
 * The number of sessions and leases to open in the new cluster, so that they are created at the
 * same log indexes as those of the old cluster.
 */
const NEW_SESSIONS_AND_LEASES = 60;

/**
 * Re-creates the cluster with the same name and addresses at the end of some runs. One node
 * restarts with its old disk, and must be rejected and exit. Clients keep using their old cluster
 * ID, sessions and leases, and none of their writes may succeed, either before or after the new
 * cluster has an ID.
 */
export async function checkRebootstrap(old: FullSimulation): Promise<void> {
  const { plan } = old;
  const clusterId = getClusterId(old);
  const staleNode = pickStaleNode(old);
  if (!plan.endings.includes('relic') || plan.size < 3 || clusterId === null || !staleNode) return;
  const requests = createStaleRequests(old, clusterId);
  const next = new FullSimulation(createFaultFreePlan(plan), old.system);
  const { id } = staleNode;
  const node = next.node(id);
  const others = next.nodes.filter((peer) => peer !== node);
  next.checker.untrusted.add(id);
  for (const peer of others) peer.start();
  const knowEachOther = (): boolean =>
    others.every((peer) => others.every((other) => peer.knowsIncarnation(other)));
  await waitFor(next, knowEachOther, 'the nodes to record each other');
  await checkStaleRequestsFail(next, others, requests);
  node.copyDataFrom(staleNode);
  node.start();
  await waitFor(next, () => next.offline.has(id), `n${id}, which has stale data, to exit`);
  await checkStaleRequestsFail(next, others, requests);

  node.wipe();
  next.checker.untrusted.delete(id);
  next.offline.delete(id);
  node.start();
  await waitFor(next, () => getClusterId(next) !== null, 'a cluster ID to be assigned');
  invariant(getClusterId(next) !== clusterId, 'the re-created cluster has the old cluster ID');
  await openSessionsAndLeases(next, others);
  await checkStaleRequestsFail(next, next.nodes, requests);
  old.faults.relic += 1;
  old.checker.coverage.refusedRelic += 1;
  old.trace(
    'onNote',
    id,
    `was rejected by the re-created cluster (fingerprint ${next.fingerprint.hash})`,
  );
}

/** Returns the cluster ID, or null if some running node does not know it yet. */
function getClusterId({ nodes }: FullSimulation): number | null {
  const ids = nodes.flatMap(({ state }) => (state ? [committedClusterId(state)] : []));
  return ids.includes(null) ? null : (ids[0] ?? null);
}

/** Returns requests that refer to the old cluster, and must therefore fail in the new one. */
function createStaleRequests(
  { committed, clients }: FullSimulation,
  clusterId: number,
): readonly KvRequest[] {
  const assignedAt = committed.find((entry) => entry.history !== undefined)?.index ?? 0;
  const collectIds = (op: string, name: string): readonly number[] =>
    clients.operations
      .flatMap(({ ask: request, answer }) =>
        (request as KvRequest).op === op && answer.kind === 'ok' ? [answer.reply] : [],
      )
      .filter(({ index }) => Number(index) > assignedAt)
      .map((reply) => Number(reply[name]))
      .slice(0, STALE_IDS_MAX);
  const write = { op: 'put', key: 'k1', value: 'of the old cluster' };
  return [
    { ...write, history: clusterId } as KvRequest,
    ...collectIds('session.open', 'session').map((session) => ({ ...write, session, seq: 1000 })),
    ...collectIds('lease.grant', 'lease').flatMap((lease) => [
      { ...write, lease },
      { op: 'lease.keep', lease },
    ]),
  ];
}

/**
 * Picks a node that knows the incarnations of all initial members, whether or not they still vote.
 */
function pickStaleNode({ nodes, unrecoverable, offline, plan }: FullSimulation): FullNode | null {
  const initialMembers = nodes.filter(({ id }) => id <= plan.size);
  const candidates = initialMembers.filter((peer) => {
    const knows = (other: FullNode): boolean => other === peer || peer.knowsIncarnation(other);
    return !unrecoverable.has(peer.id) && !offline.has(peer.id) && initialMembers.every(knows);
  });
  return candidates.length === 0 ? null : derivePrng(plan.seed, 'relic').pick(candidates);
}

/** Returns a plan for the same cluster with new disks and no faults. */
export function createFaultFreePlan(plan: Plan): Plan {
  const without = FAULT_NAMES.filter((fault) => fault !== 'drift');
  const faultFree = applyPlanChanges(plan, { keep: [], without });
  return {
    ...faultFree,
    settings: plan.settings,
    seed: (plan.seed ^ 0x5bd1e995) >>> 0,
    spares: [],
    disksBefore: plan.disksBefore + 1,
    clients: {
      ...faultFree.clients,
      pendingRequests: 10_000,
      ttlMs: 10 * DEADLINE_MS,
      isWatched: false,
      hasPrograms: false,
    },
  };
}

function waitFor(
  sim: FullSimulation,
  condition: () => boolean,
  description: string,
): Promise<void> {
  return sim.waitFor(
    DEADLINE_MS,
    condition,
    () => `after re-creating the cluster, timed out waiting for ${description}`,
  );
}

async function openSessionsAndLeases(
  sim: FullSimulation,
  [node]: readonly FullNode[],
): Promise<void> {
  for (let i = 0; i < NEW_SESSIONS_AND_LEASES; i += 1) {
    const request = { op: i % 2 === 0 ? 'session.open' : 'lease.grant', ttl: 10 * DEADLINE_MS };
    sim.clients.sendOnce(node?.id ?? 1, request, DEADLINE_MS);
  }
  await waitFor(sim, () => sim.clients.pendingCount === 0, 'replies to new clients');
}

/** Sends the stale requests to every node, and checks that none succeeds. */
async function checkStaleRequestsFail(
  sim: FullSimulation,
  nodes: readonly FullNode[],
  requests: readonly KvRequest[],
): Promise<void> {
  const { clients, plan } = sim;
  const operationsBefore = clients.operations.length;
  const timeoutMs = plan.settings.electionMsMax * 20;
  for (const { id } of nodes)
    for (const request of requests) clients.sendOnce(id, request, timeoutMs);
  await waitFor(sim, () => clients.pendingCount === 0, 'replies to old clients');
  const succeeded = clients.operations
    .slice(operationsBefore)
    .find(({ answer }) => answer.kind === 'ok');
  const description = `a request meant for the previous cluster succeeded: ${JSON.stringify(succeeded?.ask)}`;
  if (succeeded) throw new Violation('history', description);
}
