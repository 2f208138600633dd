import type { NodeId } from '../../../raft/types.ts';
import type { MetricValues } from '../../../util/metrics.ts';

/** A limit that a node has reached. */
export type SpaceLimit = 'disk' | 'quota';

/** The `space` field of the `status` reply. All sizes are in bytes. */
export type SpaceStatus = {
  /** Omitted if the file system does not report its size. */
  readonly free?: number;
  /** The free space that this node keeps for a flush, its next snapshot and deletes. */
  readonly required: number;
  /** The live data, and the share of this node's disk that it may take. Older releases omit both. */
  readonly data?: number;
  readonly dataLimit?: number;
  /** `stored` and `quota` are omitted if no quota is set. */
  readonly stored?: number;
  readonly quota?: number;
  /** The limit that has been reached and the node that reached it, or null. */
  readonly limit: SpaceLimit | null;
  readonly node: NodeId | null;
};

const GAUGES = [
  'free',
  'required',
  'data',
  'dataLimit',
  'stored',
  'quota',
  /** The ID of a node whose disk is full, or 0. */
  'fullNode',
  /** The ID of this node if its quota is reached, or 0. */
  'overQuotaNode',
  /** 1 while snapshots must keep as little of the log as possible. */
  'isReclaiming',
  /** The highest applied index at which the disk is known to have room. */
  'roomAtIndex',
  /** The share of the log, or 0 while no snapshot fits that would compact it. */
  'logLimit',
  /** The size of the entries after `measuredIndex` that a follower may store. */
  'writable',
  'measuredIndex',
  'largestWrite',
  /** 1 if the log has used up its reserve. */
  'isExhausted',
  /** 1 if this node is a voter, and no quorum has room without it. */
  'isNeeded',
  /** The size of the entry, and of the snapshot, that waits for room. The Raft thread sets these. */
  'awaitedEntry',
  'awaitedSnapshot',
  'fileBytes',
  'usedBytes',
  'defragmentations',
] as const;
type Gauge = (typeof GAUGES)[number];

/**
 * The results of the latest space check. They are in shared memory, because the client service
 * writes them and the Raft thread reads them.
 */
export class SpaceGauges {
  readonly memory: SharedArrayBuffer;
  readonly #values: Float64Array;

  /** @param memory The `memory` of an instance on another thread, to share its values. */
  constructor(memory = new SharedArrayBuffer(GAUGES.length * Float64Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    this.#values = new Float64Array(memory);
  }

  get(name: Gauge): number {
    return this.#values[GAUGES.indexOf(name)] as number;
  }

  set(values: Partial<Record<Gauge, number>>): void {
    for (const [name, value] of Object.entries(values)) {
      this.#values[GAUGES.indexOf(name as Gauge)] = value;
    }
  }

  get status(): SpaceStatus {
    const [free, quota] = [this.get('free'), this.get('quota')];
    const [fullNode, overQuotaNode] = [this.get('fullNode'), this.get('overQuotaNode')];
    return {
      ...(Number.isFinite(free) && { free }),
      required: this.get('required'),
      data: this.get('data'),
      dataLimit: this.get('dataLimit'),
      ...(quota > 0 && { stored: this.get('stored'), quota }),
      limit: (fullNode > 0 && 'disk') || (overQuotaNode > 0 && 'quota') || null,
      node: fullNode || overQuotaNode || null,
    };
  }

  /** @param self This node's ID. Each node reports only the limits that it has reached itself. */
  metrics(self: NodeId): MetricValues {
    const quota = this.get('quota');
    return {
      raftmq_no_space: [
        [{ limit: 'disk' }, this.get('fullNode') === self ? 1 : 0],
        [{ limit: 'quota' }, this.get('overQuotaNode') === self ? 1 : 0],
      ],
      raftmq_disk_required_bytes: this.get('required'),
      raftmq_disk_data_bytes: this.get('data'),
      raftmq_disk_data_limit_bytes: this.get('dataLimit'),
      raftmq_database_file_bytes: this.get('fileBytes'),
      raftmq_database_in_use_bytes: this.get('usedBytes'),
      raftmq_database_defragmentations_total: this.get('defragmentations'),
      raftmq_database_quota_bytes: quota,
      raftmq_database_stored_bytes: this.get('stored'),
    };
  }
}
