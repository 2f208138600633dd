import { connect, RaftmqError } from '../../client/client.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { checkNotExists, createBackup, requireIdentity } from '../../tools/backup/backup.ts';
import { readAll, refuse } from '../../util/config-errors.ts';
import { type Arguments, configOf } from '../arguments.ts';
import { accessOf } from '../connection-options.ts';
import { nodeAt } from '../node-paths.ts';
import { say } from '../terminal.ts';

/** A node that runs is asked for a snapshot first, so that the file is as new as can be. */
export async function run(given: Arguments): Promise<number> {
  const whose = 'of which node? Name its directory, such as data/1';
  const { out, root } = readAll({
    out: () => given.options['out'] ?? refuse('--out is missing: which file is to be written?'),
    root: () => nodeAt(given.words, whose, 'name one, such as data/1'),
  });

  checkNotExists(out);
  const asIs = given.options['as-is'] !== undefined;
  if (!asIs && lockHolder(root) !== null) await askForSnapshot(root, given);
  const { cluster, snapshot } = await createBackup(root, out);
  const { index, term, rev, bytes } = snapshot;
  const told = { file: out, cluster, index, term, rev, bytes };
  const text = `${out}: cluster ${JSON.stringify(cluster)} as of entry ${index} of term ${term}, rev ${rev}, ${bytes} bytes, all checked`;
  say(given.options['json'] === undefined ? text : JSON.stringify(told));
  return 0;
}

async function askForSnapshot(root: string, given: Arguments): Promise<void> {
  const { node, cluster } = await requireIdentity(root);
  const config = configOf(given);
  const place = config.nodes.find(({ id }) => id === node)?.client;
  const wrong: (found: string) => never = (found) =>
    refuse(
      `node ${node} of cluster ${JSON.stringify(cluster)} runs, and ${found}: give its configuration with --config, so that it can be asked for a snapshot, or say --as-is to take its newest one as it is`,
    );
  if (place === undefined) wrong('the configuration does not name it');
  if (config.cluster !== cluster) {
    wrong(`the configuration is of cluster ${JSON.stringify(config.cluster)}`);
  }
  await using client = connect({ endpoints: [place], follow: false, ...accessOf(given) });
  const asked = await client.status({ timeoutMs: ANSWER_MS }).catch((reason: unknown) => {
    if (reason instanceof RaftmqError && reason.code === 'UNREACHABLE') {
      return wrong(`does not listen at ${place}`);
    }
    throw reason;
  });
  if (asked.node !== node || asked.cluster !== cluster) {
    wrong(`at ${place} there is node ${asked.node} of cluster ${JSON.stringify(asked.cluster)}`);
  }
  await client.snapshot({ timeoutMs: SNAPSHOT_MS });
}

const ANSWER_MS = 10_000;
/** A large database takes its time. */
const SNAPSHOT_MS = 600_000;
