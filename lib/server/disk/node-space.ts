import { readdirSync, statSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { readPageCacheId } from '../../kv/lmdb/page-cache.ts';
import { nodePaths } from '../../storage/data-dir/data-directory.ts';
import { NeighborsFile } from '../../storage/data-dir/neighbors-file.ts';
import { classifyFileName } from '../../storage/snapshot/format.ts';
import { createInodeCheck } from '../../storage/space/allocation-failure.ts';
import { Volume } from '../../storage/space/volume.ts';
import type { FileSize } from '../../storage/space/volume-files.ts';
import { segmentId } from '../../storage/wal/segment.ts';
import { attempt } from '../../util/attempt.ts';
import { SpaceGauges } from './gauges.ts';

/** The space on a node's file system and the node's share of it, in bytes. */
export type DiskUsage = {
  readonly free: number;
  readonly size: number;
  /** See `Volume.isExhausted`. */
  readonly isExhausted: boolean;
  readonly log: number;
  /** The part of `log` that a snapshot frees: all segments but the active one and the next. */
  readonly oldLog: number;
  readonly database: number;
  /** The size of all snapshot files, including incomplete ones. */
  readonly snapshots: number;
  /** The length of the newest snapshot. The other sizes include blocks beyond the end of a file. */
  readonly newestSnapshot: number;
};

/** A file with its length, and with the size of its blocks if the disk is a real one. */
type MeasuredFile = FileSize & { readonly allocatedBytes?: number };

/** The unit of `blocks` in the result of `stat`, on every file system. */
const STAT_BLOCK_BYTES = 512;

/** A node's access to its disk space. Tests and the simulator replace the disk. */
export type NodeSpace = {
  readonly gauges: SpaceGauges;
  /** The setting `db.quotaBytes`, or 0 if there is no quota. */
  readonly quotaBytes: number;
  /** Returns the limit that the size of the data sets for the history, if there is one. */
  readonly historyFor?: (dataBytes: number, historyBytes: number) => number;
  /** Identifies the file system, so that nodes can detect that they share one. */
  readonly volumeId: string;
  readonly neighborsFile?: Pick<NeighborsFile, 'read' | 'write'>;
  readonly lacksInodes?: () => boolean;
  /** @param canAllocate false if the file system denies the node its free space, which is then 0. */
  measure(canAllocate?: boolean): DiskUsage;
};

/**
 * @param path the node's data directory.
 * @param memory the memory of the gauges, if another thread has already created them.
 */
export function createNodeSpace(
  path: string,
  settings: Pick<NodeSpace, 'quotaBytes' | 'historyFor'>,
  memory?: SharedArrayBuffer,
): NodeSpace {
  const { walPath, snapshotsPath, dbPath } = nodePaths(path);
  // Containers on one host have different host names, but the same boot ID and device numbers.
  const volumeId = `${readPageCacheId(path).boot ?? hostname()}/${statSync(path).dev}`;
  const volume = new Volume(path);
  const measure = (canAllocate = true): DiskUsage => {
    const [log, snapshots] = [listFiles(walPath), listFiles(snapshotsPath)];
    const disk = measureDisk(volume, log, snapshots, totalBytes(listFiles(dbPath)));
    return canAllocate ? disk : { ...disk, free: 0, isExhausted: volume.isLogUsedUp };
  };
  return {
    ...settings,
    gauges: new SpaceGauges(memory),
    volumeId,
    neighborsFile: new NeighborsFile(path),
    lacksInodes: createInodeCheck(path),
    measure,
  };
}

/** The files of the log and of the snapshots must be sorted by name. */
export function measureDisk(
  volume: Volume,
  log: readonly MeasuredFile[],
  snapshots: readonly MeasuredFile[],
  database: number,
): DiskUsage {
  const segments = log.filter(({ name }) => segmentId(name) !== null);
  const newest = snapshots.findLast(({ name }) => classifyFileName(name) === 'snapshot');
  return {
    ...volume.measure(),
    isExhausted: volume.isExhausted,
    log: totalBytes(log),
    oldLog: totalBytes(segments.slice(0, -2)),
    database,
    snapshots: totalBytes(snapshots),
    newestSnapshot: newest?.bytes ?? 0,
  };
}

/** Lists files by name. A file may be renamed or removed meanwhile, and then counts as empty. */
function listFiles(path: string): readonly MeasuredFile[] {
  const measure = (name: string): MeasuredFile => {
    const { size = 0, blocks = 0 } = statSync(join(path, name), { throwIfNoEntry: false }) ?? {};
    return { name, bytes: size, allocatedBytes: blocks * STAT_BLOCK_BYTES };
  };
  // The process may be out of file descriptors. Lasting problems are reported by the next write.
  return attempt(() => readdirSync(path).sort().map(measure)) ?? [];
}

/**
 * Returns the space that files occupy. XFS allocates blocks beyond the end of a growing file, up to
 * its length again. A sparse or compressed file counts with its length, which its copy may need.
 */
function totalBytes(files: readonly MeasuredFile[]): number {
  return files.reduce(
    (sum, { bytes, allocatedBytes = 0 }) => sum + Math.max(bytes, allocatedBytes),
    0,
  );
}
