import type { SpaceReport } from '../../protocol/peer/node-report.ts';
import type { NodeId } from '../../raft/types.ts';
import { measureSpace, totalFileBytes } from './budget.ts';
import type { DiskUsage, NodeSpace } from './node-space.ts';

/** The size of a neighbor is saved again once it has changed by this part of the node's space. */
const SAVE_SHARE = 1 / 100;

/**
 * Tracks the other members on this node's file system. A stopped one keeps its part of the space,
 * because it needs that part when it returns. It loses it once it is removed from the cluster, or
 * reports another file system.
 */
export class Neighbors {
  readonly #space: NodeSpace;
  /** The last known size of each neighbor's files. */
  readonly #sizes: Map<NodeId, number>;
  #saved: ReadonlyMap<NodeId, number>;

  constructor(space: NodeSpace) {
    this.#space = space;
    this.#saved = space.neighborsFile?.read() ?? new Map();
    this.#sizes = new Map(this.#saved);
  }

  onMembers(members: readonly NodeId[]): void {
    for (const id of this.#sizes.keys()) if (!members.includes(id)) this.#sizes.delete(id);
  }

  /** Returns the size of each neighbor's files, given the reports of the running members. */
  update(disk: DiskUsage, reports: ReadonlyMap<NodeId, SpaceReport>): readonly number[] {
    const sizes = this.#sizes;
    for (const [id, { volume, files }] of reports) {
      if (volume === this.#space.volumeId) sizes.set(id, files ?? totalFileBytes(disk));
      else sizes.delete(id);
    }
    const part = measureSpace(disk, [...sizes.values()]);
    const isSaved = ([id, bytes]: [NodeId, number]): boolean =>
      Math.abs(bytes - (this.#saved.get(id) ?? Infinity)) <= part * SAVE_SHARE;
    const isCurrent = sizes.size === this.#saved.size && sizes.entries().every(isSaved);
    if (!isCurrent && this.#space.neighborsFile?.write(sizes)) this.#saved = new Map(sizes);
    // A stopped node cannot shrink. If its files exceed its part, they count as another program's.
    return [...sizes].flatMap(([id, bytes]) => (reports.has(id) || bytes <= part ? bytes : []));
  }
}
