import { statSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { loadConfig } from '../../../config/load.ts';
import { FILE_NAME } from '../../kv/lmdb/database-file.ts';
import { addSalvageAdvice } from '../../kv/open.ts';
import type { Index, Member } from '../../raft/types.ts';
import { nodePaths, readIdentity } from '../../storage/data-dir/data-directory.ts';
import { checkVersionSupported, type Identity } from '../../storage/data-dir/identity.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { checkNotMisplaced } from '../../storage/data-dir/misplaced.ts';
import { hasRestoreMarker } from '../../storage/data-dir/restore-marker.ts';
import { readOnlyDisk } from '../../storage/fs/node-disk.ts';
import { checkGap } from '../../storage/recover-node.ts';
import type { SnapshotFile } from '../../storage/snapshot/content.ts';
import { segmentName } from '../../storage/wal/segment.ts';
import { FIRST_SEGMENT_BYTES } from '../../storage/wal/segment-writer.ts';
import { countReads, NO_PROGRESS, type Progress } from '../progress.ts';
import { checkDatabase } from './check-database.ts';
import { checkFileNames, checkPermissions, checkRecordings } from './check-files.ts';
import { checkSnapshots } from './check-snapshots.ts';
import { checkBudget, checkInodes, checkSpaceFor } from './check-space.ts';
import { type CheckResult, type Finding, fatal, note, ok, runCheck, warning } from './finding.ts';
import { findLostIdentity, readLog } from './read-log.ts';

export type DoctorOptions = {
  /** The configured cluster to compare the directory with, or null to skip the comparison. */
  readonly cluster: { readonly name: string; readonly nodes: readonly Member[] } | null;
  readonly maxSupportedVersion?: number;
  /** The setting `db.quotaBytes`, if it is known. */
  readonly quotaBytes?: number;
};

/**
 * Checks a node's data directory with the same code that a starting node runs. It changes nothing,
 * and the node may be running.
 */
export async function* checkDirectory(
  path: string,
  options: DoctorOptions,
  progress: Progress = NO_PROGRESS,
): AsyncGenerator<Finding> {
  const root = resolve(path);
  yield* runCheck('rights', checkPermissions(root));
  yield* runCheck('lock', checkLock(root));
  const found = yield* runCheck('identity', checkIdentity(root));
  // The other files of an unfinished restore are incomplete, and the next restore replaces them.
  if (hasRestoreMarker(root)) return;
  const identity = found === NEVER_USED ? null : found;
  if (identity) yield* runCheck('identity', checkAgainstConfig(root, identity, options));
  if (found === null) yield* runCheck('identity', checkLostIdentity(root, options));
  const snapshots =
    identity && (yield* runCheck('snapshots', checkSnapshots(root, identity.cluster, progress)));
  const log = identity && (yield* runCheck('log', checkLog(root, progress)));
  yield* runCheck('space', checkBudget(root, options.quotaBytes ?? 0, identity?.cluster ?? null));
  yield* runCheck('space', checkInodes(root, found === NEVER_USED));
  if (found === NEVER_USED) {
    yield* runCheck('space', checkSpaceFor(root, 'its log', FIRST_SEGMENT_BYTES));
  }
  yield* runCheck('files', checkFileNames(root));
  progress.start('checking the recordings and the database');
  yield* runCheck('recordings', checkRecordings(root));
  // Check the database last, so that all other findings are reported even if LMDB crashes.
  const last = found === NEVER_USED ? 0 : (log?.last ?? null);
  yield* runCheck('database', checkRecoverable(root, last, log, snapshots ?? []));
}

function* checkLock(root: string): Generator<CheckResult> {
  const holder = lockHolder(root);
  const message = `locked by pid ${holder || 'unknown'}: the node is running, so the log and recordings may change during the check, and the database is not checked`;
  yield holder === null ? ok('the directory is not locked') : note(message);
}

/**
 * The result of `checkIdentity` for a directory that was never used. A starting node creates an
 * empty log there, even if a database exists.
 */
const NEVER_USED = 'new';

async function* checkIdentity(
  root: string,
): AsyncGenerator<CheckResult, Identity | typeof NEVER_USED> {
  const found = await readIdentity(root);
  if (!found?.hasLog) {
    checkNotMisplaced(root);
    const message = `${root}: this directory has never been used, so the node will start empty; if node ${basename(root)} has run elsewhere, move its directory here first`;
    yield note(message);
    return NEVER_USED;
  }
  const { node, cluster, incarnation, members, version, history } = found;
  const voters = members.map(({ id }) => id).join(', ');
  const initial = voters === '' ? 'joined after bootstrap' : `initial voters ${voters}`;
  const message = `node ${node} of cluster ${JSON.stringify(cluster)}, ${initial}, incarnation ${incarnation}, cluster version ${version}${history === null ? '' : `, cluster ID ${history}`}`;
  yield ok(message);
  return found;
}

/**
 * Checks the directory against the configuration. The directory's name is taken as the ID of the
 * node that would start from it.
 */
async function* checkAgainstConfig(
  root: string,
  identity: Identity,
  { cluster, maxSupportedVersion }: DoctorOptions,
): AsyncGenerator<CheckResult> {
  const { node, version, listens } = identity;
  checkVersionSupported(root, version, maxSupportedVersion);
  if (cluster === null) {
    // This still rejects a node that was removed from its cluster.
    if (identity.removed !== null)
      await readIdentity(root, { cluster: identity.cluster, node, members: identity.members });
    return;
  }
  const { name, nodes: members } = cluster;
  const configuredIds = members.map(({ id }) => id);
  const directoryId = Number(basename(root));
  // A node that joined a running cluster starts without an entry in the configuration.
  const hasJoined = listens !== null && directoryId === node;
  const isUsed = hasJoined || configuredIds.includes(directoryId);
  await readIdentity(root, isUsed ? { cluster: name, node: directoryId, members } : null);
  if (hasJoined || configuredIds.includes(node)) return;
  yield warning(
    `the configuration lists nodes ${configuredIds.join(', ')} but not node ${node}, so this directory will not be used: correct the configuration`,
  );
}

/** Suggests the content of a lost identity file, if it can be reconstructed. */
async function* checkLostIdentity(
  root: string,
  { cluster }: DoctorOptions,
): AsyncGenerator<CheckResult> {
  const text = await findLostIdentity(root, [cluster?.name ?? loadConfig({}).cluster]);
  if (text === null) return;
  // A directory that an older release restored has no record of its origin.
  const originHint =
    'origin' in JSON.parse(text)
      ? ''
      : ' (add the "origin" field of another member, if it has one)';
  yield note(
    `according to the log and the snapshots${originHint}, identity.json should contain: ${text}`,
  );
}

/** Reports what recovery would do with the log. Returns null if recovery would fail. */
async function* checkLog(root: string, progress: Progress) {
  const { walPath } = nodePaths(root);
  progress.start('checking the log');
  const log = await readLog(walPath, countReads(readOnlyDisk(walPath), progress));
  await log?.close();
  if (log?.error) yield fatal(log.error);
  const active = log?.segments.at(-1);
  if (!log?.scan || !active || log.error !== null) return null;

  const { names, scan, torn, holder } = log;
  if (torn !== null) {
    yield note(
      `${active.path} at offset ${scan.end}: ${torn.bytes} bytes of an unfinished batch (${torn.why}); nothing in it was acknowledged, and the node will drop it at startup`,
    );
  }
  const preallocated = names.ids
    .filter((id) => id > active.id)
    .map((id) => join(walPath, segmentName(id)));
  for (const path of holder === null ? preallocated : []) {
    yield note(
      `${path}: unused preallocated segment; the node will remove it at startup and create it again when needed`,
    );
  }
  const preallocatedBytes = preallocated
    .map((path) => statSync(path, { throwIfNoEntry: false })?.size ?? 0)
    .reduce((sum, bytes) => sum + bytes, 0);
  const { hard, sequence } = scan;
  const { last, base } = scan.entryIndex;
  const range =
    last.index === base.index ? 'no entries' : `entries ${base.index + 1} to ${last.index}`;
  const vote = hard.vote === null ? 'no vote' : `voted for node ${hard.vote}`;
  const runningNote =
    holder !== null ? '; the end of the log is not checked because the node is running' : '';
  yield ok(
    `segments: ${log.segments.length}, batches: ${sequence}, all intact: ${range}, term ${hard.term}, ${vote}${runningNote}`,
  );
  return { last: last.index, base: base.index, preallocatedBytes };
}

/** Checks that the database is consistent with the log, or can be rebuilt from a snapshot. */
async function* checkRecoverable(
  root: string,
  last: Index | null,
  log: { readonly base: Index; readonly preallocatedBytes: number } | null,
  snapshots: readonly SnapshotFile[],
): AsyncGenerator<CheckResult> {
  // Check the lock again: a node may have started since, and would overwrite the pages being read.
  if (lockHolder(root) !== null) return;
  const applied = yield* checkDatabase(root, last);
  const { base = 0, preallocatedBytes = 0 } = log ?? {};
  const intact = snapshots.find(({ position }) => !position.isDamaged && position.index >= base);
  if (applied === null) return;
  const { dbPath } = nodePaths(root);
  const old = statSync(join(dbPath, FILE_NAME), { throwIfNoEntry: false });
  if (intact !== undefined) {
    if (applied >= intact.position.index) return;
    // The node first removes its old database and any preallocated segment.
    const neededBytes = intact.metadata.snapshot.bytes - (old?.size ?? 0) - preallocatedBytes;
    return yield* checkSpaceFor(root, 'its database from the snapshot', neededBytes);
  }
  const error = checkGap(applied, base, snapshots[0]?.path ?? null);
  if (error !== null) yield fatal(old ? addSalvageAdvice(error, dbPath) : error);
}
