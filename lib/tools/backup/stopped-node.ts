import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { copyFile } from '../../kv/lmdb/compacting-copy.ts';
import { FILE_NAME } from '../../kv/lmdb/database-file.ts';
import { corruptionError } from '../../kv/lmdb/errors.ts';
import { type FileContents, HISTORY_TABLES, measureContents } from '../../kv/lmdb/file-contents.ts';
import { STAMP_NAME } from '../../kv/lmdb/shutdown-marker.ts';
import { type DatabaseOptions, openDatabase, peekApplied } from '../../kv/open.ts';
import type { SnapshottableKvStateMachine } from '../../kv/snapshot-support.ts';
import { snapshotConfiguration } from '../../raft/log/snapshot.ts';
import { enabledVersion } from '../../raft/membership/cluster-version.ts';
import { bootstrapConfiguration } from '../../raft/membership/quorum.ts';
import { type ConfigurationAt, type EntryId, type Index, ORIGIN } from '../../raft/types.ts';
import { measureData } from '../../server/disk/budget.ts';
import { nodePaths } from '../../storage/data-dir/data-directory.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { readOnlyDisk } from '../../storage/fs/node-disk.ts';
import { findNewestIntact } from '../../storage/recover-node.ts';
import { readEntries } from '../../storage/wal/segment-files.ts';
import { StorageError } from '../../util/errors.ts';
import { measureDatabase } from '../doctor/measure-database.ts';
import { type ReadableLog, readLog } from '../doctor/read-log.ts';
import { countReads, NO_PROGRESS, type Progress } from '../progress.ts';
import { requireIdentity } from './backup.ts';

/** The data of a stopped node, from which a backup or a new cluster can be created. */
export type StoppedNode = Awaited<ReturnType<typeof inspectStoppedNode>>;

/** Inspects the log and snapshots of a stopped node, without changing anything. */
export async function inspectStoppedNode(root: string, progress: Progress = NO_PROGRESS) {
  checkNotRunning(root);
  const identity = await requireIdentity(root);
  await using log = await openIntactLog(root, progress);
  progress.start('verifying the snapshot');
  const entryIndex = log.scan?.entryIndex;
  const candidates = log.snapshotFiles.filter(
    ({ position }) =>
      (log.isReplaced && position.index === log.snapshot?.index) || entryIndex?.contains(position),
  );
  const snapshot = await findNewestIntact(candidates, entryIndex?.base.index ?? 0);
  // A snapshot whose last entry is not in the log replaces the log, including any later entries.
  const replacesLog = snapshot !== null && !entryIndex?.contains(snapshot.position);
  const logged = replacesLog ? snapshot.position : (entryIndex?.last ?? ORIGIN);
  const gapEnd = snapshot === null ? (entryIndex?.base.index ?? 0) : 0;
  const salvaged = await findSalvage({ ...identity, root }, gapEnd, logged.index);
  const { index, term } = salvaged && salvaged.index > logged.index ? salvaged : logged;
  const initial = { index: 0, configuration: bootstrapConfiguration(identity.members) };
  const membership = findLatestConfiguration(log) ?? initial;
  // The highest cluster version that this node knows to be enabled.
  const version = Math.max(identity.version, enabledVersion(membership.configuration));
  const { cluster, node, machine } = identity;
  const last = { index, term };
  return { root, cluster, node, machine, snapshot, salvaged, last, membership, version };
}

/**
 * Returns the last entry of the node's own database, if only that file has some of the entries.
 *
 * @param gapEnd the entries up to this index are in neither an intact snapshot nor the log.
 * @throws {StorageError} CORRUPT if the database lacks them too.
 */
async function findSalvage(node: NodeKind, gapEnd: Index, logLast: Index): Promise<EntryId | null> {
  const { dbPath, snapshotsPath } = nodePaths(node.root);
  const applied = runsDatabase(node) ? await peekApplied(dbPath) : null;
  const index = applied?.index ?? 0;
  if (index >= gapEnd) return gapEnd > 0 || index > logLast ? applied : null;
  throw new StorageError(
    'CORRUPT',
    `${snapshotsPath} contains no intact snapshot at or after entry ${gapEnd}, ` +
      'where the log starts: recover another node, or restore a backup',
  );
}

type NodeKind = { readonly root: string; readonly machine?: string | undefined };

/** Returns true if the node is known to run the built-in database, so tools can apply its log. */
export function runsDatabase({ root, machine }: NodeKind): boolean {
  if (machine !== undefined) return machine === 'kv';
  return existsSync(join(nodePaths(root).dbPath, STAMP_NAME));
}

