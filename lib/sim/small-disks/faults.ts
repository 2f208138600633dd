import { FaultInjector } from '../faults/injector.ts';
import { FAULT_NAMES, type Fault } from '../faults/kinds.ts';
import { generateSchedule } from '../faults/schedule.ts';
import type { SmallDiskCluster } from './cluster.ts';

/**
 * An episode adds the node that joins, because it chooses its disk, and the episodes need the newest
 * version. Bit rot and a wipe destroy a node, without which there may be no quorum that has room.
 */
const OMITTED_FAULTS: readonly Fault[] = ['join', 'upgrade', 'rot', 'wipe'];

/**
 * Runs `work` under a random schedule of the usual faults. Requests may fail meanwhile, but the cluster
 * must stay safe. Afterwards, the nodes that were running are started again.
 */
export async function runWithFaults(
  cluster: SmallDiskCluster,
  work: () => Promise<void>,
): Promise<void> {
  const { sim, prng } = cluster;
  const { size, settings, network, clients } = sim.plan;
  const { electionMsMax } = settings;
  const troubleMs = electionMsMax * prng.between(5, 10);
  const without = FAULT_NAMES.filter((it) => OMITTED_FAULTS.includes(it) || prng.happens(0.35));
  if (clients.hasLeaseReads) without.push('jump');
  const options = { size, troubleMs, electionMsMax, without, actions: prng.integer(3, 12) };
  const stopped = cluster.nodes.filter(({ isUp }) => !isUp);
  const injector = new FaultInjector(sim);
  const endMs = sim.eventQueue.now + troubleMs;
  cluster.faultsEndMs = endMs;
  injector.start(generateSchedule(prng, options));
  await work();
  await sim.run(Math.max(endMs, sim.eventQueue.now));
  injector.stop();
  for (const node of cluster.nodes) if (!stopped.includes(node)) node.start();
  await cluster.run(network.lateMs + network.detectMs);
  cluster.faultsEndMs = null;
}
