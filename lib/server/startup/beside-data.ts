import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Config } from '../../../config/schema.ts';
import type { Member } from '../../client/common/operations.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { listStoredNodes, type StoredNode } from '../../storage/data-dir/nodes.ts';
import { readOnlyDisk } from '../../storage/fs/node-disk.ts';
import type { LogOwner } from '../../storage/wal/segment.ts';
import { StorageError } from '../../util/errors.ts';
import { majority } from '../../util/majority.ts';
import { nodeCredentials } from '../access/node-credentials.ts';
import type { MemberOptions } from './join.ts';

/** The time for the other nodes to start, if all of them are being started together. */
const TIMEOUT_MS = 10_000;
const ATTEMPT_MS = 1000;
const RETRY_MS = 100;

/**
 * Keeps a new node from creating a cluster beside the data of another node. That would happen if the
 * volumes came back on each other's hosts: every node would find its own directory missing. Such a
 * node starts only if the cluster is running, and has never known it with data.
 *
 * @throws {StorageError} FOREIGN otherwise.
 */
export async function checkNotBesideData(options: MemberOptions): Promise<void> {
  const { config, id, autoJoin, logger, signal } = options;
  const mayCreateCluster =
    config.nodes.some((node) => node.id === id) && (autoJoin || !options.join);
  const deadline = performance.now() + TIMEOUT_MS;
  for (let hasWarned = false; mayCreateCluster; hasWarned = true) {
    const neighbor = await findUnexplainedNeighbor(config, id);
    if (neighbor === null) return;
    const members = await fetchMembers(options);
    if (members && !members.some((it) => it.id === id && it.incarnation !== null)) return;
    const canWait = members === null && config.nodes.length > 1 && performance.now() < deadline;
    if (!canWait) throw createBesideError(config, id, neighbor);
    if (!hasWarned) logger.warn('start.waiting', { why: 'beside', path: neighbor.path });
    await sleep(RETRY_MS);
    signal?.throwIfAborted();
  }
}

/** Returns a node with data that does not evidently share the directory with the new node `id`. */
async function findUnexplainedNeighbor(config: Config, id: number): Promise<StoredNode | null> {
  const { data, cluster, nodes } = config;
  const stored = listStoredNodes(data);
  const isListed = (node: StoredNode): boolean => nodes.some((it) => it.id === node.id);
  const isRunningHere = (node: StoredNode): boolean =>
    (isListed(node) || node.identity.cluster !== cluster) && lockHolder(node.path) !== null;
  const isExplanation = (node: StoredNode): boolean =>
    node.id === id || isRunningHere(node) || isGrowingHere(config, id, node);
  if (stored.some(isExplanation)) return null;
  const flags = await Promise.all(stored.map(hasData));
  const withData = stored.filter((_, i) => flags[i]);
  // The remaining nodes are then too few to create a cluster.
  if (withData.filter(isListed).length >= majority(nodes.length)) return null;
  return withData[0] ?? null;
}

/**
 * A single node may grow on its own host, with the nodes starting in any order. If all of them are
 * needed to create a cluster, the new ones wait for it.
 */
function isGrowingHere({ bootstrap, nodes }: Config, id: number, neighbor: StoredNode): boolean {
  const [own, other] = [id, neighbor.id].map(
    (member) => nodes.find((it) => it.id === member)?.peer,
  );
  if (bootstrap !== 'all' || neighbor.identity.members?.length !== 1 || !own || !other)
    return false;
  return new URL(own).hostname === new URL(other).hostname;
}

/** A node that has only waited for its cluster to be created has nothing to lose. */
async function hasData({ path, identity }: StoredNode): Promise<boolean> {
  if (identity.history || identity.origin || identity.hasLog === undefined) return true;
  if (!identity.hasLog) return false;
  // A cluster gets its ID only after its first entries.
  const { hasEntries } = await import('../../storage/wal/recover.ts');
  return await hasEntries(readOnlyDisk(join(path, 'wal')), identity as LogOwner);
}

/** Returns the members of the running cluster, or null if no node with data answers. */
async function fetchMembers(options: MemberOptions): Promise<readonly Member[] | null> {
  const { config, id } = options;
  const endpoints =
    options.join ?? config.nodes.filter((it) => it.id !== id).map(({ client }) => client);
  if (endpoints.length === 0) return null;
  const { connect, RaftmqError } = await import('../../client/client.ts');
  const { cluster } = config;
  await using client = connect({
    endpoints,
    cluster,
    timeoutMs: ATTEMPT_MS,
    ...nodeCredentials(options),
  });
  try {
    return (await client.status()).last > 0 ? (await client.members()).members : null;
  } catch (error) {
    if (error instanceof RaftmqError) return null;
    throw error;
  }
}

function createBesideError({ data }: Config, id: number, neighbor: StoredNode): StorageError {
  return new StorageError(
    'FOREIGN',
    `${resolve(data)} holds the data of node ${neighbor.id} but none of node ${id}, which could ` +
      `create an empty cluster beside it. To use that data, pass the ID ${neighbor.id} and the ` +
      `members of its cluster, on the host that has its address. To add node ${id}, start the ` +
      'cluster first and use an ID that it does not know, or give the node its own directory',
  );
}
