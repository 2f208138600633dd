import type { Snapshot } from '../raft/log/snapshot.ts';
import type { Index } from '../raft/types.ts';
import { CleanupStack } from '../util/cleanup-stack.ts';
import { StorageError } from '../util/errors.ts';
import type { Disk } from './fs/disk.ts';
import type { RecoveredLog } from './log-store.ts';
import type { SnapshotFile } from './snapshot/content.ts';
import { type DiskSnapshots, openSnapshots } from './snapshot/store.ts';
import type { RecoverableStateMachine, StateMachine } from './state-machine.ts';
import { type RecoverOptions, recoverLog } from './wal/recover.ts';

export type NodeFiles<Machine extends RecoverableStateMachine> = {
  readonly wal: Disk;
  readonly snapshots: Disk;
  /** It has applied nothing if what lay there cannot be trusted. */
  readonly openStateMachine: (logLast: Index) => Promise<Machine>;
};

export type RecoveredNode<Machine extends RecoverableStateMachine = StateMachine> = {
  readonly log: RecoveredLog;
  readonly snapshots: DiskSnapshots;
  /**
   * The newest one whose label can be read. It says which configuration the log starts from, and
   * stands for what the log has let go, as long as the state machine is whole.
   */
  readonly snapshot: Snapshot | null;
  readonly stateMachine: Machine;
  readonly notes: readonly string[];
};

/**
 * Brings log, snapshots and state machine of a server together after a start:
 *
 * - The log goes on from a snapshot, or makes way for one that was received (`recover`).
 * - A state machine that has applied less than the newest snapshot gets that; if its content is
 *   damaged, the one before it; and if none is whole, none, provided that the log holds what comes
 *   next. What is left is applied from the log by the caller.
 *
 * @throws {StorageError} CORRUPT if something is nowhere any more that had been applied, and all that
 *   `recover` throws. What was opened until then is closed.
 * @see docs/durability.md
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
    const stateMachine = cleanup.add(await files.openStateMachine(log.last.index));
    snapshots.attach(stateMachine);
    const restored = await restoreStateMachine(log, snapshots, stateMachine);
    await snapshots.setLogBase(log.base.index);
    const snapshot = snapshots.at(log.snapshot);
    return { log, snapshots, snapshot, stateMachine, notes: [...notes, ...log.notes, ...restored] };
  } catch (error) {
    return await cleanup.closeAfter(error);
  }
}

async function restoreStateMachine(
  { base }: RecoveredLog,
  snapshots: DiskSnapshots,
  stateMachine: RecoverableStateMachine,
): Promise<string[]> {
  const { applied } = stateMachine;
  const { files } = snapshots;
  const next = stateMachine.install
    ? await findNewestIntact(files, Math.max(applied + 1, base.index))
    : null;
  const damaged = files.filter(({ isDamaged }) => isDamaged);
  const notes = damaged.map(({ path }) => `${path}: its content is damaged`);
  if (next !== null) {
    await snapshots.install(next.metadata.snapshot);
    const { index } = next.position;
    return [
      ...notes,
      `installed the snapshot of entry ${index}: the database had applied ${applied}`,
    ];
  }
  const error = checkGap(applied, base.index, files[0]?.path ?? null);
  if (error !== null) throw error;
  return notes;
}

/** The newest snapshot that is whole, of entry `from` or later. For one that is damaged an older one steps in. */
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

/** Why a state machine that has applied so much does not go with a log that begins after `base`, or null. */
export function checkGap(applied: Index, base: Index, newest: string | null): StorageError | null {
  if (applied >= base) return null;
  const reason = newest === null ? 'there is no snapshot' : `the snapshot ${newest} is damaged`;
  return new StorageError(
    'CORRUPT',
    `the database has applied entry ${applied}, the log begins after entry ${base}, and ${reason}: what lies between is nowhere on this disk. Nothing that was promised is lost in the cluster: retire this node and bring in a new one under another id, or put back a copy of the whole data directory`,
  );
}
