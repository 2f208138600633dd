/** Predicts whether the nodes that `restore` and `recover` create will have room on their disks. */
import { existsSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type { FileContents } from '../../kv/lmdb/file-contents.ts';
import {
  computeShares,
  publishLimit,
  recommendSpace,
  totalFileBytes,
} from '../../server/disk/budget.ts';
import { createNodeSpace } from '../../server/disk/node-space.ts';
import { RESERVE_BYTES, Volume } from '../../storage/space/volume.ts';
import { formatBytes } from '../../util/bytes.ts';
import { StorageError } from '../../util/errors.ts';
import { measureLeftovers } from './restore-directories.ts';

/** A node stores its newest snapshot, and needs room for the next one. */
const SNAPSHOT_COPIES = 2;

/** The file system of a new data directory. */
export type TargetDisk = {
  readonly root: string;
  /** The free space, plus the files of the nodes that an earlier run has restored there. */
  readonly free: number;
  /** The number of nodes that share it, including those. */
  readonly nodes: number;
  readonly hasNeighbors?: boolean;
};

/**
 * Returns the disk with the least space for each of its nodes. The directories need not exist.
 *
 * @param neighbors the existing directories of other members.
 */
export function findSmallestDisk(
  roots: readonly string[],
  neighbors: readonly { readonly path: string }[] = [],
): TargetDisk {
  const byDevice = new Map<number, TargetDisk>();
  for (const root of roots) {
    let existing = resolve(root);
    while (!existsSync(existing)) existing = dirname(existing);
    const { dev } = statSync(existing);
    const disk = byDevice.get(dev) ?? { root, free: new Volume(existing).freeBytes, nodes: 0 };
    byDevice.set(dev, { ...disk, free: disk.free + measureLeftovers(root), nodes: disk.nodes + 1 });
  }
  for (const { path } of neighbors) {
    const { dev } = statSync(path);
    const disk = byDevice.get(dev);
    if (!disk) continue;
    const files = totalFileBytes(createNodeSpace(path, { quotaBytes: 0 }).measure());
    // Files beyond a neighbor's part are of no use to the new nodes.
    const free = disk.free + Math.min(files, Math.floor(disk.free / disk.nodes));
    byDevice.set(dev, { ...disk, free, nodes: disk.nodes + 1, hasNeighbors: true });
  }
  return [...byDevice.values()].reduce((a, b) => (b.free / b.nodes < a.free / a.nodes ? b : a));
}

/** A node can trim its history by itself only if its whole database is within the two shares. */
export function fitsHistory({ data, history, journal }: FileContents, space: number): boolean {
  const { dataLimit, historyLimit } = computeShares(space);
  return history <= historyLimit || data + history + journal <= dataLimit + historyLimit;
}

export function describeOmittedHistory({ history }: FileContents, rev: number): string {
  return (
    `the change history (${formatBytes(history)}) is not restored, because it exceeds its ` +
    `share of the disk; a watch that resumes before rev ${rev} gets COMPACTED`
  );
}

/**
 * Returns a warning if the nodes will run but reject writes, and null if they have room. The former
 * is no error, because a backup of a full node must fit a disk of the same size.
 *
 * @param hasDatabase false for a custom state machine, which is assumed to need no files.
 * @throws {StorageError} FULL if the nodes could not even take a snapshot.
 */
export function checkSpace(disk: TargetDisk, dataBytes: number, hasDatabase = true): string | null {
  const space = disk.free / disk.nodes;
  const { dataLimit, historyLimit, margin } = computeShares(space);
  const copies = SNAPSHOT_COPIES + (hasDatabase ? 1 : 0);
  if (copies * (dataBytes + historyLimit) + margin + RESERVE_BYTES > space) {
    const message = `not enough space for ${disk.root}: ${describeShortage(disk, dataBytes)}`;
    throw new StorageError('FULL', `${message}. Nothing was changed`);
  }
  if (dataBytes < publishLimit(dataLimit)) return null;
  const rejected = dataBytes < dataLimit ? 'publishes' : 'writes that add data';
  return (
    `the node in ${disk.root} will reject ${rejected} with NO_SPACE: ` +
    `${describeShortage(disk, dataBytes)}, or delete data after the start`
  );
}

function describeShortage({ free, nodes, hasNeighbors }: TargetDisk, dataBytes: number): string {
  const subject = nodes === 1 ? 'a node needs' : `${nodes} nodes need`;
  const state = hasNeighbors ? 'free or in nodes that are already restored' : 'free';
  return (
    `the disk has ${formatBytes(free)} ${state}, but ${subject} ` +
    `${formatBytes(nodes * recommendSpace(dataBytes))} for ${formatBytes(dataBytes)} of data; ` +
    'free up space or use a larger disk'
  );
}
