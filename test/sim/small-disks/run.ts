import { computeRecordingBytes } from '../../../lib/diagnostics/recorder/recorder.ts';
import { FAULT_NAMES, type Fault } from '../../../lib/sim/faults/kinds.ts';
import { isSpare } from '../../../lib/sim/identity.ts';
import type { Plan } from '../../../lib/sim/plan.ts';
import { derivePrng, type Prng } from '../../../lib/sim/prng.ts';
import type { Tracer } from '../../../lib/sim/tracer.ts';
import { FullInjector } from '../faults/injector.ts';
import { generateFullSchedule } from '../faults/schedule.ts';
import type { FullSimulation } from '../simulation.ts';
import { CallWorkload } from '../workloads/calls.ts';
import { InterruptionWorkload } from '../workloads/queues/interruptions.ts';
import { RecipeWorkload } from '../workloads/recipes.ts';
import { ViewWorkload } from '../workloads/views.ts';
import { SmallDiskCluster } from './cluster.ts';
import * as episodes from './episodes.ts';
import { createSimulation, MIB } from './setup.ts';

const { overwrite, load, failJobs, deleteData, join, stopOne, startAll, restart } = episodes;
const { fillDisks, freeDisks } = episodes;

const WRITES: readonly episodes.Episode[] = [overwrite, overwrite, load, load, failJobs];
const EVENTS = [join, join, stopOne, stopOne, startAll, restart, fillDisks, freeDisks, deleteData];
/** A run has this many rounds, each with an event and then writes. Another round with faults may follow each. */
const ROUNDS = 3;
const DISK_MIBS = [14, 16, 24, 40, 4096];
const QUOTA_BYTES = 3 * MIB;
const RECORDING_BYTES = 64 * MIB;
/** As large as the values that fill the cluster, so that a handler is rejected when those are. */
const RESULT_BYTES = 60_000;
/**
 * An episode adds the node that joins, because it chooses its disk, and the episodes need the newest
 * version. Bit rot and a wipe destroy a node, without which there may be no quorum that has room.
 */
const OMITTED_FAULTS: readonly Fault[] = ['join', 'upgrade', 'rot', 'wipe'];

/**
 * Runs a cluster on small disks of different sizes. Clients write more than fits, another program
 * fills disks, nodes join, stop and restart, and the usual faults occur.
 * Returns the simulation, which has any violation.
 */
export async function runOnSmallDisks(
  seed: number,
  createTracers?: (plan: Plan) => readonly Tracer[],
): Promise<FullSimulation> {
  const prng = derivePrng(seed, 'small disks');
  const sim = createSimulation(seed, prng.pick([1, 1, 2, 3, 3, 3]), prng);
  for (const tracer of createTracers?.(sim.plan) ?? []) sim.addTracer(tracer);
  try {
    const cluster = startCluster(sim, prng);
    await cluster.checkServes();
    const finishApplications = startApplications(sim);
    for (let round = 0; round < ROUNDS; round += 1) {
      await runRound(cluster, prng.pick(EVENTS));
      if (prng.happens(0.4)) continue;
      await runWithFaults(cluster, () =>
        runRound(cluster, prng.pick([fillDisks, prng.pick(EVENTS)])),
      );
      await cluster.checkServes();
    }
    await checkRecovers(cluster);
    if (cluster.hasRoom) await finishApplications();
  } catch (reason) {
    sim.fail(reason);
  }
  return sim;
}

async function runRound(cluster: SmallDiskCluster, event: episodes.Episode): Promise<void> {
  for (const episode of [event, cluster.prng.pick(WRITES)]) {
    cluster.sim.trace('onNote', 1, `small disks: ${episode.name}`);
    await episode(cluster);
    cluster.isSettled = false;
    await cluster.checkServes();
  }
}

function startCluster(sim: FullSimulation, prng: Prng): SmallDiskCluster {
  const cluster = new SmallDiskCluster(sim, prng);
  cluster.dataBytes = episodes.HOT_BYTES;
  const quotaBytes = prng.happens(0.2) ? QUOTA_BYTES : 0;
  // The quota also counts the names of keys, and writes that are in progress.
  if (quotaBytes > 0) cluster.quotaBytes = 0.8 * quotaBytes;
  for (const node of sim.nodes) {
    node.setup = { quotaBytes };
    if (isSpare(node.id)) continue;
    const disk = node.storage.limitSize(prng.pick(DISK_MIBS) * MIB);
    if (prng.happens(0.1))
      disk.recordingBytesMax = computeRecordingBytes(RECORDING_BYTES, disk.size);
    node.start();
  }
  return cluster;
}

/** Checks that deleting the data is all that it takes for every node to catch up and accept writes. */
async function checkRecovers(cluster: SmallDiskCluster): Promise<void> {
  await startAll(cluster);
  await freeDisks(cluster);
  await deleteData(cluster);
  await cluster.checkCatchesUp();
  await cluster.send([{ op: 'put', key: 'hot/0', value: 'last' }], cluster.hasRoom);
  await cluster.checkCatchesUp();
}

/**
 * Starts workers and one other workload of the client library, whose promises must hold however full the
 * cluster is. Returns a function that checks that they finish, which needs room.
 */
function startApplications(sim: FullSimulation): () => Promise<void> {
  const createOther = derivePrng(sim.plan.seed, 'applications').pick([
    () => new CallWorkload(sim),
    () => new ViewWorkload(sim),
    () => new RecipeWorkload(sim, 'lock'),
  ]);
  const workloads = [createOther(), new InterruptionWorkload(sim, RESULT_BYTES)];
  for (const workload of workloads) workload.start();
  return async () => {
    for (const workload of workloads) await workload.checkLiveness();
  };
}

/**
 * Runs `work` under a random schedule of the usual faults. Requests may fail meanwhile, but the cluster
 * must stay safe. Afterwards, the nodes that were running are started again.
 */
async function runWithFaults(cluster: SmallDiskCluster, work: () => Promise<void>): Promise<void> {
  const { sim, prng } = cluster;
  const { size, settings, network, clients } = sim.plan;
  const { electionMsMax } = settings;
  const troubleMs = electionMsMax * prng.between(5, 10);
  const without = FAULT_NAMES.filter((it) => OMITTED_FAULTS.includes(it) || prng.happens(0.35));
  if (clients.hasLeaseReads) without.push('jump');
  const options = { size, troubleMs, electionMsMax, without, actions: prng.integer(3, 12) };
  const stopped = cluster.nodes.filter(({ isUp }) => !isUp);
  const injector = new FullInjector(sim);
  const endMs = sim.eventQueue.now + troubleMs;
  cluster.faultsEndMs = endMs;
  injector.start(generateFullSchedule(prng, options));
  await work();
  await sim.run(Math.max(endMs, sim.eventQueue.now));
  injector.stop();
  for (const node of cluster.nodes) if (!stopped.includes(node)) node.start();
  await cluster.run(network.lateMs + network.detectMs);
  cluster.faultsEndMs = null;
}
