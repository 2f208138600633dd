/** Decides which cluster `raftmq restore` and `raftmq recover` create, and says how to start it. */

import type { Config } from '../../../config/schema.ts';
import { supportedVersion } from '../../raft/membership/cluster-version.ts';
import type { Configuration, Member } from '../../raft/types.ts';
import { toInitialMembers } from '../../storage/data-dir/identity.ts';
import type { NewCluster } from '../../tools/backup/backup.ts';
import { isEmbedded, isOnOneHost } from '../../tools/backup/embedded-cluster.ts';
import { isLoopback } from '../../util/endpoint.ts';
import { formatInvocation, isConfigured, toArgv } from '../settings.ts';
import type { ConfigArgs } from '../syntax/types.ts';
import { warn } from '../terminal.ts';

/** The cluster that a backup or a surviving node belonged to. */
type OldCluster = {
  readonly cluster: string;
  readonly configuration: Configuration;
  /** The members that the new cluster has if it is embedded. */
  readonly members: readonly Member[];
};

export type ClusterPlan = NewCluster & {
  /** True if the members are those of the old cluster, which an application runs. */
  readonly isEmbedded: boolean;
};

/**
 * An embedded cluster keeps its addresses and its name, so that the application starts unchanged. A
 * configuration that gives either takes precedence.
 */
export function planCluster(args: ConfigArgs, config: Config, old: OldCluster): ClusterPlan {
  const keepsMembers = isEmbedded(old.configuration) && !isConfigured(args, 'nodes');
  return {
    cluster: keepsMembers && !isConfigured(args, 'cluster') ? old.cluster : config.cluster,
    members: keepsMembers ? old.members : toInitialMembers(config.nodes),
    maxSupportedVersion: supportedVersion(config),
    isEmbedded: keepsMembers,
  };
}

export function printWarning(message: string): void {
  warn(`raftmq: warning: ${message}`);
}

/** @param ids the nodes whose directories were created. */
export function describeStart(
  args: ConfigArgs,
  { data }: Config,
  plan: ClusterPlan,
  ids: readonly number[],
): string {
  if (!plan.isEmbedded) {
    const isLocal = ids.length === plan.members.length && isOnOneHost(plan.members);
    const argv = toArgv(args);
    return isLocal
      ? `To start the cluster, run: ${formatInvocation('start', argv)}`
      : `To start a node, run on its host: ${formatInvocation('node', ['--id', `${ids[0]}`, ...argv])}`;
  }
  const { members } = plan;
  const stop = members.length > 1 ? 'Stop all old replicas, and start' : 'Start';
  const options = ids.map((id) => `  ${formatOptions(data, id, plan)}`);
  const heading = `${stop} the application with these options of startNode or replicate:`;
  return [heading, ...options].join('\n');
}

function formatOptions(data: string, id: number, { cluster, members }: ClusterPlan): string {
  const quote = (text: string): string => `'${text.replace(/['\\]/g, '\\$&')}'`;
  const addresses = members.map(({ id, peer }) => ({ id, address: peer.slice('tcp://'.length) }));
  const isAlone =
    addresses.length === 1 &&
    addresses.every(({ address }) => isLoopback(address.replace(/:\d+$/, '')));
  const list = addresses.map(({ id, address }) => `${id}: ${quote(address)}`).join(', ');
  const fields = [
    `data: ${quote(data)}`,
    ...(isAlone ? [] : [`id: ${id}`, `members: { ${list} }`]),
    ...(cluster === 'local' ? [] : [`settings: { cluster: ${quote(cluster)} }`]),
  ];
  return `{ ${fields.join(', ')} }`;
}
