import { readdirSync, statSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { readPageCacheId } from '../../../kv/lmdb/page-cache.ts';
import { nodePaths } from '../../../storage/data-dir/data-directory.ts';
import { NeighborsFile } from '../../../storage/data-dir/neighbors-file.ts';
import { classifyFileName } from '../../../storage/snapshot/format.ts';
import { createInodeCheck } from '../../../storage/space/allocation-failure.ts';
import { Volume } from '../../../storage/space/volume.ts';
import type { FileSize } from '../../../storage/space/volume-files.ts';
import { segmentId } from '../../../storage/wal/segment.ts';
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
  readonly newestSnapshot: number;
};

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
  log: readonly FileSize[],
  snapshots: readonly FileSize[],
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
function listFiles(path: string): readonly FileSize[] {
  try {
    return readdirSync(path)
      .sort()
      .map((name) => {
        return { name, bytes: statSync(join(path, name), { throwIfNoEntry: false })?.size ?? 0 };
      });
  } catch {
    // The process may be out of file descriptors. Lasting problems are reported by the next write.
    return [];
  }
}

function totalBytes(files: readonly FileSize[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0);
}
