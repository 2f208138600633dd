import { statSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import type { Index, Member } from '../../raft/types.ts';
import { identityIn, pathsIn } from '../../storage/data-dir/data-directory.ts';
import { type Identity, refuseIfOutdated } from '../../storage/data-dir/identity.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { refuseElsewhere } from '../../storage/data-dir/misplaced.ts';
import { gapFault } from '../../storage/recover-node.ts';
import type { HeldSnapshot } from '../../storage/snapshot/content.ts';
import type { Scan } from '../../storage/wal/scan.ts';
import { segmentName } from '../../storage/wal/segment.ts';
import { checkDatabase } from './check-database.ts';
import { checkNames, checkRecordings, checkRights, checkSpace } from './check-files.ts';
import { checkSnapshots } from './check-snapshots.ts';
import { check, type Finding, note, ok, refusal, type Said, warning } from './finding.ts';
import { findLostIdentity, type ReadableLog, readLog } from './read-log.ts';

export type Expectation = {
  /** Null to take the directory as it is. */
  readonly cluster: { readonly name: string; readonly nodes: readonly Member[] } | null;
  readonly speaks?: number;
  readonly segmentBytes: number;
};

/** The verdicts are those of a start. Changes nothing, and does not need the node to be stopped. */
export async function* checkDirectory(
  path: string,
  expected: Expectation,
): AsyncGenerator<Finding> {
  const root = resolve(path);
  yield* check('rights', checkRights(root));
  yield* check('lock', checkLock(root));
  const found = yield* check('identity', checkIdentity(root));
  const identity = found === NEW ? null : found;
  if (identity) yield* check('identity', checkExpected(root, identity, expected));
  if (found === null) yield* check('identity', checkLostIdentity(root, expected));
  const snapshots = identity && (yield* check('snapshots', checkSnapshots(root, identity.cluster)));
  const log = identity && (yield* check('log', checkLog(root)));
  yield* check('space', checkSpace(root, log, expected.segmentBytes));
  yield* check('files', checkNames(root));
  yield* check('recordings', checkRecordings(root));
  // the last: whatever else there is to say is said before LMDB reads a file
  const last = found === NEW ? 0 : (log?.last ?? null);
  yield* check('database', checkUnity(root, last, log?.base ?? 0, snapshots ?? []));
}

function* checkLock(root: string): Generator<Said> {
  const holder = lockHolder(root);
  if (holder === null) yield ok('nobody holds the directory');
  else {
    const says = `held by pid ${holder || 'unknown'}: the node runs, so what follows of the log and the recordings may be in motion, and the database is not looked into`;
    yield note(says);
  }
}

/** Nothing was ever stored: a log would be empty, whatever there is of a database. */
const NEW = 'new';

async function* checkIdentity(root: string): AsyncGenerator<Said, Identity | typeof NEW> {
  const found = await identityIn(root);
  if (!found?.hasLog) {
    refuseElsewhere(root);
    const says = `${root}: nothing was ever stored here, and a start makes a new node of it; if node ${basename(root)} has run elsewhere, bring its directory here first`;
    yield note(says);
    return NEW;
  }
  const { node, cluster, incarnation, members, version, history } = found;
  const voters = members.map(({ id }) => id).join(', ');
  const began = voters === '' ? 'added to it' : `first voters ${voters}`;
  const says = `node ${node} of cluster ${JSON.stringify(cluster)}, ${began}, incarnation ${incarnation}, cluster version ${version}${history === null ? '' : `, history ${history}`}`;
  yield ok(says);
  return found;
}

/** Whether the configuration is for this directory: the node of its number will want it. */
async function* checkExpected(
  root: string,
  { node, version }: Identity,
  { cluster, speaks }: Expectation,
): AsyncGenerator<Said> {
  refuseIfOutdated(root, version, speaks);
  if (cluster === null) return;
  const { name, nodes: members } = cluster;
  const named = members.map(({ id }) => id);
  const own = Number(basename(root));
  await identityIn(root, named.includes(own) ? { cluster: name, node: own, members } : null);
  if (named.includes(node)) return;
  yield warning(
    `the configuration names the nodes ${named.join(', ')}, and none of them is ${node}: correct the configuration, or the directory is not used`,
  );
}

/** Whose directory it is, where that cannot be read but is known all the same. */
async function* checkLostIdentity(root: string, { cluster }: Expectation): AsyncGenerator<Said> {
  const text = await findLostIdentity(root, cluster === null ? [] : [cluster.name]);
  if (text === null) return;
  const says = `by the log and the snapshots, which prove whose they are, identity.json has to say: ${text}`;
  yield note(says);
}

/** The verdict of recovery on the log. @returns null if it would be refused. */
async function* checkLog(root: string) {
  const { walPath } = pathsIn(root);
  const log = await readLog(walPath);
  await log?.close();
  if (log?.fault) yield refusal(log.fault);
  const active = log?.segments.at(-1);
  if (!log?.scan || !active || log.fault !== null) return null;

  const { names, scan, torn, holder } = log;
  if (torn !== null) {
    yield note(
      `${active.path} at offset ${scan.end}: ${torn.bytes} bytes of an unfinished batch (${torn.why}); nothing in it was acknowledged, and a start drops it`,
    );
  }
  const spares = names.ids
    .filter((id) => id > active.id)
    .map((id) => join(walPath, segmentName(id)));
  for (const path of holder === null ? spares : []) {
    yield note(
      `${path}: made in advance and not used; a start removes it, and makes it anew when it is needed`,
    );
  }
  const spareBytes = spares
    .map((path) => statSync(path, { throwIfNoEntry: false })?.size ?? 0)
    .reduce((sum, bytes) => sum + bytes, 0);
  yield ok(inWords(log, scan));
  const { last, base } = scan.positions;
  // of the segment where the log ends, and of those that were made in advance
  return { last: last.index, base: base.index, activeBytes: active.bytes, spareBytes };
}

function inWords({ segments, holder }: ReadableLog, { positions, hard, sequence }: Scan): string {
  const { base, last } = positions;
  const count = last.index - base.index;
  const held = count === 0 ? 'no entries' : `entries ${base.index + 1} to ${last.index}`;
  const vote = hard.vote === null ? 'no vote' : `vote for node ${hard.vote}`;
  const moving = holder !== null ? '; the node may write on, so its very end is not judged' : '';
  return `segments: ${segments.length}, batches: ${sequence}, every one as it was written: ${held}, term ${hard.term}, ${vote}${moving}`;
}

/** Whether the database goes with the log, or what makes it anew is there. */
async function* checkUnity(
  root: string,
  last: Index | null,
  base: Index,
  snapshots: readonly HeldSnapshot[],
): AsyncGenerator<Said> {
  // asked again: a node may have started since, and LMDB would not know of this reader
  if (lockHolder(root) !== null) return;
  const applied = yield* checkDatabase(root, last);
  const isWhole = snapshots.some(({ place }) => !place.isDamaged && place.index >= base);
  if (applied === null || isWhole) return;
  const fault = gapFault(applied, base, snapshots[0]?.path ?? null);
  if (fault !== null) yield refusal(fault);
}
