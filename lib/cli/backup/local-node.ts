import type { Config } from '../../../config/schema.ts';
import { hasCode } from '../../client/common/error-policy.ts';
import { diagnoseEndpoint } from '../../client/platform/probe.ts';
import { isVoter } from '../../raft/membership/quorum.ts';
import { computeDatabaseLimits } from '../../server/startup/limits.ts';
import type { Identity } from '../../storage/data-dir/identity.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { findRunningNodes } from '../../storage/data-dir/nodes.ts';
import type { SnapshotMetadata } from '../../storage/snapshot/format.ts';
import { requireIdentity } from '../../tools/backup/backup.ts';
import { isEmbedded } from '../../tools/backup/embedded-cluster.ts';
import { backUpStoppedNode } from '../../tools/backup/from-directory.ts';
import {
  inspectStoppedNode,
  runsDatabase,
  type StoppedNode,
} from '../../tools/backup/stopped-node.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { StorageError, TransportError } from '../../util/errors.ts';
import { selectCredentials } from '../connection-options.ts';
import { warn } from '../terminal.ts';
import { DownloadError, downloadBackup } from './download.ts';
import { type BackupContext, connectToNode } from './node-client.ts';

/** A node's data directory, and what the command line says about where the nodes listen. */
export type LocalNode = {
  readonly root: string;
  readonly config: Config;
  /** False if `config` has only the default nodes. */
  readonly listsNodes: boolean;
  /** The value of `--endpoints`, or null. */
  readonly endpoints: readonly string[] | null;
};

const AS_IS_ADVICE = 'use --as-is to copy its latest snapshot, which may lack acknowledged writes';

/** Backs up the node in a data directory, whether it is running or stopped (docs/operating.md#backups). */
export async function backUpLocalNode(
  local: LocalNode,
  context: BackupContext,
): Promise<SnapshotMetadata> {
  const { root } = local;
  const identity = await requireIdentity(root);
  const { node, cluster, history, removed } = identity;
  if (removed !== null) {
    throw new StorageError(
      'REMOVED',
      `cannot back up ${root}: node ${node} was removed from its cluster at entry ${removed}, so ` +
        `its data is out of date. Back up a current member, or ${AS_IS_ADVICE}`,
    );
  }
  const [running] = findRunningNodes(root);
  const credentials = selectCredentials(context.connection, running);
  const connection = { ...credentials, cluster, history: history ?? undefined };
  const inCluster = { ...context, connection };
  if (lockHolder(root) === null) return backUpStopped(local, inCluster);
  context.progress.start(`connecting to node ${node}`);
  const anyCluster = { ...context, connection: { ...credentials } };
  const endpoint = await findRunningNode(local, identity, running?.client, anyCluster);
  return downloadBackup([endpoint], inCluster);
}

/**
 * Only the files of a sole voter are known to have every acknowledged write. Any other node may have
 * been left behind, even if the whole cluster has stopped since.
 */
async function backUpStopped(
  { root, config, listsNodes, endpoints }: LocalNode,
  context: BackupContext,
): Promise<SnapshotMetadata> {
  const source = await inspectStoppedNode(root, context.progress);
  const { node, cluster, membership } = source;
  const { configuration } = membership;
  const voters = configuration.members.filter(
    ({ id }) => id !== node && isVoter(configuration, id),
  );
  if (voters.length === 0) {
    const limits = computeDatabaseLimits(config);
    return await backUpStoppedNode(source, limits, context.file, context.progress);
  }
  // Members may have moved, or joined, since this node stopped.
  const isListed = config.cluster === cluster && (listsNodes || !isEmbedded(configuration));
  const configured = isListed ? config.nodes.filter(({ id }) => id !== node) : [];
  const others = endpoints ?? [...voters, ...configured].map(({ client }) => client);
  const running = await selectPossiblyRunning(others);
  if (running.length === 0) throw createStoppedError(source, 'no other member is running');
  const metadata = await downloadBackup(running, context).catch((error: unknown) => {
    throw error instanceof DownloadError ? createStoppedError(source, error.message) : error;
  });
  warn(`raftmq: node ${node} is stopped, so the backup was downloaded from a running member`);
  return metadata;
}

