import type { Snapshot } from '../raft/log/snapshot.ts';
import type { Index } from '../raft/types.ts';
import { Closers } from '../util/cleanup-stack.ts';
import { StorageError } from '../util/errors.ts';
import type { Disk } from './fs/disk.ts';
import type { Recovered } from './log-store.ts';
import type { HeldSnapshot } from './snapshot/content.ts';
import { type DiskSnapshots, openSnapshots } from './snapshot/store.ts';
import type { Recoverable, StateMachine } from './state-machine.ts';
import { type RecoverOptions, recover } from './wal/recover.ts';

export type ServerFiles<Machine extends Recoverable> = {
  readonly wal: Disk;
  readonly snapshots: Disk;
  /** It has applied nothing if what lay there cannot be trusted. */
  readonly openMachine: (logLast: Index) => Promise<Machine>;
};

export type RecoveredServer<Machine extends Recoverable = StateMachine> = {
  readonly log: Recovered;
  readonly snapshots: DiskSnapshots;
  /**
   * The newest one whose label can be read. It says which configuration the log starts from, and
   * stands for what the log has let go, as long as the state machine is whole.
   */
  readonly snapshot: Snapshot | null;
  readonly machine: Machine;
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
export async function recoverServer<Machine extends Recoverable>(
  files: ServerFiles<Machine>,
  options: Omit<RecoverOptions, 'snapshots'>,
): Promise<RecoveredServer<Machine>> {
  const { snapshots, notes } = await openSnapshots(files.snapshots, options.owner.cluster);
  const places = snapshots.held.map(({ place }) => place);
  const log = await recover(files.wal, { ...options, snapshots: places });
  const opened = new Closers();
  opened.add(log.store);
  try {
    const machine = opened.add(await files.openMachine(log.last.index));
    snapshots.serve(machine);
    const restored = await restore(log, snapshots, machine);
    await snapshots.keepFrom(log.base.index);
    const snapshot = snapshots.at(log.snapshot);
    return { log, snapshots, snapshot, machine, notes: [...notes, ...log.notes, ...restored] };
  } catch (reason) {
    return await opened.closeAfter(reason);
  }
}

async function restore(
  { base }: Recovered,
  snapshots: DiskSnapshots,
  machine: Recoverable,
): Promise<string[]> {
  const { applied } = machine;
  const { held } = snapshots;
  const next = machine.install ? await newestWhole(held, Math.max(applied + 1, base.index)) : null;
  const damaged = held.filter(({ isDamaged }) => isDamaged);
  const notes = damaged.map(({ path }) => `${path}: its content is damaged`);
  if (next !== null) {
    await snapshots.install(next.label.snapshot);
    const { index } = next.place;
    return [
      ...notes,
      `installed the snapshot of entry ${index}: the database had applied ${applied}`,
    ];
  }
  const fault = gapFault(applied, base.index, held[0]?.path ?? null);
  if (fault !== null) throw fault;
  return notes;
}

/** The newest snapshot that is whole, of entry `from` or later. For one that is damaged an older one steps in. */
export async function newestWhole(
  held: readonly HeldSnapshot[],
  from: Index,
): Promise<HeldSnapshot | null> {
  for (const one of held) {
    if (one.place.index < from) return null;
    if (await one.isWhole()) return one;
  }
  return null;
}

/** Why a state machine that has applied so much does not go with a log that begins after `base`, or null. */
export function gapFault(applied: Index, base: Index, newest: string | null): StorageError | null {
  if (applied >= base) return null;
  const why = newest === null ? 'there is no snapshot' : `the snapshot ${newest} is damaged`;
  return new StorageError(
    'CORRUPT',
    `the database has applied entry ${applied}, the log begins after entry ${base}, and ${why}: what lies between is nowhere on this disk. Nothing that was promised is lost in the cluster: retire this node and bring in a new one under another id, or put back a copy of the whole data directory`,
  );
}
