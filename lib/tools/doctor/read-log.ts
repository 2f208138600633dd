import { dirname, resolve } from 'node:path';
import { enabledVersion } from '../../raft/membership/cluster-version.ts';
import type { Index } from '../../raft/types.ts';
import { nodePaths } from '../../storage/data-dir/data-directory.ts';
import { toStoredIdentity } from '../../storage/data-dir/identity.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { readRestoreOrigin } from '../../storage/data-dir/restore-marker.ts';
import type { Disk } from '../../storage/fs/disk.ts';
import { withFile } from '../../storage/fs/files.ts';
import { readOnlyDisk } from '../../storage/fs/node-disk.ts';
import { inspectWal, listLogFiles } from '../../storage/wal/recover.ts';
import { type LogScan, type ReplayedBatch, scanLog } from '../../storage/wal/scan.ts';
import {
  ownerChecksum,
  readOwnerChecksum,
  SECTOR_BYTES,
  segmentName,
} from '../../storage/wal/segment.ts';
import { SegmentFiles } from '../../storage/wal/segment-files.ts';
import { listVoters } from '../backup/embedded-cluster.ts';
import { listNodeSnapshots } from './check-snapshots.ts';
import { tryReadIdentity } from './layout.ts';

/** A log opened read-only, with the result of inspecting it and the node's snapshots. */
export type ReadableLog = NonNullable<Awaited<ReturnType<typeof readLog>>>;

/**
 * Opens a log read-only, even if it is corrupt or its node is running. Returns null if it has no
 * segments.
 */
export async function readLog(walPath: string, disk: Disk = readOnlyDisk(walPath)) {
  const [oldest] = (await listLogFiles(disk)).ids;
  if (oldest === undefined) return null;
  const root = dirname(resolve(walPath));
  /** Null if there is no readable identity file. The log can still be shown in that case. */
  const owner = await tryReadIdentity(root);
  const readHeader = () =>
    withFile(disk, segmentName(oldest), (file) => file.read(0, SECTOR_BYTES));
  /** The owner checksum that every segment header must have (segment.ts). */
  const check = owner ? ownerChecksum(owner) : (readOwnerChecksum(await readHeader()) ?? 0);
  const { files, ...inspection } = await inspectUntilStable(
    root,
    disk,
    check,
    owner?.cluster ?? null,
  );
  const { scan } = inspection;
  const segments = scan === null ? [] : [...files.segments];
  /**
   * Calls `visit` for each batch that existed when the log was opened, in order, until it returns
   * false.
   */
  const batches = async (visit: (batch: ReplayedBatch) => Promise<boolean>): Promise<void> => {
    const [first] = segments;
    if (!scan || !first) return;
    const rescan = new SegmentFiles(disk, check);
    await scanLog(rescan, first.id, async (batch) => {
      return batch.header.sequence <= scan.sequence && (await visit(batch));
    });
    await rescan.close();
  };
  const close = (): Promise<void> => files.close();
  return { ...inspection, owner, check, segments, batches, close, [Symbol.asyncDispose]: close };
}

/**
 * How many consecutive inspections must fail with the same error before it is reported. A
 * concurrent write can look like corruption, but not repeatedly at the same position.
 */
const REPEATS_REQUIRED = 3;
const ATTEMPTS_MAX = 10;

/**
 * Inspects a log that a running node may be writing to. A write in progress can look like
 * corruption, but only briefly, so an error is reported only if it repeats. A torn tail is not
 * reported while the node runs.
 */
async function inspectUntilStable(root: string, disk: Disk, owner: number, cluster: string | null) {
  const errors: string[] = [];
  for (;;) {
    const isRunning = lockHolder(root) !== null;
    const { snapshotFiles } = await listNodeSnapshots(root, cluster);
    const files = new SegmentFiles(disk, owner);
    const positions = snapshotFiles.map(({ position }) => position);
    const inspection = { ...(await inspectWal(files, positions)), snapshotFiles, files };
    const { error } = inspection;
    // A node may have started or stopped during the read, so check the lock before and after.
    const holder = lockHolder(root) ?? (isRunning ? '' : null);
    if (holder === null) return { ...inspection, holder };
    if (error !== null) errors.push(error.message);
    const isPersistent =
      errors.length >= REPEATS_REQUIRED && new Set(errors.slice(-REPEATS_REQUIRED)).size === 1;
    if (error === null || isPersistent || errors.length === ATTEMPTS_MAX) {
      return { ...inspection, holder, torn: null, error: isPersistent ? error : null };
    }
    await files.close();
  }
}

/**
 * Returns the number of entries in a batch that are still in the log, because no later batch
 * replaced them. These entries are always a prefix of the batch.
 */
export function countLiveEntries(
  { header, segment, bytes }: ReplayedBatch,
  { entryIndex }: LogScan,
): number {
  const isLive = (index: Index): boolean => {
    if (index <= entryIndex.base.index || index > entryIndex.last.index) return false;
    const { segment: id, offsets } = entryIndex.extent(index, 1);
    const offsetInBatch = (offsets[0] as number) - header.position.offset;
    return id === segment.id && offsetInBatch >= 0 && offsetInBatch < bytes.length;
  };
  let live = header.count;
  while (live > 0 && !isLive(header.first + live - 1)) live -= 1;
  return live;
}

/**
 * Reconstructs a lost `identity.json` from the log and snapshots. Their configurations list the
 * members with their incarnations, and each segment has a checksum of its owner, so a member that
 * matches the checksum is the owner.
 *
 * @param clusters possible cluster names, in addition to those in the snapshots.
 * @returns the JSON text, or null if no member matches.
 */
export async function findLostIdentity(
  root: string,
  clusters: readonly string[],
): Promise<string | null> {
  const log = await readLog(nodePaths(root).walPath);
  if (log === null) return null;
  await log.close();
  const logConfigurations = (log.scan?.configurations ?? []).map(
    ({ configuration }) => configuration,
  );
  const snapshots = log.snapshotFiles.map(({ metadata }) => metadata).reverse();
  const configurations = [
    ...logConfigurations,
    ...snapshots.map(({ snapshot }) => snapshot.configuration),
  ];
  const names = new Set([...clusters, ...snapshots.map(({ cluster }) => cluster)]);
  const owner = configurations
    .flatMap(({ members }) => members)
    .flatMap(({ id: node, incarnation }) =>
      incarnation === null ? [] : [...names].map((cluster) => ({ cluster, node, incarnation })),
    )
    .find((candidate) => ownerChecksum(candidate) === log.check);
  const [first] = configurations;
  const last = logConfigurations.at(-1) ?? configurations.at(-1);
  if (!owner || !first || !last) return null;
  const members = listVoters(first);
  const version = enabledVersion(last);
  const cluster = { version, history: last.history ?? null, origin: readRestoreOrigin(root) };
  const identity = { ...owner, members, listens: null, removed: null, ...cluster, hasLog: true };
  return JSON.stringify(toStoredIdentity(identity));
}
