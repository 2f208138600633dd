import { existsSync, lstatSync } from 'node:fs';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import { enabledVersion, OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import { nodePaths } from '../../storage/data-dir/data-directory.ts';
import { readOnlyDisk } from '../../storage/fs/node-disk.ts';
import type { SnapshotFile } from '../../storage/snapshot/content.ts';
import { listSnapshots, type SnapshotListing } from '../../storage/snapshot/store.ts';
import { countReads, NO_PROGRESS, type Progress } from '../progress.ts';
import { type CheckResult, note, ok, warning } from './finding.ts';

const DAMAGED =
  'its content is damaged. The node can start if its database is intact or an older snapshot is usable: start it, and create a new snapshot with raftmq snapshot';

/** Verifies every snapshot of a node, and returns those with readable metadata, newest first. */
export async function* checkSnapshots(
  root: string,
  cluster: string,
  progress: Progress,
): AsyncGenerator<CheckResult, readonly SnapshotFile[]> {
  const { snapshotFiles, unusable, parts } = await listNodeSnapshots(root, cluster, progress);
  for (const message of unusable.values()) yield warning(message);
  const present: SnapshotFile[] = [];
  for (const file of snapshotFiles) {
    progress.start('verifying a snapshot', file.metadata.snapshot.bytes);
    const isIntact = await file.verify().catch((error: unknown) => {
      if (existsSync(file.path)) throw error;
      return null; // A running node has removed the file in the meantime.
    });
    if (isIntact === null) continue;
    present.push(file);
    yield isIntact ? ok(describeSnapshot(file)) : warning(`${file.path}: ${DAMAGED}`);
  }
  for (const name of parts) {
    const message = `${nodePaths(root).snapshotsPath}/${name}: partially received; the transfer resumes if the leader sends the same snapshot again, and otherwise the file is removed`;
    yield note(message);
  }
  return present;
}

/**
 * Lists the snapshots of a node, which may be running. If it removes one during the listing, the
 * listing starts again, because the log may then depend on the snapshot that replaced it.
 */
export async function listNodeSnapshots(
  root: string,
  cluster: string | null,
  progress: Progress = NO_PROGRESS,
): Promise<SnapshotListing> {
  const disk = countReads(readOnlyDisk(nodePaths(root).snapshotsPath), progress);
  for (;;) {
    try {
      return await listSnapshots(disk, cluster);
    } catch (error) {
      if (!isRemovedFileError(error)) throw error;
    }
  }
}

/** Returns whether `error` is about a file that is gone. A broken symbolic link is still there. */
function isRemovedFileError(error: unknown): boolean {
  const { code, path } = ((error as Error).cause ?? {}) as NodeJS.ErrnoException;
  if (code !== 'ENOENT' || path === undefined) return false;
  return lstatSync(path, { throwIfNoEntry: false }) === undefined;
}

function describeSnapshot({ path, metadata }: SnapshotFile): string {
  const { index, term, rev, bytes } = metadata.snapshot;
  const from = metadata.isReceived ? 'received' : 'created locally';
  return `${path}: ${from}, entry ${index} of term ${term}, rev ${rev}, ${bytes} bytes verified, ${describeMembership(metadata.snapshot)}`;
}

export function describeMembership({ configuration, configurationIndex }: Snapshot): string {
  const { voters, outgoing, learners } = configuration;
  const parts = [`voters ${voters.join(', ')}`];
  if (outgoing.length > 0) parts.push(`outgoing ${outgoing.join(', ')}`);
  if (learners.length > 0) parts.push(`learners ${learners.join(', ')}`);
  const version = enabledVersion(configuration);
  if (version > OLDEST_VERSION) parts.push(`cluster version ${version}`);
  if (configuration.history !== undefined) parts.push(`cluster ID ${configuration.history}`);
  const members = parts.join('; ');
  return configurationIndex === undefined ? members : `${members} (entry ${configurationIndex})`;
}
