import { dirname, resolve } from 'node:path';
import { enabledVersion } from '../../raft/membership/cluster-version.ts';
import type { Configuration, Index } from '../../raft/types.ts';
import { identityIn, pathsIn } from '../../storage/data-dir/data-directory.ts';
import { formatted } from '../../storage/data-dir/identity.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import type { Disk } from '../../storage/fs/disk.ts';
import { withFile } from '../../storage/fs/files.ts';
import { readOnlyDisk } from '../../storage/fs/node-disk.ts';
import { examineLog, surveyLog } from '../../storage/wal/recover.ts';
import { type ReplayedBatch, type Scan, scanLog } from '../../storage/wal/scan.ts';
import {
  type Owner,
  ownerCheck,
  ownerIn,
  SECTOR_BYTES,
  segmentName,
} from '../../storage/wal/segment.ts';
import { SegmentFiles } from '../../storage/wal/segment-files.ts';
import { StorageError } from '../../util/errors.ts';
import { snapshotsIn } from './check-snapshots.ts';

/** The verdict of recovery on the log of a node, and what lies beside it. */
export type ReadableLog = NonNullable<Awaited<ReturnType<typeof readLog>>>;

/** Opens a log for reading, whatever state it is in, and while its node runs. Null if it has no segments. */
export async function readLog(walPath: string, disk: Disk = readOnlyDisk(walPath)) {
  const [oldest] = (await surveyLog(disk)).ids;
  if (oldest === undefined) return null;
  const root = dirname(resolve(walPath));
  /** Null if no identity tells whose it is. */
  const owner = await ownerOf(root);
  /** What every segment says of its owner (segment.ts). */
  const check = owner === null ? await ownerInSegment(disk, oldest) : ownerCheck(owner);
  const { files, ...examined } = await examineQuietly(root, disk, check, owner?.cluster ?? null);
  const { scan } = examined;
  const segments = scan === null ? [] : [...files.segments];
  /** Shows every batch that was there at the opening, in their order; stops when that returns false. */
  const batches = async (watch: (batch: ReplayedBatch) => Promise<boolean>): Promise<void> => {
    const [first] = segments;
    if (!scan || !first) return;
    const again = new SegmentFiles(disk, check);
    await scanLog(again, first.id, async (batch) => {
      return batch.header.sequence <= scan.sequence && (await watch(batch));
    });
    await again.close();
  };
  return { ...examined, owner, check, segments, batches, close: () => files.close() };
}

/** Null of a log without an identity beside it that can be read: it can be shown all the same. */
async function ownerOf(root: string): Promise<Owner | null> {
  try {
    return await identityIn(root);
  } catch (reason) {
    if (!(reason instanceof StorageError)) throw reason;
    return null;
  }
}

function ownerInSegment(disk: Disk, id: number): Promise<number> {
  return withFile(disk, segmentName(id), async (file) => {
    return ownerIn(await file.read(0, SECTOR_BYTES)) ?? 0;
  });
}

/** A log that changes under the reader looks damaged once, and not so often at the same place. */
const SAME_FAULTS = 3;
const ATTEMPTS = 10;

/**
 * The verdict on a log that its node may write to meanwhile. What it writes just then can look like damage, but then
 * it has gone on a moment later: only what is found again and again counts. The end of a log in motion is not judged.
 */
async function examineQuietly(root: string, disk: Disk, owner: number, cluster: string | null) {
  const faults: string[] = [];
  for (;;) {
    const isRunning = lockHolder(root) !== null;
    const { held } = await snapshotsIn(root, cluster);
    const files = new SegmentFiles(disk, owner);
    const places = held.map(({ place }) => place);
    const examined = { ...(await examineLog(files, places)), held, files };
    const { fault } = examined;
    // whoever has it now may have written to it before it was read
    const holder = lockHolder(root) ?? (isRunning ? '' : null);
    if (holder === null) return { ...examined, holder };
    if (fault !== null) faults.push(fault.message);
    const isLasting =
      faults.length >= SAME_FAULTS && new Set(faults.slice(-SAME_FAULTS)).size === 1;
    if (fault === null || isLasting || faults.length === ATTEMPTS) {
      return { ...examined, holder, torn: null, fault: isLasting ? fault : null };
    }
    await files.close();
  }
}

/** How many entries of a batch were not replaced by a later one: always the first of them. */
export function keptOf({ header, segment, bytes }: ReplayedBatch, { positions }: Scan): number {
  const isKept = (index: Index): boolean => {
    if (index <= positions.base.index || index > positions.last.index) return false;
    const { segment: id, offsets } = positions.stretch(index, 1);
    const inside = (offsets[0] as number) - header.place.offset;
    return id === segment.id && inside >= 0 && inside < bytes.length;
  };
  let kept = header.count;
  while (kept > 0 && !isKept(header.first + kept - 1)) kept -= 1;
  return kept;
}

/**
 * What a lost `identity.json` has to say, if the log and the snapshots beside it still tell. They name
 * members with their incarnations, and every segment bears a checksum of whose it is: what fits that is
 * proved.
 *
 * @param clusters names that the cluster may have, besides those that snapshots tell.
 * @returns null if nothing fits.
 */
export async function findLostIdentity(
  root: string,
  clusters: readonly string[],
): Promise<string | null> {
  const log = await readLog(pathsIn(root).walPath);
  if (log === null) return null;
  await log.close();
  const logged = (log.scan?.configurations ?? []).map(({ configuration }) => configuration);
  const labels = log.held.map(({ label }) => label).reverse();
  const known = [...logged, ...labels.map(({ snapshot }) => snapshot.configuration)];
  const names = new Set([...clusters, ...labels.map(({ cluster }) => cluster)]);
  const owner = ownersIn(known, names).find((one) => ownerCheck(one) === log.check);
  const [first] = known;
  const last = logged.at(-1) ?? known.at(-1);
  if (!owner || !first || !last) return null;
  const members = first.members
    .filter(({ id }) => first.voters.includes(id))
    .map(({ id, peer, client, events }) => ({ id, peer, client, events, incarnation: null }));
  const version = enabledVersion(last);
  const cluster = { version, history: last.history ?? null, origin: null };
  const found = { ...owner, members, listens: null, removed: null, ...cluster, hasLog: true };
  return JSON.stringify(formatted(found));
}

function ownersIn(known: readonly Configuration[], clusters: ReadonlySet<string>): Owner[] {
  return known
    .flatMap(({ members }) => members)
    .flatMap(({ id: node, incarnation }) =>
      incarnation === null ? [] : [...clusters].map((cluster) => ({ cluster, node, incarnation })),
    );
}
