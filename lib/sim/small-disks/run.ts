import { computeRecordingBytes } from '../../diagnostics/recorder/recorder.ts';
import { isSpare } from '../identity.ts';
import { derivePrng, type Prng } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import type { TracerFactory } from '../tracer.ts';
import { startApplications } from './applications.ts';
import { SmallDiskCluster } from './cluster.ts';
import * as episodes from './episodes.ts';
import { runWithFaults } from './faults.ts';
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

/**
 * Runs a cluster on small disks of different sizes. Clients write more than fits, another program
 * fills disks, nodes join, stop and restart, and the usual faults occur.
 * Returns the simulation, which has any violation.
 */
export async function runOnSmallDisks(
  seed: number,
  createTracers?: TracerFactory,
): Promise<Simulation> {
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

function startCluster(sim: Simulation, prng: Prng): SmallDiskCluster {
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
