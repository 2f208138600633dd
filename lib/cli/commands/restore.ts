import { join } from 'node:path';
import { isOnOneHost, listVoters } from '../../tools/backup/embedded-cluster.ts';
import { restoreNodes } from '../../tools/backup/restore.ts';
import { checkNoOtherNodes } from '../../tools/backup/restore-directories.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { checkPlatform } from '../../util/platform.ts';
import { withBackup } from '../backup/input.ts';
import {
  type ClusterPlan,
  describeStart,
  planCluster,
  printWarning,
} from '../backup/new-cluster.ts';
import { withProgress } from '../progress.ts';
import { resolveConfig } from '../settings.ts';
import type { RESTORE } from '../syntax/files.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { printLine } from '../terminal.ts';

/** `raftmq restore`: creates the data directories of a new cluster from a backup file. */
export async function run(args: ParsedArgs<typeof RESTORE>): Promise<number> {
  checkPlatform();
  const config = resolveConfig(args);
  const { in: option, id, json } = args.options;
  const [file, other] = [option ?? [], args.positionals].flat();
  if (!file || other) throwConfigError('specify one backup file; usage: raftmq restore FILE');
  await withBackup(file, async (backup) => {
    const { cluster: oldName, snapshot } = backup.metadata;
    const { configuration, checksum, index, term, rev } = snapshot;
    const old = { cluster: oldName, configuration, members: listVoters(configuration) };
    const plan = planCluster(args, config, old);
    const nodeIds = selectNodes(plan, id);
    if (plan.isEmbedded) checkNoOtherNodes(config.data, nodeIds, checksum);
    await withProgress((progress) =>
      restoreNodes(backup, config.data, nodeIds, plan, progress, printWarning),
    );
    const { cluster } = plan;
    for (const node of nodeIds) {
      const result = { directory: join(config.data, `${node}`), node, cluster, index, term, rev };
      const text =
        `${result.directory}: restored node ${node} of cluster ${JSON.stringify(cluster)} ` +
        `at entry ${index} of term ${term}, rev ${rev}`;
      printLine(json ? JSON.stringify(result) : text);
    }
    if (!json) printLine(describeStart(args, config, plan, nodeIds));
  });
  return 0;
}

function selectNodes({ members, isEmbedded }: ClusterPlan, id: string | undefined): number[] {
  const ids = members.map((member) => member.id);
  if (id !== undefined) {
    if (ids.includes(Number(id))) return [Number(id)];
    const subject = isEmbedded ? 'the voters in the backup' : 'the configured nodes';
    throwConfigError(`--id ${id}: unknown node; ${subject} are ${ids.join(', ')}`);
  }
  if (!isEmbedded || isOnOneHost(members)) return ids;
  const list = members.map((member) => `${member.id} at ${member.peer}`).join(', ');
  return throwConfigError(
    `the backup is from replicas on several hosts (${list}); run this command on each host with ` +
      'its --id, or create a single node on this host with --nodes 1',
  );
}