/** Returns true if the log has commands that the node's snapshot lacks. */
export async function hasCommandsAfterSnapshot({ root, snapshot, last }: StoppedNode) {
  await using log = await openIntactLog(root, NO_PROGRESS);
  if (log.scan === null) return false;
  const first = (snapshot?.position.index ?? 0) + 1;
  for await (const entries of readEntries(log.scan, first, last.index)) {
    if (entries.some(({ kind }) => kind === 'command')) return true;
  }
  return false;
}

/**
 * Estimates the size of the data that `withRebuiltDatabase` will produce. The node's own database
 * has applied nearly the whole log. Without it, only the snapshot can be measured.
 */
export async function estimateData(node: StoppedNode): Promise<number> {
  const database = await measureDatabase(join(nodePaths(node.root).dbPath, FILE_NAME), true);
  // `stored` includes the keys that are still in the journal.
  if (database) return Math.max(measureData(database.usage), database.stored ?? 0);
  return (await measureSnapshot(node))?.data ?? 0;
}

/** Measures the file that a rebuild starts from. Returns null if there is none, or if it is not a key-value database. */
export async function measureSnapshot(node: StoppedNode): Promise<FileContents | null> {
  const path = findBasePath(node);
  return path === null ? null : await measureContents(path);
}

function findBasePath({ root, snapshot, salvaged }: StoppedNode): string | null {
  return salvaged ? join(nodePaths(root).dbPath, FILE_NAME) : (snapshot?.path ?? null);
}

type RebuildOptions = Pick<DatabaseOptions, 'directory' | 'limits' | 'memtableBytes'> & {
  /** Whether to load the snapshot without its change history. */
  readonly omitsHistory?: boolean;
};

/**
 * Builds a database in `directory` from every entry that the node has, whether committed or not,
 * and passes it to `work`. The caller removes the directory.
 */
export async function withRebuiltDatabase<T>(
  source: StoppedNode,
  { omitsHistory, ...options }: RebuildOptions,
  progress: Progress,
  work: (database: SnapshottableKvStateMachine) => Promise<T>,
): Promise<T> {
  const { snapshot, salvaged, last } = source;
  const path = findBasePath(source);
  const { machine } = await openDatabase({ ...options, lastLogIndex: last.index });
  try {
    if (path !== null) {
      progress.start(salvaged ? 'loading the database' : 'loading the snapshot');
      const whole = salvaged || omitsHistory ? undefined : snapshot?.content();
      await machine.install(whole ?? readCopy(path, omitsHistory ? HISTORY_TABLES : []));
    }
    await applyLog(machine, source, progress);
    return await work(machine);
  } finally {
    await machine.close();
  }
}

/** Streams a copy of a database file or a snapshot, and verifies each of its rows. */
function readCopy(path: string, emptied: readonly string[]): AsyncIterable<Uint8Array> {
  const damaged = (reason: string): Error =>
    corruptionError(path, `${reason}; recover another node, or restore a backup`);
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
  const writer = writable.getWriter();
  // The copy reuses its buffer. An error reaches the caller through the stream.
  copyFile({ path, damaged }, (bytes) => writer.write(Buffer.from(bytes)), emptied)
    .then(() => writer.close())
    .catch((error: unknown) => writer.abort(error));
  return readable;
}

async function applyLog(
  database: SnapshottableKvStateMachine,
  { root, last }: StoppedNode,
  progress: Progress,
): Promise<void> {
  await using log = await openIntactLog(root, progress);
  if (log.scan === null) return;
  progress.start('applying the log', last.index - database.applied, 'entries');
  for await (const entries of readEntries(log.scan, database.applied + 1, last.index)) {
    database.apply(entries);
    // The journal stays within its limit only if the flushes can keep up.
    await database.applyPausedUntil;
    progress.advance(entries.length);
  }
}

function findLatestConfiguration(log: ReadableLog): ConfigurationAt | null {
  const { scan, isReplaced, snapshotFiles, snapshot } = log;
  const inLog = isReplaced ? undefined : scan?.configurations.at(-1);
  if (inLog !== undefined) return inLog;
  // The metadata is valid even if the content is damaged.
  const file = snapshotFiles.find(({ position }) => position.index === snapshot?.index);
  return file ? snapshotConfiguration(file.metadata.snapshot) : null;
}

async function openIntactLog(root: string, progress: Progress): Promise<ReadableLog> {
  const { walPath } = nodePaths(root);
  progress.start('reading the log');
  const log = await readLog(walPath, countReads(readOnlyDisk(walPath), progress));
  if (log === null) throw new StorageError('CORRUPT', `${root} has no log`);
  if (log.error === null) return log;
  await log.close();
  throw log.error;
}

export function checkNotRunning(root: string, remedy = 'stop it first'): void {
  const holder = lockHolder(root);
  if (holder === null) return;
  throw new StorageError(
    'LOCKED',
    `a node is running in ${root} (pid ${holder || 'unknown'}): ${remedy}`,
  );
}
