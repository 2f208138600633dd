import { join } from 'node:path';
import { toInitialMembers } from '../../storage/data-dir/identity.ts';
import { restoreNodes } from '../../tools/backup/restore.ts';
import { parseAll, throwConfigError } from '../../util/config-errors.ts';
import { type ParsedArgs, resolveConfig } from '../arguments.ts';
import { withProgress } from '../progress.ts';
import { printLine } from '../terminal.ts';

/** `raftmq restore`: creates the data directories of a new cluster from a backup file. */
export async function run(args: ParsedArgs): Promise<number> {
  const config = resolveConfig(args);
  const { id, json } = args.options;
  const configuredIds = config.nodes.map((node) => node.id);
  const { file, nodeIds } = parseAll({
    file: () =>
      args.options['in'] ??
      throwConfigError('--in is required; specify the backup file to restore'),
    nodeIds: () => {
      if (id === undefined) return configuredIds;
      if (configuredIds.includes(Number(id))) return [Number(id)];
      const names = configuredIds.join(', ');
      return throwConfigError(`--id ${id}: unknown node; the configured nodes are ${names}`);
    },
  });

  const { cluster, data, nodes, clusterVersion: maxSupportedVersion } = config;
  const members = toInitialMembers(nodes);
  const newCluster = { cluster, members, maxSupportedVersion };
  const { index, term, rev } = await withProgress((progress) =>
    restoreNodes(file, data, nodeIds, newCluster, progress),
  );
  for (const node of nodeIds) {
    const result = { directory: join(data, `${node}`), node, cluster, index, term, rev };
    const text =
      `${result.directory}: restored node ${node} of cluster ${JSON.stringify(cluster)} ` +
      `at entry ${index} of term ${term}, rev ${rev}`;
    printLine(json === undefined ? text : JSON.stringify(result));
  }
  return 0;
}
