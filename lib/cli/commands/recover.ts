import { join } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import { computeDatabaseLimits } from '../../server/limits.ts';
import { checkVersionSupported, toInitialMembers } from '../../storage/data-dir/identity.ts';
import { checkEmpty, checkNewClusterName } from '../../tools/backup/backup.ts';
import {
  forceNewCluster,
  inspectRecoverySource,
  type RecoverySource,
} from '../../tools/backup/force-new-cluster.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { type ParsedArgs, resolveConfig } from '../arguments.ts';
import { findNodeDirectory } from '../node-paths.ts';
import { printLine } from '../terminal.ts';

/** Makes a new cluster of what one node still has. Without --yes it only says what it would do. */
export async function run(args: ParsedArgs): Promise<number> {
  const config = resolveConfig(args);
  const missingMessage = 'which node has survived? Name its directory, such as data/1';
  const advice = 'name the one whose log is longest (raftmq log)';
  const root = findNodeDirectory(args.positionals, missingMessage, advice);

  const source = await inspectRecoverySource(root);
  const self = config.nodes.filter(({ id }) => id === source.node);
  if (self.length === 0) {
    throwConfigError(
      `the configuration does not name node ${source.node}: it must say where that listens`,
    );
  }
  const target = join(config.data, `${source.node}`);
  checkNewClusterName(root, source, config.cluster);
  checkEmpty(target);
  checkVersionSupported(root, source.version, config.clusterVersion);
  printLine(formatPlan(source, config, target));
  if (args.options['yes'] === undefined) {
    printLine('Nothing was done. Say --yes to do it.');
    return 0;
  }
  const { cluster, clusterVersion: maxSupportedVersion } = config;
  const newCluster = { cluster, members: toInitialMembers(self), maxSupportedVersion };
  const limits = computeDatabaseLimits(config);
  const { snapshot } = await forceNewCluster(source, config.data, newCluster, limits);
  printLine(`Done: ${target} begins with entry ${snapshot.index}, rev ${snapshot.rev}.`);
  return 0;
}

function formatPlan(
  { root, cluster, node, snapshot, last }: RecoverySource,
  config: Config,
  target: string,
) {
  const from =
    snapshot === null
      ? 'its whole log'
      : `its snapshot of entry ${snapshot.position.index} and its log`;
  return [
    `Node ${node} of cluster ${JSON.stringify(cluster)} in ${root}: ${from}, up to entry ${last.index} of term ${last.term}.`,
    `A new cluster ${JSON.stringify(config.cluster)} of node ${node} alone would begin with that, in ${target}; ${root} stays as it is.`,
    'May be lost: whatever the old cluster acknowledged and this node never stored. Compare the nodes that are left with raftmq log, and recover the one with the highest last term, then the highest last entry.',
    'May appear: entries at the end of its log that were never acknowledged to anyone.',
    `Nodes of ${JSON.stringify(cluster)} are refused by the new cluster: retire all of them, and add new ones with --join.`,
  ].join('\n');
}
