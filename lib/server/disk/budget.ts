/** The division of a node's disk space. docs/deployment.md#disk-space states the rule for each share. */
import { LARGE_WRITE_FACTOR } from '../../raft/state/capacity.ts';
import type { StorageUsage } from '../../storage/space/managed-storage.ts';
import {
  HEADROOM_BYTES,
  MINOR_SHARE,
  PAGE_OVERHEAD,
  RESERVE_BYTES,
} from '../../storage/space/volume.ts';
import type { DiskUsage } from './node-space.ts';

/**
 * The data and the history are stored three times: in the database, in the newest snapshot and in
 * the next one. With the log and the margin, that leaves about an eighth of the space for garbage, so
 * a node whose data is within its share can always make room by itself.
 */
const DATA_SHARE = 1 / 5;
const LOG_SHARE = 1 / 8;
/** Publishes end at this part of a limit, so that workers can still finish the jobs. */
const PRODUCER_SHARE = 0.9;
/** A node warns from this part of a limit. On a disk of six times its size, the data takes 5/6. */
const WARNING_SHARE = 0.85;
/** Less garbage than this part of the margin is not worth a copy of the database. */
const GAIN_SHARE_MIN = 1 / 4;
/** The reserve of the log, and as much free space, belong to no share. */
const UNDIVIDED_BYTES = 2 * RESERVE_BYTES;
/** A copy leaves room for both a new log segment and a transaction of the database. */
export const COPY_HEADROOM_BYTES = 2 * HEADROOM_BYTES;
/** An installed snapshot is stored as a file and as the database. */
const INSTALL_COPIES = 2;

/**
 * The most space that a written byte takes in the log, the history, the journal, partly filled pages
 * and the next snapshot. A large value takes less (`LARGE_WRITE_FACTOR`).
 */
export const COPIES = 8;
/** A node that can take this much more cannot run out of space between two ordinary checks. */
export const AMPLE_BYTES = 64 << 20;

export type BudgetOptions = {
  /** The size of the files of each other node on the same file system. */
  readonly neighbors?: readonly number[];
  /** The highest recent result of `measureSpace`. By default, the current one is used. */
  readonly space?: number;
  /** The setting `client.valueBytes`. */
  readonly valueBytes?: number;
  /** False if the state machine cannot take a snapshot, so that the log cannot be compacted. */
  readonly canCompact?: boolean;
};

/** The space that a defragmentation and a snapshot would free, or 0 if too little or none fits. */
export type Gains = { readonly defragment: number; readonly snapshot: number };

/** A node's shares, and what its disk can still take. All sizes are in bytes. */
export type Budget = {
  readonly space: number;
  /** The live data, without the buffered writes. */
  readonly data: number;
  readonly dataLimit: number;
  readonly historyLimit: number;
  readonly logLimit: number;
  /** The free space that a flush, the next snapshot and deletes need. */
  readonly required: number;
  /** The total size of the further writes that certainly fit now. */
  readonly writable: number;
  /** The size of the largest write that fits once the garbage is reclaimed. It may be 0. */
  readonly largestWrite: number;
  readonly gains: Gains;
  /** Whether a copy of the database fits on the disk now. */
  readonly canCopy: boolean;
  /** Whether the node should reclaim its garbage. */
  readonly isLow: boolean;
  /** Whether the data has reached its share, or another program has taken the required space. */
  readonly isFull: boolean;
};

/** Returns the size at which publishes end, given the limit for other writes. */
export function publishLimit(limit: number): number {
  return Math.floor(limit * PRODUCER_SHARE);
}

/** Returns the size from which a node warns. */
export function warningLevel(limit: number): number {
  return Math.floor(limit * WARNING_SHARE);
}

export function totalFileBytes({ log, snapshots, database }: DiskUsage): number {
  return log + snapshots + database;
}

/** Returns a node's files plus the free space. Nodes on one file system get equal parts. */
export function measureSpace(disk: DiskUsage, neighbors: readonly number[] = []): number {
  const total = neighbors.reduce((sum, bytes) => sum + bytes, totalFileBytes(disk) + disk.free);
  return Math.floor(Math.min(total, Number.MAX_SAFE_INTEGER) / (neighbors.length + 1));
}

/** Returns the size of the rows of keys, jobs, leases and sessions that are in the database file. */
export function measureData({ usedBytes, historyBytes, journalBytes }: StorageUsage): number {
  return Math.max(0, usedBytes - historyBytes - journalBytes);
}

/** Returns the space that the sizing rule of the manual gives a node with this much data. */
export function recommendSpace(dataBytes: number): number {
  return 6 * dataBytes + (12 << 20);
}

