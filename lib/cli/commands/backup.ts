import { connect, RaftmqError } from '../../client/client.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { checkNotExists, createBackup, requireIdentity } from '../../tools/backup/backup.ts';
import { parseAll, throwConfigError } from '../../util/config-errors.ts';
import { type ParsedArgs, resolveConfig } from '../arguments.ts';
import { resolveCredentials } from '../connection-options.ts';
import { findNodeDirectory } from '../node-paths.ts';
import { printLine } from '../terminal.ts';

/**
 * `raftmq backup`: writes a node's latest snapshot to a file. A running node is asked to take a new
 * snapshot first, so that the backup is up to date.
 */
export async function run(args: ParsedArgs): Promise<number> {
  const missingMessage =
    'no node specified; pass the data directory of the node to back up, such as data/1';
  const { out, root } = parseAll({
    out: () =>
      args.options['out'] ??
      throwConfigError('--out is required; specify the backup file to create'),
    root: () =>
      findNodeDirectory(args.positionals, missingMessage, 'specify a single node, such as data/1'),
  });

  checkNotExists(out);
  const asIs = args.options['as-is'] !== undefined;
  if (!asIs && lockHolder(root) !== null) await requestSnapshot(root, args);
  const { cluster, snapshot } = await createBackup(root, out);
  const { index, term, rev, bytes } = snapshot;
  const result = { file: out, cluster, index, term, rev, bytes };
  const text =
    `${out}: cluster ${JSON.stringify(cluster)} as of entry ${index} of term ${term}, ` +
    `rev ${rev}, ${bytes} bytes, checksums verified`;
  printLine(args.options['json'] === undefined ? text : JSON.stringify(result));
  return 0;
}

async function requestSnapshot(root: string, args: ParsedArgs): Promise<void> {
  const { node, cluster } = await requireIdentity(root);
  const config = resolveConfig(args);
  const endpoint = config.nodes.find(({ id }) => id === node)?.client;
  const fail: (problem: string) => never = (problem) =>
    throwConfigError(
      `cannot request a snapshot from the running node ${node} of cluster ` +
        `${JSON.stringify(cluster)}: ${problem}. Pass the node's configuration with --config, ` +
        'or use --as-is to back up its latest existing snapshot',
    );
  if (endpoint === undefined) fail('the configuration does not list this node');
  if (config.cluster !== cluster) {
    fail(`the configuration is for cluster ${JSON.stringify(config.cluster)}`);
  }
  await using client = connect({
    endpoints: [endpoint],
    follow: false,
    ...resolveCredentials(args),
  });
  const status = await client.status({ timeoutMs: STATUS_TIMEOUT_MS }).catch((reason: unknown) => {
    if (reason instanceof RaftmqError && reason.code === 'UNREACHABLE') {
      return fail(`the node is not listening on ${endpoint}`);
    }
    throw reason;
  });
  if (status.node !== node || status.cluster !== cluster) {
    fail(`${endpoint} belongs to node ${status.node} of cluster ${JSON.stringify(status.cluster)}`);
  }
  await client.snapshot({ timeoutMs: SNAPSHOT_TIMEOUT_MS });
}

const STATUS_TIMEOUT_MS = 10_000;
/** A snapshot of a large database can take minutes. */
const SNAPSHOT_TIMEOUT_MS = 600_000;
