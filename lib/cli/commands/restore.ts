import { join } from 'node:path';
import { toInitialMembers } from '../../storage/data-dir/identity.ts';
import { restoreNodes } from '../../tools/backup/backup.ts';
import { readAll, refuse } from '../../util/config-errors.ts';
import { type Arguments, configOf } from '../arguments.ts';
import { say } from '../terminal.ts';

export async function run(given: Arguments): Promise<number> {
  const config = configOf(given);
  const { id, json } = given.options;
  const ids = config.nodes.map((node) => node.id);
  const { file, wanted } = readAll({
    file: () => given.options['in'] ?? refuse('--in is missing: which backup is to be restored?'),
    wanted: () => {
      if (id === undefined) return ids;
      if (ids.includes(Number(id))) return [Number(id)];
      const names = ids.join(', ');
      return refuse(`--id ${id}: there is no such node; the configuration names ${names}`);
    },
  });

  const { cluster, data, nodes, clusterVersion: maxSupportedVersion } = config;
  const members = toInitialMembers(nodes);
  const labels = await restoreNodes(file, data, wanted, { cluster, members, maxSupportedVersion });
  for (const [i, { snapshot }] of labels.entries()) {
    const node = wanted[i] as number;
    const { index, term, rev } = snapshot;
    const told = { directory: join(data, `${node}`), node, cluster, index, term, rev };
    const text = `${told.directory}: node ${node} of cluster ${JSON.stringify(cluster)}, which begins with entry ${index} of term ${term}, rev ${rev}`;
    say(json === undefined ? text : JSON.stringify(told));
  }
  return 0;
}
