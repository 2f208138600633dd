import { connect, RaftmqError } from '../../client/client.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { checkNotExists, createBackup, requireIdentity } from '../../tools/backup/backup.ts';
import { parseAll, throwConfigError } from '../../util/config-errors.ts';
import { type ParsedArgs, resolveConfig } from '../arguments.ts';
import { resolveCredentials } from '../connection-options.ts';
import { findNodeDirectory } from '../node-paths.ts';
import { printLine } from '../terminal.ts';

/** A node that runs is asked for a snapshot first, so that the file is as new as can be. */
export async function run(args: ParsedArgs): Promise<number> {
  const missingMessage = 'of which node? Name its directory, such as data/1';
  const { out, root } = parseAll({
    out: () =>
      args.options['out'] ?? throwConfigError('--out is missing: which file is to be written?'),
    root: () => findNodeDirectory(args.positionals, missingMessage, 'name one, such as data/1'),
  });

  checkNotExists(out);
  const asIs = args.options['as-is'] !== undefined;
  if (!asIs && lockHolder(root) !== null) await requestSnapshot(root, args);
  const { cluster, snapshot } = await createBackup(root, out);
  const { index, term, rev, bytes } = snapshot;
  const result = { file: out, cluster, index, term, rev, bytes };
  const text = `${out}: cluster ${JSON.stringify(cluster)} as of entry ${index} of term ${term}, rev ${rev}, ${bytes} bytes, all checked`;
  printLine(args.options['json'] === undefined ? text : JSON.stringify(result));
  return 0;
}

async function requestSnapshot(root: string, args: ParsedArgs): Promise<void> {
  const { node, cluster } = await requireIdentity(root);
  const config = resolveConfig(args);
  const endpoint = config.nodes.find(({ id }) => id === node)?.client;
  const fail: (problem: string) => never = (problem) =>
    throwConfigError(
      `node ${node} of cluster ${JSON.stringify(cluster)} runs, and ${problem}: give its configuration with --config, so that it can be asked for a snapshot, or say --as-is to take its newest one as it is`,
    );
  if (endpoint === undefined) fail('the configuration does not name it');
  if (config.cluster !== cluster) {
    fail(`the configuration is of cluster ${JSON.stringify(config.cluster)}`);
  }
  await using client = connect({
    endpoints: [endpoint],
    follow: false,
    ...resolveCredentials(args),
  });
  const status = await client.status({ timeoutMs: STATUS_TIMEOUT_MS }).catch((reason: unknown) => {
    if (reason instanceof RaftmqError && reason.code === 'UNREACHABLE') {
      return fail(`does not listen at ${endpoint}`);
    }
    throw reason;
  });
  if (status.node !== node || status.cluster !== cluster) {
    fail(
      `at ${endpoint} there is node ${status.node} of cluster ${JSON.stringify(status.cluster)}`,
    );
  }
  await client.snapshot({ timeoutMs: SNAPSHOT_TIMEOUT_MS });
}

const STATUS_TIMEOUT_MS = 10_000;
/** A large database takes its time. */
const SNAPSHOT_TIMEOUT_MS = 600_000;
