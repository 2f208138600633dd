import { statSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import type { Index, Member } from '../../raft/types.ts';
import { nodePaths, readIdentity } from '../../storage/data-dir/data-directory.ts';
import { checkVersionSupported, type Identity } from '../../storage/data-dir/identity.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { checkNotMisplaced } from '../../storage/data-dir/misplaced.ts';
import { checkGap } from '../../storage/recover-node.ts';
import type { SnapshotFile } from '../../storage/snapshot/content.ts';
import type { LogScan } from '../../storage/wal/scan.ts';
import { segmentName } from '../../storage/wal/segment.ts';
import { checkDatabase } from './check-database.ts';
import { checkFileNames, checkPermissions, checkRecordings, checkSpace } from './check-files.ts';
import { checkSnapshots } from './check-snapshots.ts';
import { type CheckResult, type Finding, fatal, note, ok, runCheck, warning } from './finding.ts';
import { findLostIdentity, type ReadableLog, readLog } from './read-log.ts';

export type DoctorOptions = {
  /** Null to take the directory as it is. */
  readonly cluster: { readonly name: string; readonly nodes: readonly Member[] } | null;
  readonly maxSupportedVersion?: number;
  readonly segmentBytes: number;
};

/** The verdicts are those of a start. Changes nothing, and does not need the node to be stopped. */
export async function* checkDirectory(
  path: string,
  options: DoctorOptions,
): AsyncGenerator<Finding> {
  const root = resolve(path);
  yield* runCheck('rights', checkPermissions(root));
  yield* runCheck('lock', checkLock(root));
  const found = yield* runCheck('identity', checkIdentity(root));
  const identity = found === NEW ? null : found;
  if (identity) yield* runCheck('identity', checkAgainstConfig(root, identity, options));
  if (found === null) yield* runCheck('identity', checkLostIdentity(root, options));
  const snapshots =
    identity && (yield* runCheck('snapshots', checkSnapshots(root, identity.cluster)));
  const log = identity && (yield* runCheck('log', checkLog(root)));
  yield* runCheck('space', checkSpace(root, log, options.segmentBytes));
  yield* runCheck('files', checkFileNames(root));
  yield* runCheck('recordings', checkRecordings(root));
  // the last: whatever else there is to say is said before LMDB reads a file
  const last = found === NEW ? 0 : (log?.last ?? null);
  yield* runCheck('database', checkRecoverable(root, last, log?.base ?? 0, snapshots ?? []));
}

function* checkLock(root: string): Generator<CheckResult> {
  const holder = lockHolder(root);
  if (holder === null) yield ok('nobody holds the directory');
  else {
    const message = `held by pid ${holder || 'unknown'}: the node runs, so what follows of the log and the recordings may be in motion, and the database is not looked into`;
    yield note(message);
  }
}

/** Nothing was ever stored: a log would be empty, whatever there is of a database. */
const NEW = 'new';

async function* checkIdentity(root: string): AsyncGenerator<CheckResult, Identity | typeof NEW> {
  const found = await readIdentity(root);
  if (!found?.hasLog) {
    checkNotMisplaced(root);
    const message = `${root}: nothing was ever stored here, and a start makes a new node of it; if node ${basename(root)} has run elsewhere, bring its directory here first`;
    yield note(message);
    return NEW;
  }
  const { node, cluster, incarnation, members, version, history } = found;
  const voters = members.map(({ id }) => id).join(', ');
  const initial = voters === '' ? 'added to it' : `first voters ${voters}`;
  const message = `node ${node} of cluster ${JSON.stringify(cluster)}, ${initial}, incarnation ${incarnation}, cluster version ${version}${history === null ? '' : `, history ${history}`}`;
  yield ok(message);
  return found;
}

/** Whether the configuration is for this directory: the node of its number will want it. */
async function* checkAgainstConfig(
  root: string,
  { node, version }: Identity,
  { cluster, maxSupportedVersion }: DoctorOptions,
): AsyncGenerator<CheckResult> {
  checkVersionSupported(root, version, maxSupportedVersion);
  if (cluster === null) return;
  const { name, nodes: members } = cluster;
  const configuredIds = members.map(({ id }) => id);
  const directoryId = Number(basename(root));
  await readIdentity(
    root,
    configuredIds.includes(directoryId) ? { cluster: name, node: directoryId, members } : null,
  );
  if (configuredIds.includes(node)) return;
  yield warning(
    `the configuration names the nodes ${configuredIds.join(', ')}, and none of them is ${node}: correct the configuration, or the directory is not used`,
  );
}

/** Whose directory it is, where that cannot be read but is known all the same. */
async function* checkLostIdentity(
  root: string,
  { cluster }: DoctorOptions,
): AsyncGenerator<CheckResult> {
  const text = await findLostIdentity(root, cluster === null ? [] : [cluster.name]);
  if (text === null) return;
  const message = `by the log and the snapshots, which prove whose they are, identity.json has to say: ${text}`;
  yield note(message);
}

/** The verdict of recovery on the log. @returns null if it would be refused. */
async function* checkLog(root: string) {
  const { walPath } = nodePaths(root);
  const log = await readLog(walPath);
  await log?.close();
  if (log?.error) yield fatal(log.error);
  const active = log?.segments.at(-1);
  if (!log?.scan || !active || log.error !== null) return null;

  const { names, scan, torn, holder } = log;
  if (torn !== null) {
    yield note(
      `${active.path} at offset ${scan.end}: ${torn.bytes} bytes of an unfinished batch (${torn.why}); nothing in it was acknowledged, and a start drops it`,
    );
  }
  const preallocated = names.ids
    .filter((id) => id > active.id)
    .map((id) => join(walPath, segmentName(id)));
  for (const path of holder === null ? preallocated : []) {
    yield note(
      `${path}: made in advance and not used; a start removes it, and makes it anew when it is needed`,
    );
  }
  const preallocatedBytes = preallocated
    .map((path) => statSync(path, { throwIfNoEntry: false })?.size ?? 0)
    .reduce((sum, bytes) => sum + bytes, 0);
  yield ok(describeLog(log, scan));
  const { last, base } = scan.entryIndex;
  // of the segment where the log ends, and of those that were made in advance
  return { last: last.index, base: base.index, activeBytes: active.bytes, preallocatedBytes };
}

function describeLog(
  { segments, holder }: ReadableLog,
  { entryIndex, hard, sequence }: LogScan,
): string {
  const { base, last } = entryIndex;
  const count = last.index - base.index;
  const range = count === 0 ? 'no entries' : `entries ${base.index + 1} to ${last.index}`;
  const vote = hard.vote === null ? 'no vote' : `vote for node ${hard.vote}`;
  const running = holder !== null ? '; the node may write on, so its very end is not judged' : '';
  return `segments: ${segments.length}, batches: ${sequence}, every one as it was written: ${range}, term ${hard.term}, ${vote}${running}`;
}

/** Whether the database goes with the log, or what makes it anew is there. */
async function* checkRecoverable(
  root: string,
  last: Index | null,
  base: Index,
  snapshots: readonly SnapshotFile[],
): AsyncGenerator<CheckResult> {
  // asked again: a node may have started since, and LMDB would not know of this reader
  if (lockHolder(root) !== null) return;
  const applied = yield* checkDatabase(root, last);
  const hasIntactSnapshot = snapshots.some(
    ({ position }) => !position.isDamaged && position.index >= base,
  );
  if (applied === null || hasIntactSnapshot) return;
  const error = checkGap(applied, base, snapshots[0]?.path ?? null);
  if (error !== null) yield fatal(error);
}
