import { listOwnOrStoredNodes } from '../../storage/data-dir/nodes.ts';
import type { SnapshotMetadata } from '../../storage/snapshot/format.ts';
import { BackupFile } from '../../tools/backup/backup-file.ts';
import { copyNewestSnapshot } from '../../tools/backup/from-directory.ts';
import { parseAll, throwConfigError } from '../../util/config-errors.ts';
import { isConfigured, type ParsedArgs, resolveConfig } from '../arguments.ts';
import { DownloadError, downloadBackup } from '../backup/download.ts';
import { backUpLocalNode } from '../backup/local-node.ts';
import type { BackupContext } from '../backup/node-client.ts';
import {
  hasEndpoints,
  listEndpoints,
  parseTimeout,
  resolveCredentials,
  resolveTarget,
} from '../connection-options.ts';
import { findLiveNodes } from '../data-option.ts';
import { findNodeDirectory } from '../node-paths.ts';
import { withProgress } from '../progress.ts';
import { clearStatusLine, printLine } from '../terminal.ts';

const TIMEOUT_MS_DEFAULT = 10_000;
const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/**
 * `raftmq backup`: writes a file with every write that was acknowledged before the command started,
 * or fails. The data comes from a running cluster, or from the node in a data directory.
 */
export async function run(args: ParsedArgs): Promise<number> {
  const { out, root, timeoutMs } = parseAll({
    out: () =>
      args.options['out'] ??
      throwConfigError('--out is required; specify the backup file to create'),
    root: () => parseDirectory(args),
    timeoutMs: () => parseTimeout(args).timeoutMs ?? TIMEOUT_MS_DEFAULT,
  });
  // The listeners come first, so that no signal can end the process once the files exist.
  using _signals = onStopSignal(() => file[Symbol.dispose]());
  using file = await BackupFile.create(out);
  const { cluster, snapshot } = await withProgress((progress) =>
    writeBackup(args, root, { file, progress, timeoutMs }),
  );
  await file.publish();
  const { index, term, rev, bytes } = snapshot;
  const result = { file: out, cluster, index, term, rev, bytes };
  const text =
    `${out}: cluster ${JSON.stringify(cluster)} as of entry ${index} of term ${term}, ` +
    `rev ${rev}, ${bytes} bytes, checksums verified`;
  printLine(args.options['json'] === undefined ? text : JSON.stringify(result));
  return 0;
}

/** Returns the node's data directory, or null for a backup over the network. */
function parseDirectory(args: ParsedArgs): string | null {
  const { data } = args.settings;
  const isAsIs = args.options['as-is'] !== undefined;
  const usesData = data !== undefined && (isAsIs || isDirectoryTheSource(args, data));
  const positionals = args.positionals.length === 0 && usesData ? [data] : args.positionals;
  if (positionals.length === 0 && !isAsIs) return null;
  const missingMessage =
    'no node specified; pass the data directory of the node to back up, such as data/1';
  return findNodeDirectory(positionals, missingMessage, 'specify a single node, such as data/1');
}

/**
 * Returns true if the backup of `--data` must be that of a single node's directory, which also works
 * for a stopped node and for one of an older release. Otherwise it is a download from any node.
 */
function isDirectoryTheSource(args: ParsedArgs, data: string): boolean {
  if (hasEndpoints(args) || isConfigured(args, 'nodes')) return false;
  const count = listOwnOrStoredNodes(data).length;
  return count === 1 || (count > 1 && findLiveNodes(data).length === 0);
}

async function writeBackup(
  args: ParsedArgs,
  root: string | null,
  base: Omit<BackupContext, 'connection'>,
): Promise<SnapshotMetadata> {
  if (root !== null && args.options['as-is'] !== undefined) {
    return await copyNewestSnapshot(root, 0, base.file, base.progress);
  }
  if (root === null) {
    const { endpoints, connection, advice } = resolveTarget(args);
    return await downloadBackup(endpoints, { ...base, connection }).catch((error: unknown) => {
      if (error instanceof DownloadError && error.isUnreachable) error.message += advice;
      throw error;
    });
  }
  const endpoints = args.options['endpoints'] === undefined ? null : listEndpoints(args);
  const config = resolveConfig(args);
  const local = { root, config, listsNodes: isConfigured(args, 'nodes'), endpoints };
  return await backUpLocalNode(local, { ...base, connection: resolveCredentials(args) });
}

/** Runs `cleanUp` when the command is interrupted, and then ends the process by that signal. */
function onStopSignal(cleanUp: () => void): Disposable {
  const removeListeners = (): void => {
    for (const signal of STOP_SIGNALS) process.off(signal, onSignal);
  };
  const onSignal = (signal: NodeJS.Signals): void => {
    removeListeners();
    clearStatusLine();
    try {
      cleanUp();
    } finally {
      process.kill(process.pid, signal);
    }
  };
  for (const signal of STOP_SIGNALS) process.on(signal, onSignal);
  return { [Symbol.dispose]: removeListeners };
}
