import type { Snapshot } from '../raft/log/snapshot.ts';
import type { Index } from '../raft/types.ts';
import { CleanupStack } from '../util/cleanup-stack.ts';
import { StorageError } from '../util/errors.ts';
import type { Disk } from './fs/disk.ts';
import type { RecoveredLog } from './log-store.ts';
import type { SnapshotFile } from './snapshot/content.ts';
import { type DiskSnapshots, listSnapshots, openSnapshots } from './snapshot/store.ts';
import type { RecoverableStateMachine, StateMachine } from './state-machine.ts';
import { type RecoverOptions, recoverLog } from './wal/recover.ts';

export type NodeFiles<Machine extends RecoverableStateMachine> = {
  readonly wal: Disk;
  readonly snapshots: Disk;
  /**
   * Opens the state machine, given the log's last index and the one after which it starts. The
   * state machine starts empty if its files cannot be trusted.
   */
  readonly openStateMachine: (logLast: Index, logBase: Index) => Promise<Machine>;
};

export type RecoveredNode<Machine extends RecoverableStateMachine = StateMachine> = {
  readonly log: RecoveredLog;
  readonly snapshots: DiskSnapshots;
  /**
   * The newest snapshot with readable metadata. It provides the configuration that the log starts
   * from. Its content is not needed as long as the state machine is intact.
   */
  readonly snapshot: Snapshot | null;
  readonly stateMachine: Machine;
  /** Messages that describe what recovery repaired or ignored. */
  readonly notes: readonly string[];
};

/**
 * Reconciles a node's log, snapshots and state machine at startup:
 *
 * - The log either continues from a snapshot or is replaced by a received one (`recoverLog`).
 * - A state machine that is behind the newest snapshot is restored from it. If that snapshot is
 *   corrupt, the previous one is used. If none is intact, the log must hold all missing entries.
 *
 * The caller then applies the rest of the log.
 *
 * @throws {StorageError} CORRUPT if compacted entries are in neither the state machine nor a
 * snapshot, or any error from `recoverLog`. Everything opened so far is closed first.
 * @see docs/internals/storage-format.md
 */
export async function recoverNode<Machine extends RecoverableStateMachine>(
  files: NodeFiles<Machine>,
  options: Omit<RecoverOptions, 'snapshots'>,
): Promise<RecoveredNode<Machine>> {
  const { snapshots, notes } = await openSnapshots(files.snapshots, options.owner.cluster);
  const positions = snapshots.files.map(({ position }) => position);
  const log = await recoverLog(files.wal, { ...options, snapshots: positions });
  const cleanup = new CleanupStack();
  cleanup.add(log.store);
  try {
    const stateMachine = cleanup.add(await files.openStateMachine(log.last.index, log.base.index));
    checkNotAhead(stateMachine.applied, log.last.index);
    snapshots.attach(stateMachine);
    const restoreNotes = await restoreStateMachine(log, snapshots, stateMachine);
    await snapshots.setLogBase(log.base.index);
    const snapshot = snapshots.at(log.snapshot);
    return {
      log,
      snapshots,
      snapshot,
      stateMachine,
      notes: [...notes, ...log.notes, ...restoreNotes],
    };
  } catch (error) {
    return await cleanup.closeAndRethrow(error);
  }
}

/** A custom state machine may keep its state outside the data directory, where a restore misses it. */
function checkNotAhead(applied: Index, logLast: Index): void {
  if (applied <= logLast) return;
  throw new StorageError(
    'FOREIGN',
    `the state machine has applied entry ${applied}, but the log ends at entry ${logLast}, so its ` +
      'state is newer than this data directory. If you restored a backup, move the files of the state ' +
      'machine aside, and the node installs the backup. Otherwise start it with its original directory',
  );
}

async function restoreStateMachine(
  { base }: RecoveredLog,
  snapshots: DiskSnapshots,
  stateMachine: RecoverableStateMachine,
): Promise<string[]> {
  const { applied } = stateMachine;
  const { files } = snapshots;
  const intact = stateMachine.install
    ? await findNewestIntact(files, Math.max(applied + 1, base.index))
    : null;
  const damaged = files.filter(({ isDamaged }) => isDamaged);
  const notes = damaged.map(({ path }) => `${path}: its content is damaged`);
  if (intact !== null) {
    await snapshots.install(intact.metadata.snapshot, { isVerified: true });
    const { index } = intact.position;
    return [
      ...notes,
      `restored the database from the snapshot at entry ${index}; it had applied up to entry ${applied}`,
    ];
  }
  const error = checkGap(applied, base.index, files[0]?.path ?? null);
  if (error !== null) throw error;
  return notes;
}

/** Returns the newest snapshot at index `from` or later whose content passes verification. */
export async function findNewestIntact(
  snapshots: readonly SnapshotFile[],
  from: Index,
): Promise<SnapshotFile | null> {
  for (const snapshot of snapshots) {
    if (snapshot.position.index < from) return null;
    if (await snapshot.verify()) return snapshot;
  }
  return null;
}

/** Returns an error unless an empty state machine can reach a log that starts after `base`. */
export async function findSnapshotError(
  disk: Disk,
  cluster: string,
  base: Index,
): Promise<StorageError | null> {
  if (base === 0) return null;
  const { snapshotFiles } = await listSnapshots(disk, cluster);
  if ((await findNewestIntact(snapshotFiles, base)) !== null) return null;
  return checkGap(0, base, snapshotFiles[0]?.path ?? null);
}

/** The remedy for a node whose files lack acknowledged entries. */
export const LOST_ENTRIES_ADVICE =
  'If the cluster has other members, remove this node, and add it again with an empty directory. ' +
  'Otherwise restore a backup';

/**
 * Returns an error if entries are missing between the applied index and a log that starts after
 * `base`. `newestPath` is the path of the newest snapshot, for the error message.
 */
export function checkGap(
  applied: Index,
  base: Index,
  newestPath: string | null,
): StorageError | null {
  if (applied >= base) return null;
  const reason =
    newestPath === null ? 'there is no snapshot' : `the snapshot ${newestPath} is damaged`;
  return new StorageError(
    'CORRUPT',
    `cannot rebuild the database: the log starts after entry ${base}, and ${reason}. ` +
      `Other nodes are not affected. ${LOST_ENTRIES_ADVICE}`,
  );
}
