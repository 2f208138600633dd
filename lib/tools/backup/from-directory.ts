import { join } from 'node:path';
import { FILE_NAME } from '../../kv/lmdb/database-file.ts';
import { measureContents } from '../../kv/lmdb/file-contents.ts';
import type { KvLimits } from '../../kv/state-machine.ts';
import { toSnapshotMembership } from '../../raft/log/snapshot.ts';
import { nodePaths } from '../../storage/data-dir/data-directory.ts';
import { findNewestIntact } from '../../storage/recover-node.ts';
import type { SnapshotFile, SnapshotSource } from '../../storage/snapshot/content.ts';
import type { SnapshotMetadata } from '../../storage/snapshot/format.ts';
import { StorageError } from '../../util/errors.ts';
import { listNodeSnapshots } from '../doctor/check-snapshots.ts';
import { countWrites, type Progress } from '../progress.ts';
import { requireIdentity } from './backup.ts';
import type { BackupFile } from './backup-file.ts';
import {
  estimateData,
  hasCommandsAfterSnapshot,
  runsDatabase,
  type StoppedNode,
  withRebuiltDatabase,
} from './stopped-node.ts';

/**
 * Copies a node's newest intact snapshot, verifying every byte. The node may be running, because
 * snapshot files never change.
 */
export async function copyNewestSnapshot(
  root: string,
  file: BackupFile,
  progress: Progress,
): Promise<SnapshotMetadata> {
  const { cluster } = await requireIdentity(root);
  const { snapshotFiles } = await listNodeSnapshots(root, cluster);
  progress.start('verifying the snapshot');
  const newest = await findNewestIntact(snapshotFiles, 0);
  if (newest !== null) return copySnapshot(newest, file, progress);
  throw new StorageError(
    'CORRUPT',
    `${nodePaths(root).snapshotsPath} contains no intact snapshot: run the command without --as-is`,
  );
}

function copySnapshot(
  snapshot: SnapshotFile,
  file: BackupFile,
  progress: Progress,
): Promise<SnapshotMetadata> {
  const { metadata } = snapshot;
  file.checkSpace(metadata.snapshot.bytes);
  progress.start('copying the snapshot', metadata.snapshot.bytes);
  return file.write(countWrites(snapshot.source({ ...metadata, isReceived: false }), progress));
}

/** Backs up every write that a stopped node has stored, in its snapshot or in its log. */
export async function backUpStoppedNode(
  source: StoppedNode,
  limits: KvLimits,
  file: BackupFile,
  progress: Progress,
): Promise<SnapshotMetadata> {
  const { root, cluster, snapshot, membership, last } = source;
  if (last.index === 0) {
    throw new StorageError('CORRUPT', `${root} has no log entries, so there is nothing to back up`);
  }
  if (source.salvaged !== null) {
    throw new StorageError(
      'CORRUPT',
      `cannot back up ${root}: its snapshot or its log is damaged, and lacks acknowledged writes. ` +
        'Start the node and try again. If it does not start, follow its error',
    );
  }
  if (snapshot !== null && !(await hasCommandsAfterSnapshot(source))) {
    return copySnapshot(snapshot, file, progress);
  }
  if (!runsDatabase(source)) {
    throw new StorageError(
      'FOREIGN',
      `cannot back up ${root}: its log has writes that no snapshot contains, and only the node ` +
        'can apply them to its state machine. Start the node and try again, or use --as-is to ' +
        'copy the latest snapshot without those writes',
    );
  }
  // The work directory holds the database and its copy at the same time.
  const stored = await measureContents(join(nodePaths(root).dbPath, FILE_NAME));
  const bytes = (await estimateData(source)) + Math.min(stored?.history ?? 0, limits.history.bytes);
  file.checkSpace(Math.max(bytes, snapshot?.metadata.snapshot.bytes ?? 0) + bytes);
  const directory = join(file.workDirectory, 'db');
  return withRebuiltDatabase(source, { directory, limits }, progress, (database) => {
    const copy: SnapshotSource = async (write) => {
      const { applied, rev } = await database.copy(write);
      const info = { ...applied, ...toSnapshotMembership(membership), rev };
      return { cluster, snapshot: info, isReceived: false };
    };
    progress.start('writing the backup');
    return file.write(countWrites(copy, progress));
  });
}