function createStoppedError(source: StoppedNode, cause: string): TransportError {
  const { root, node, snapshot } = source;
  const alternatives = [
    runsDatabase(source) &&
      `keep all that this node has with raftmq recover ${root} --cluster NEW_NAME --data NEW_DIR, and back up NEW_DIR`,
    snapshot && AS_IS_ADVICE,
  ].filter(Boolean);
  const otherwise =
    alternatives.length === 0 ? '' : ` If you cannot, ${alternatives.join(', or ')}.`;
  return new TransportError(
    `cannot back up ${root}: node ${node} is stopped, and the other members may have acknowledged ` +
      `writes without it. Start a majority of the members, and try again.${otherwise}\n${cause}`,
  );
}

/** Drops the endpoints at which certainly no node is listening. */
async function selectPossiblyRunning(endpoints: readonly string[]): Promise<readonly string[]> {
  const distinct = [...new Set(endpoints)].filter((endpoint) => endpoint !== '');
  const diagnoses = await Promise.all(distinct.map((endpoint) => diagnoseEndpoint(endpoint)));
  return distinct.filter((_, i) => !diagnoses[i]?.isCertain);
}

/** Finds the client endpoint of the running node: the one that it publishes, or else a configured or stored one. */
async function findRunningNode(
  { config, endpoints }: LocalNode,
  identity: Identity,
  published: string | undefined,
  context: BackupContext,
): Promise<string> {
  const { node, cluster } = identity;
  const isSameCluster = config.cluster === cluster;
  const configured = isSameCluster ? config.nodes.find(({ id }) => id === node) : undefined;
  const stored = [identity.listens, identity.members.find(({ id }) => id === node)];
  const known = [configured, ...stored].flatMap((source) => source?.client || []);
  const problems: string[] = [];
  let found =
    endpoints === null && published !== undefined
      ? await findEndpoint([published], identity, context, problems)
      : null;
  const untried = endpoints ?? known.filter((each) => each !== published);
  found ??= await findEndpoint(untried, identity, context, problems);
  if (found !== null) return found;
  if (!isSameCluster) {
    problems.push(`the configuration is for cluster ${JSON.stringify(config.cluster)}`);
  }
  return throwConfigError(
    `cannot request a snapshot from the running node ${node} of cluster ` +
      `${JSON.stringify(cluster)}: ${problems.join('; ')}. If the node listens elsewhere, pass its ` +
      `configuration with --config or its client endpoint with --endpoints. Otherwise retry, or ${AS_IS_ADVICE}`,
  );
}

/** Returns the endpoint at which the node replies, or adds the reasons to `problems`. */
async function findEndpoint(
  endpoints: readonly string[],
  { node, cluster }: Identity,
  context: BackupContext,
  problems: string[],
): Promise<string | null> {
  await using clients = new AsyncDisposableStack();
  const attempts = [...new Set(endpoints)].map(async (endpoint) => {
    const client = clients.use(connectToNode(endpoint, context));
    const status = await client.status({ timeoutMs: context.timeoutMs });
    if (status.node === node && status.cluster === cluster) return endpoint;
    const owner = `node ${status.node} of cluster ${JSON.stringify(status.cluster)}`;
    throw new TransportError(`${endpoint} belongs to ${owner}`);
  });
  try {
    return await Promise.any(attempts);
  } catch (aggregate) {
    for (const error of (aggregate as AggregateError).errors as Error[]) {
      if (!hasCode(error, 'UNREACHABLE') && !(error instanceof TransportError)) throw error;
      problems.push(error.message);
    }
    return null;
  }
}
