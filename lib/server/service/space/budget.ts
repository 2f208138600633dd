import type { StorageUsage } from '../../../storage/space/managed-storage.ts';
import type { DiskUsage } from './node-space.ts';

const MIB = 1 << 20;
/** The margin for the log is this share of the file system, within the limits below. */
const MARGIN_SHARE = 1 / 8;
const MARGIN_BYTES_MIN = 2 * MIB;
const MARGIN_BYTES_MAX = 64 * MIB;

/** On a nearly full disk, the change history keeps this share of the free space, at least 1 MiB. */
const HISTORY_SHARE = 1 / 64;

/** A written byte is stored at once in the log, the table of keys and the change history. */
const IMMEDIATE_COPIES = 3;
/**
 * The most that a written byte takes from the headroom. Besides its immediate copies, it needs space
 * in two snapshots, each of which holds the keys and the history, and pages are not always full.
 */
const TOTAL_COPIES = 8;
/** A node with more headroom than this cannot run out of space between two checks. */
const AMPLE_BYTES = 1024 * MIB;

/** An install also needs a new log segment, and may add checksums to the rows of the database. */
const INSTALL_OVERHEAD_BYTES = 2 * MIB;
const DATABASE_GROWTH = 1.1;
/** By the manual's rule, the data takes less than this share of a disk. */
const DATA_SHARE = 1 / 5;
const RECORDING_SHARE = 1 / 16;

export type InstallRoom = {
  /** The size of the largest snapshot with which the node would not be full. */
  readonly largest: number;
  /** Returns the free space that a snapshot of this size needs. */
  requiredFor(bytes: number): number;
};

/** How much a node's disk can still take. All sizes are in bytes. */
export type Budget = {
  /** The expected size of the next snapshot. */
  readonly snapshot: number;
  /** The space that this node needs to flush its database and to take its next two snapshots. */
  readonly working: number;
  /** The space that is kept for the log, so that deletes can be committed. */
  readonly margin: number;
  /** The free space that all nodes on this file system need together. */
  readonly required: number;
  /** The free space beyond `required`. It is negative if space is short. */
  readonly headroom: number;
  /** The total size of the further writes that certainly fit. */
  readonly writable: number;
  /**
   * The total size of the further entries that a follower may store. It includes half of the margin,
   * so that the leader stops before a follower does, but never the `working` space.
   */
  readonly logRoom: number;
  /** The size of the log that a leader can afford to keep for its followers. */
  readonly spare: number;
  /** The size of the largest single write that the disk can store. */
  readonly largestWrite: number;
  /** Whether other nodes need to know about this node's space. */
  readonly isTight: boolean;
  /** Whether the node should give up history and old log entries to make space. */
  readonly isLow: boolean;
  /** Whether even the reserve is used up, so that no write of any kind can be accepted. */
  readonly isExhausted: boolean;
};

/** Returns the size to which a node that is low on space trims its change history. */
export function historyBytesWhenLow(free: number): number {
  return Math.max(MIB, free * HISTORY_SHARE);
}

/** Returns the size of a node's flight recordings, which must not crowd out its data. */
export function computeRecordingBytes(configured: number, diskSize: number): number {
  return Math.min(configured, Math.max(MIB, Math.floor(diskSize * RECORDING_SHARE)));
}

function computeMargin({ size }: DiskUsage): number {
  return Math.min(MARGIN_BYTES_MAX, Math.max(MARGIN_BYTES_MIN, size * MARGIN_SHARE));
}

/**
 * Computes the room for a snapshot from the leader. The node must be able to download it and to build
 * its database from it. It must then have room for a later and smaller snapshot, or it could never
 * catch up again.
 *
 * @param fileBytes the size of the database file, or null for a custom state machine.
 */
export function computeInstallRoom(disk: DiskUsage, fileBytes: number | null): InstallRoom {
  const database = fileBytes === null ? 0 : DATABASE_GROWTH;
  // An older snapshot is removed first, and a partial download is either resumed or removed.
  const start = disk.snapshots - disk.newestSnapshot - INSTALL_OVERHEAD_BYTES;
  const building = start + (fileBytes ?? 0);
  const installed = building + disk.newestSnapshot + disk.log;
  const margin = computeMargin(disk);
  const { free, size } = disk;
  const largest = Math.min(
    free + start,
    (free + building) / (1 + database),
    (free + installed - margin) / (2 + database),
  );
  const requiredFor = (bytes: number): number => {
    const built = (1 + database) * bytes;
    const next = Math.min(bytes + margin, size * DATA_SHARE);
    return Math.ceil(Math.max(bytes - start, built - building, built + next - installed));
  };
  return { largest: Math.max(0, Math.floor(largest)), requiredFor };
}

/**
 * Returns the free space that a follower lacks in order to store one entry, when it has applied all
 * others. The entry may take twice the `logRoom`, because the node can then reclaim space at once.
 */
export function computeShortfall(entryBytes: number, logRoom: number): number {
  return Math.max(0, (entryBytes / 2 - logRoom) * TOTAL_COPIES);
}

/**
 * Computes a node's budget.
 *
 * @param database null for a custom state machine, whose next snapshot is assumed to be as large as
 * its last one.
 * @param neighbors the `working` space of each other node on the same file system.
 * @param awaited the free space that a snapshot or an entry from the leader is waiting for.
 */
export function computeBudget(
  disk: DiskUsage,
  database: StorageUsage | null,
  neighbors: readonly number[],
  awaited = 0,
): Budget {
  const { free, newestSnapshot, isExhausted } = disk;
  const unflushed = database?.unflushedBytes ?? 0;
  const trimmable = Math.max(0, (database?.historyBytes ?? 0) - historyBytesWhenLow(free));
  // A snapshot flushes the journal first, and the history is trimmed before space runs out.
  const snapshot = database
    ? Math.max(0, database.usedBytes - database.journalBytes - trimmable) + unflushed / 2
    : newestSnapshot;
  // An older snapshot can be removed first, and a copy in progress already holds its space.
  const available = disk.snapshots - newestSnapshot + (database?.copyBytes ?? 0);
  // The snapshot replaces a smaller one, and there must be space for another one afterwards.
  const snapshotGrowth = Math.max(0, snapshot - newestSnapshot);
  const working = Math.ceil(unflushed + Math.max(0, snapshot - available) + snapshotGrowth);
  const margin = computeMargin(disk);
  const shared = neighbors.reduce((sum, bytes) => sum + bytes + margin / 4, working + margin);
  const required = Math.ceil(Math.max(shared, awaited));
  const headroom = free - required;
  const nodes = neighbors.length + 1;
  return {
    snapshot,
    working,
    margin,
    required,
    headroom,
    writable: Math.max(0, Math.ceil(headroom / (TOTAL_COPIES * nodes))),
    logRoom: Math.max(0, Math.floor((free - shared + margin / 2) / (TOTAL_COPIES * nodes))),
    spare: headroom > 0 ? (disk.log + headroom) / 2 : 0,
    largestWrite: Math.max(0, Math.floor((free - margin / 4) / (IMMEDIATE_COPIES * nodes))),
    // The other nodes on this file system, if any, are not known until they report.
    isTight: free < AMPLE_BYTES + TOTAL_COPIES * (working + trimmable) + awaited,
    // Until it is trimmed, the history takes space in two snapshots of each node.
    isLow: headroom < 2 * (margin + trimmable * nodes),
    isExhausted,
  };
}
