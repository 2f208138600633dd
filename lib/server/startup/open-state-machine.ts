import { dirname } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import { openDatabase } from '../../kv/open.ts';
import { nodePaths } from '../../storage/data-dir/data-directory.ts';
import { readOnlyDisk } from '../../storage/fs/node-disk.ts';
import { findSnapshotError } from '../../storage/recover-node.ts';
import { Volume } from '../../storage/space/volume.ts';
import type { StateMachine } from '../../storage/state-machine.ts';
import { ConfigError } from '../../util/errors.ts';
import type { Logger } from '../../util/logger.ts';
import { computeDatabaseLimits, memorySettings } from './limits.ts';

/**
 * Opens an application's custom state machine.
 *
 * @param path a directory reserved for the state machine. Its contents must be derivable from the
 * log and snapshots, because the directory may be deleted.
 * @param logLast the index of the last log entry. If the state machine has applied a later entry,
 * the log has lost data and this function must throw.
 */
export type OpenStateMachine = (
  path: string,
  logLast: number,
  logger: Logger,
) => Promise<StateMachine>;

/**
 * Returns a function that opens the built-in key-value database with the configured limits.
 *
 * @param logBase the index after which the log starts.
 * @param wasFull whether the disk was full when the node started.
 */
export function createDatabaseOpener(
  config: Config,
  logBase: number,
  wasFull: boolean,
): OpenStateMachine {
  const limits = computeDatabaseLimits(config);
  return async (directory, lastLogIndex, logger) => {
    const snapshots = readOnlyDisk(nodePaths(dirname(directory)).snapshotsPath);
    const { machine, notes, isDamaged } = await openDatabase({
      directory,
      lastLogIndex,
      limits,
      volume: new Volume(dirname(directory)),
      wasFull,
      countsStoredBytes: config.db.quotaBytes > 0,
      memtableBytes: config.db.memtableBytes || memorySettings()['db.memtableBytes'],
      findSnapshotError: () => findSnapshotError(snapshots, config.cluster, logBase),
    });
    for (const note of notes) logger.warn('database.note', { note, isDamaged });
    return machine;
  };
}

/**
 * Imports a module and returns its `openStateMachine` export.
 *
 * @param url an absolute module URL, such as the result of `import.meta.resolve`.
 * @throws {ConfigError} if the module exports no such function.
 */
export async function importStateMachine(url: string): Promise<OpenStateMachine> {
  const exports = (await import(url)) as Readonly<Record<string, unknown>>;
  const open = exports['openStateMachine'];
  if (typeof open === 'function') return open as OpenStateMachine;
  throw new ConfigError([
    `the state machine module ${url} must export a function named openStateMachine`,
  ]);
}
