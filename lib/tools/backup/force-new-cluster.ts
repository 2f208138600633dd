import { join, resolve } from 'node:path';
import type { KvLimits } from '../../kv/state-machine.ts';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import { checkVersionSupported } from '../../storage/data-dir/identity.ts';
import { removeFile } from '../../storage/fs/node-disk.ts';
import type { SnapshotSource } from '../../storage/snapshot/content.ts';
import { StorageError } from '../../util/errors.ts';
import { countWrites, NO_PROGRESS, type Progress } from '../progress.ts';
import { checkNewClusterName, initialSnapshotInfo, type NewCluster } from './backup.ts';
import { writeNodeFiles } from './restore.ts';
import { checkRestorable, fillDirectories, REBUILD_DIRECTORY } from './restore-directories.ts';
import {
  checkNotRunning,
  runsDatabase,
  type StoppedNode,
  withRebuiltDatabase,
} from './stopped-node.ts';

/** Checks that `forceNewCluster` can recover a node into `target`, without changing anything. */
export function checkRecoverable(
  source: StoppedNode,
  target: string,
  newCluster: NewCluster,
): void {
  const { root, cluster, version, machine, membership } = source;
  checkNotRunning(root);
  checkNewClusterName(root, cluster, membership.configuration, newCluster);
  checkRestorable(target);
  checkVersionSupported(root, version, newCluster.maxSupportedVersion);
  if (machine === undefined || runsDatabase(source)) return;
  throw new StorageError(
    'FOREIGN',
    `cannot recover ${root}: it holds a custom state machine, whose log this command cannot ` +
      'apply; back up its latest snapshot with raftmq backup --as-is, and restore that. ' +
      'To restore it as a single node, add --nodes 1 and --cluster NAME',
  );
}

/**
 * Creates the data directory of a new single-node cluster in `data`. It contains every entry that
 * the source node has, whether committed or not. The source directory is not modified.
 */
export async function forceNewCluster(
  source: StoppedNode,
  data: string,
  newCluster: NewCluster,
  limits: KvLimits,
  progress: Progress = NO_PROGRESS,
): Promise<Snapshot> {
  const target = resolve(data, `${source.node}`);
  checkRecoverable(source, target, newCluster);
  const directory = join(target, REBUILD_DIRECTORY);
  const { snapshot } = await fillDirectories([target], async () => {
    const written = await withRebuiltDatabase(
      source,
      { directory, limits },
      progress,
      (database) => {
        const copy: SnapshotSource = async (write) => {
          const { applied, rev } = await database.copy(write);
          return initialSnapshotInfo(newCluster, { ...applied, rev });
        };
        progress.start('writing the snapshot');
        return writeNodeFiles(target, source.node, newCluster, countWrites(copy, progress));
      },
    );
    await removeFile(directory);
    return written;
  });
  return snapshot;
}