export function computeShares(space: number) {
  const share = (part: number): number => Math.floor(Math.max(0, space - UNDIVIDED_BYTES) * part);
  return {
    dataLimit: share(DATA_SHARE),
    historyLimit: share(MINOR_SHARE),
    logLimit: share(LOG_SHARE),
    /** Growing writes leave this much free for deletes and new log segments. */
    margin: RESERVE_BYTES + share(MINOR_SHARE),
  };
}

/**
 * Computes a node's budget. `data`, `dataLimit` and `largestWrite` decide about `NO_SPACE`, so they
 * do not depend on the amount of garbage, or on how fast it is reclaimed.
 *
 * @param usage null for a custom state machine, whose data is as large as its newest snapshot.
 */
export function computeBudget(
  disk: DiskUsage,
  usage: StorageUsage | null,
  options: BudgetOptions = {},
): Budget {
  const current = measureSpace(disk, options.neighbors);
  const { space = current, valueBytes = 0, canCompact = true } = options;
  const { margin, ...limits } = computeShares(space);
  const { newestSnapshot } = disk;
  const data = usage ? measureData(usage) : newestSnapshot;
  const unflushed = usage?.unflushedBytes ?? 0;
  // A trimmed history may keep one more value, and its pages may be half empty.
  const history = Math.min(
    usage?.historyBytes ?? 0,
    PAGE_OVERHEAD * limits.historyLimit + valueBytes,
  );
  const snapshot = data + history + unflushed / PAGE_OVERHEAD;
  // A snapshot removes the older one first if it needs that space. A defragmentation does not, so
  // the older one is only garbage meanwhile. A copy in progress already holds its space.
  const [older, copyBytes] = [disk.snapshots - newestSnapshot, usage?.copyBytes ?? 0];
  const [reusable, removable] = copyBytes > 0 ? [copyBytes, older] : [older, 0];
  const copy = Math.max(0, snapshot - reusable);
  // The snapshot replaces a smaller one, and there must be space for another one afterwards.
  const required = Math.ceil(unflushed + copy + Math.max(0, snapshot - newestSnapshot) + margin);
  const headroom = Math.min(disk.free, current - totalFileBytes(disk)) - required;
  const writable = Math.max(0, Math.floor(headroom / COPIES));

  // Without any free space, no neighbor can return what it holds beyond its part.
  const steadyFree = disk.free === 0 ? 0 : space - totalFileBytes(disk);
  const fitsCopy = (free: number): boolean => free >= copy + COPY_HEADROOM_BYTES;
  const canReclaim = fitsCopy(Math.max(disk.free, steadyFree) + removable);
  const gain = (bytes: number): number =>
    canReclaim && bytes >= margin * GAIN_SHARE_MIN ? bytes : 0;
  const gains = {
    defragment: gain(usage ? usage.fileBytes - data - history : 0),
    snapshot: gain(disk.oldLog + Math.max(0, newestSnapshot - snapshot)),
  };
  const garbage =
    removable + gain(unflushed) + gains.defragment + (canCompact ? gains.snapshot : 0);
  const isLow = garbage > headroom || writable <= valueBytes;
  const room = steadyFree - required + (isLow ? garbage : 0);
  const largestWrite = Math.max(0, LARGE_WRITE_FACTOR * Math.floor(room / COPIES));
  const isFull = data >= limits.dataLimit || largestWrite === 0;
  return {
    ...limits,
    ...{ space, data, required, writable, largestWrite, gains, isLow, isFull },
    canCopy: fitsCopy(disk.free),
  };
}

/**
 * Returns the size of the largest snapshot that a node can download and build its database from. The
 * node must then have room for a snapshot within its shares, or it could never catch up again.
 *
 * @param hasDatabase false for a custom state machine, which is assumed to need no files.
 */
export function computeInstallable(disk: DiskUsage, hasDatabase: boolean): number {
  const space = measureSpace(disk);
  const { dataLimit, historyLimit, margin } = computeShares(space);
  const copies = hasDatabase ? INSTALL_COPIES : 1;
  // An older snapshot is removed first, and a partial download is either resumed or removed.
  const free = disk.free + disk.snapshots - disk.newestSnapshot;
  // The download may use the margin, because the node stores no entries meanwhile.
  const download = free - COPY_HEADROOM_BYTES;
  const building = free + disk.database - margin;
  const afterwards = space - RESERVE_BYTES - dataLimit - historyLimit - margin;
  return Math.max(0, Math.floor(Math.min(download, building / copies, afterwards / copies)));
}
