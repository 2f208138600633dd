import { createReadStream } from 'node:fs';
import { resolve } from 'node:path';
import { listOwnOrStoredNodes } from '../../storage/data-dir/nodes.ts';
import type { SnapshotMetadata } from '../../storage/snapshot/format.ts';
import { BackupFile } from '../../tools/backup/backup-file.ts';
import { copyNewestSnapshot } from '../../tools/backup/from-directory.ts';
import { verifyBackup } from '../../tools/backup/restore.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { isInWorkingTree } from '../../util/git-ignore.ts';
import { DownloadError, downloadBackup } from '../backup/download.ts';
import { STOP_SIGNALS, withBackup } from '../backup/input.ts';
import { backUpLocalNode } from '../backup/local-node.ts';
import type { BackupContext } from '../backup/node-client.ts';
import {
  findLiveNodes,
  hasEndpoints,
  listEndpoints,
  resolveCredentials,
  resolveTarget,
} from '../connection-options.ts';
import { hideFromGit } from '../hide-from-git.ts';
import { findNodeDirectory } from '../node-paths.ts';
import { beforeSignalExit } from '../processes.ts';
import { withProgress } from '../progress.ts';
import { isConfigured, resolveConfig } from '../settings.ts';
import type { BACKUP } from '../syntax/files.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { printLine, warn } from '../terminal.ts';

type Args = ParsedArgs<typeof BACKUP>;

const TIMEOUT_MS_DEFAULT = 10_000;

/**
 * `raftmq backup`: writes a file with every write that was acknowledged before the command started,
 * or fails. The data comes from a running cluster, or from the node in a data directory.
 */
export async function run(args: Args): Promise<number> {
  const { out, verify, timeout: timeoutMs = TIMEOUT_MS_DEFAULT } = args.options;
  if (verify !== undefined) {
    if (args.positionals.length > 0) throwConfigError('--verify checks one file; omit DIR/N');
    await withBackup(verify, async (backup) => {
      await withProgress((progress) => verifyBackup(backup, progress));
      printLine(formatResult(args, verify, backup.metadata));
    });
    return 0;
  }
  if (out === undefined) throwConfigError('--out is required; specify the backup file to create');
  if (out === '-' && process.stdout.isTTY) {
    throwConfigError('--out -: standard output is a terminal; redirect it, or specify a file');
  }
  const root = parseDirectory(args);
  // The listeners come first, so that no signal can end the process once the files exist.
  using _signals = beforeSignalExit(STOP_SIGNALS, () => file[Symbol.dispose]());
  // A download may start again on another node, so only a complete backup enters a pipe.
  const isPiped = out === '-';
  using file = await BackupFile.create(isPiped ? null : out);
  const metadata = await withProgress((progress) =>
    writeBackup(args, root, { file, progress, timeoutMs }),
  );
  await (isPiped ? copyToStdout(file) : file.publish());
  // Each scheduled backup has a new name, so elsewhere a `.gitignore` would grow for nothing.
  if (!isPiped && isInWorkingTree(resolve(out))) hideFromGit(out);
  (isPiped ? warn : printLine)(formatResult(args, out, metadata));
  return 0;
}

async function copyToStdout(file: BackupFile): Promise<void> {
  // The listener of main.ts would ignore a closed pipe, or leave the files behind.
  process.stdout.prependListener('error', ({ message }: Error) => {
    file[Symbol.dispose]();
    warn(`raftmq: cannot write the backup to standard output: ${message}; the copy is incomplete`);
    process.exit(1);
  });
  for await (const chunk of createReadStream(file.workPath)) {
    await new Promise<void>((done) => process.stdout.write(chunk, (error) => error || done()));
  }
}

function formatResult(args: Args, file: string, { cluster, snapshot }: SnapshotMetadata): string {
  const { index, term, rev, bytes } = snapshot;
  if (args.options.json) return JSON.stringify({ file, cluster, index, term, rev, bytes });
  return (
    `${file}: cluster ${JSON.stringify(cluster)} as of entry ${index} of term ${term}, ` +
    `rev ${rev}, ${bytes} bytes, checksums verified`
  );
}

/** Returns the node's data directory, or null for a backup over the network. */
function parseDirectory(args: Args): string | null {
  const { data } = args.settings;
  const isAsIs = args.options['as-is'] === true;
  const usesData = data !== undefined && (isAsIs || isDirectoryTheSource(args, data));
  const path = args.positionals[0] ?? (usesData ? data : undefined);
  if (path !== undefined) return findNodeDirectory(path, 'specify a single node, such as data/1');
  if (isAsIs) throwConfigError('--as-is requires the directory of a node, such as data/1');
  return null;
}

/**
 * Returns true if the backup of `--data` must be that of a single node's directory, which also works
 * for a stopped node. Otherwise it is a download from any node.
 */
function isDirectoryTheSource(args: Args, data: string): boolean {
  if (hasEndpoints(args) || isConfigured(args, 'nodes')) return false;
  const count = listOwnOrStoredNodes(data).length;
  return count === 1 || (count > 1 && findLiveNodes(data).length === 0);
}

async function writeBackup(
  args: Args,
  root: string | null,
  base: Omit<BackupContext, 'connection'>,
): Promise<SnapshotMetadata> {
  if (root !== null && args.options['as-is']) {
    return await copyNewestSnapshot(root, base.file, base.progress);
  }
  if (root === null) {
    const { endpoints, connection, advice } = resolveTarget(args);
    return await downloadBackup(endpoints, { ...base, connection }).catch((error: unknown) => {
      if (error instanceof DownloadError && error.isUnreachable) error.message += advice;
      throw error;
    });
  }
  const endpoints = args.options.endpoints === undefined ? null : listEndpoints(args);
  const config = resolveConfig(args);
  const local = { root, config, listsNodes: isConfigured(args, 'nodes'), endpoints };
  return await backUpLocalNode(local, { ...base, connection: resolveCredentials(args) });
}
