import {
  JOBS_PER_OPERATION_MAX,
  REASON_BYTES_MAX,
} from '../../../lib/protocol/client/queue-operations.ts';
import { createMember, isSpare } from '../../../lib/sim/identity.ts';
import { sumFileSizes } from '../env/disk-images.ts';
import type { FullNode } from '../env/node.ts';
import type { SizedDisk } from '../env/sized-disk.ts';
import { FullOperator } from '../faults/operator.ts';
import type { SmallDiskCluster, SpaceRequest } from './cluster.ts';
import { MIB } from './setup.ts';

const VALUE_BYTES = 60_000;
const VALUE = 'v'.repeat(VALUE_BYTES);
/** The number of keys that are overwritten, and of the writes that are sent together. */
const HOT_KEYS = 6;
export const HOT_BYTES = HOT_KEYS * VALUE_BYTES;
/** The most that a job takes, with the reason of its failure. */
const JOB_BYTES = REASON_BYTES_MAX + 100;

/** Something that clients, operators or other programs do to a cluster. */
export type Episode = (cluster: SmallDiskCluster) => Promise<void>;

function createPuts(prefix: string): readonly SpaceRequest[] {
  return Array.from({ length: HOT_KEYS }, (_, i) => ({
    op: 'put',
    key: `${prefix}${i}`,
    value: VALUE,
  }));
}

function diskOf({ storage }: FullNode): SizedDisk {
  return storage.sized as SizedDisk;
}

/** Overwrites a few keys, which adds history and no data. */
export async function overwrite(cluster: SmallDiskCluster): Promise<void> {
  for (let left = cluster.prng.between(3, 14) * MIB; left > 0; left -= HOT_BYTES) {
    if (!(await cluster.send(createPuts('hot/'), cluster.hasRoom))) return;
  }
}

/** Adds keys, often more than the smaller disks can hold. */
export async function load(cluster: SmallDiskCluster): Promise<void> {
  for (let left = cluster.prng.between(1, 8) * MIB; left > 0; left -= HOT_BYTES) {
    cluster.dataBytes += HOT_BYTES;
    if (!(await cluster.send(createPuts(`bulk/${cluster.dataBytes}/`), cluster.hasRoom))) return;
  }
}

/** Publishes small jobs, and turns them into dead letters with long reasons. */
export async function failJobs(cluster: SmallDiskCluster): Promise<void> {
  const [queue, limit] = ['jobs', JOBS_PER_OPERATION_MAX];
  const send = async (request: SpaceRequest): Promise<Readonly<Record<string, unknown>>> =>
    (await cluster.send([request], cluster.hasRoom))?.[0] ?? {};
  const batches = cluster.prng.pick([1, 2, 9]);
  const values = Array.from({ length: limit }, (_, i) => i);
  cluster.dataBytes += batches * limit * JOB_BYTES;
  const { lease } = await send({ op: 'lease.grant', ttl: 3_600_000 });
  for (let i = 0; i < batches; i += 1) await send({ op: 'queue.publish', queue, values });
  for (let i = 0; i < batches && lease !== undefined; i += 1) {
    const { claim, jobs } = await send({ op: 'queue.take', queue, lease, limit });
    if (!claim) return;
    const ids = (jobs as readonly { readonly id: number }[]).map(({ id }) => id);
    const reason = `${i}`.padEnd(REASON_BYTES_MAX, '.');
    await send({ op: 'queue.release', queue, claim, ids, as: 'dead', reason });
  }
}

/** Deletes everything but the overwritten keys, which must work however full the cluster is. */
export async function deleteData(cluster: SmallDiskCluster): Promise<void> {
  const isRequired = cluster.nodes.every(({ isUp }) => isUp);
  const requests = [
    { op: 'delete.range', prefix: 'bulk/' },
    { op: 'queue.delete', queue: 'jobs' },
  ];
  if (await cluster.send(requests, isRequired)) cluster.dataBytes = HOT_BYTES;
}

/** Adds a voter or a learner. Its disk may hold a snapshot, and yet be too small to run on. */
export async function join(cluster: SmallDiskCluster): Promise<void> {
  const { sim, prng } = cluster;
  const node = sim.nodes.find(({ id, host }) => isSpare(id) && host.generation === 0);
  if (!node) return;
  // A leader that has shortened its log must send a snapshot.
  if (prng.happens(0.7) && cluster.leader)
    sim.clients.sendAndForget(cluster.leader.id, 'defrag', {});
  await cluster.run(1000);
  const snapshotBytes = cluster.leader ? sumFileSizes(cluster.leader.storage.snapshots) : 0;
  const tightBytes = Math.ceil(prng.between(2.2, 3.2) * snapshotBytes) + 5 * MIB;
  node.storage.limitSize(prng.pick([tightBytes, tightBytes, 16 * MIB]));
  sim.offline.delete(node.id);
  node.start();
  const { incarnation, version } = node;
  const member = { ...createMember(node.id), incarnation, version };
  const change = { op: 'add', node: member, learner: prng.happens(0.3) };
  if (cluster.leader) new FullOperator(sim).change(cluster.leader, [change]);
  await cluster.run(2000);
}

export async function stopOne({ nodes, prng }: SmallDiskCluster): Promise<void> {
  if (nodes.every(({ isUp }) => isUp) && nodes.length > 2) prng.pick(nodes).kill();
}

export async function startAll(cluster: SmallDiskCluster): Promise<void> {
  for (const node of cluster.nodes) node.start();
  await cluster.run(cluster.prng.between(0, 1500));
}

/** Restarts one node or all. After a power failure, a node rebuilds its database. */
export async function restart(cluster: SmallDiskCluster): Promise<void> {
  const { nodes, prng } = cluster;
  const stop = prng.pick(['kill', 'losePower'] as const);
  const crash = { kept: prng.pick([0, 0.5, 0.9]), torn: prng.pick([0, 0.3]) };
  for (const node of prng.happens(0.4) ? nodes : [prng.pick(nodes)]) node[stop](crash);
  await startAll(cluster);
}

/** Lets another program fill one disk or all. It may also take every block that is freed. */
export async function fillDisks(cluster: SmallDiskCluster): Promise<void> {
  const { nodes, prng } = cluster;
  // A node that is rebuilding its database or installing a snapshot would exit.
  await cluster.run(1500);
  for (const node of prng.happens(0.4) ? nodes : [prng.pick(nodes)]) {
    const share = prng.pick([0.8, 1]);
    diskOf(node).fill(share);
    diskOf(node).isRunaway ||= share === 1 && prng.happens(0.5);
  }
  await cluster.run(1500);
}

export async function freeDisks({ nodes }: SmallDiskCluster): Promise<void> {
  for (const node of nodes) diskOf(node).removeForeignFiles();
}
