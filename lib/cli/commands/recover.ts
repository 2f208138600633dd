import { join } from 'node:path';
import { computeDatabaseLimits } from '../../server/startup/limits.ts';
import { toInitialMembers } from '../../storage/data-dir/identity.ts';
import {
  checkRecoverable,
  checkTarget,
  forceNewCluster,
} from '../../tools/backup/force-new-cluster.ts';
import { checkNoOtherNodes } from '../../tools/backup/restore-directories.ts';
import { inspectStoppedNode, type StoppedNode } from '../../tools/backup/stopped-node.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { checkPlatform } from '../../util/platform.ts';
import {
  type ClusterPlan,
  describeStart,
  planCluster,
  printWarning,
} from '../backup/new-cluster.ts';
import { findNodeDirectory } from '../node-paths.ts';
import { withProgress } from '../progress.ts';
import { resolveConfig } from '../settings.ts';
import type { RECOVER } from '../syntax/files.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { printLine } from '../terminal.ts';

/**
 * `raftmq recover`: creates a new single-node cluster from the data of a surviving node. Without
 * `--yes` it only prints the plan.
 */
export async function run(args: ParsedArgs<typeof RECOVER>): Promise<number> {
  checkPlatform();
  const config = resolveConfig(args);
  const advice = 'specify the node with the most up-to-date log (compare them with raftmq log)';
  const root = findNodeDirectory(args.positionals[0] ?? '', advice);

  const source = await withProgress((progress) => inspectStoppedNode(root, progress));
  const { configuration } = source.membership;
  const old = { ...source, configuration, members: toInitialMembers(configuration.members) };
  const planned = planCluster(args, config, old);
  const plan = { ...planned, members: planned.members.filter(({ id }) => id === source.node) };
  if (plan.members.length === 0) {
    throwConfigError(
      `node ${source.node} is not in the configuration; add it with the endpoints it should listen on`,
    );
  }
  const target = join(config.data, `${source.node}`);
  checkRecoverable(source, target, plan);
  if (plan.isEmbedded) checkNoOtherNodes(config.data, [source.node], null);
  const hasWarned = await checkTarget(source, target, printWarning);
  printLine(formatPlan(source, plan, target));
  if (!args.options.yes) {
    printLine('Nothing was changed. Run the command again with --yes to recover.');
    return 0;
  }
  const limits = computeDatabaseLimits(config);
  const warn = hasWarned ? () => {} : printWarning;
  const snapshot = await withProgress((progress) =>
    forceNewCluster(source, config.data, plan, limits, progress, warn),
  );
  printLine(`Recovered: ${target} starts at entry ${snapshot.index}, rev ${snapshot.rev}.`);
  if (plan.isEmbedded) printLine(describeStart(args, config, plan, [source.node]));
  return 0;
}

const SALVAGE_RISK =
  'May be inconsistent: the snapshot or the log is damaged, so the database is used. Its rows are ' +
  'verified, but after a crash of the host, some may be older than others. Check your latest data.';

function formatPlan(
  { root, cluster, node, snapshot, salvaged, last }: StoppedNode,
  plan: ClusterPlan,
  target: string,
) {
  const intact =
    snapshot === null
      ? 'the complete log'
      : `the snapshot at entry ${snapshot.position.index} and the log`;
  const from = salvaged ? `its database at entry ${salvaged.index} and the log` : intact;
  return [
    `Source: node ${node} of cluster ${JSON.stringify(cluster)} in ${root}, ` +
      `using ${from}, up to entry ${last.index} of term ${last.term}.`,
    `Result: a new cluster ${JSON.stringify(plan.cluster)} in ${target}, ` +
      `with node ${node} as its only member. ${root} is not modified.`,
    'May be lost: writes that the old cluster acknowledged but this node never stored. ' +
      'Compare the surviving nodes with raftmq log, and recover the one with the highest ' +
      'last term, then the highest last entry.',
    'May appear: writes at the end of this log that were never acknowledged to a client.',
    ...(salvaged ? [SALVAGE_RISK] : []),
    'The new cluster rejects the nodes of the old one. Shut all of them down, and add new nodes ' +
      `with ${plan.isEmbedded ? 'autoJoin' : '--join'} and empty directories.`,
  ].join('\n');
}
