import type { NodeId } from '../../raft/types.ts';
import { ALLOCATION_FAILURES } from '../../storage/space/allocation-failure.ts';
import type { MetricValues } from '../../util/metrics.ts';
import {
  BOOLEAN,
  createSharedRecords,
  NUMBER,
  NUMBER_OR_NULL,
  oneOfOrNull,
  type RecordOf,
} from '../../util/shared-record.ts';

/** The `space` field of the `status` reply. All sizes are in bytes. */
export type SpaceStatus = {
  /** Omitted if the file system does not report its size. */
  readonly free?: number;
  /** The free space that this node keeps for a flush, its next snapshot and deletes. */
  readonly required: number;
  /** The live data, and the share of this node's disk that it may take. */
  readonly data?: number;
  readonly dataLimit?: number;
  /** `stored` and `quota` are omitted if no quota is set. */
  readonly stored?: number;
  readonly quota?: number;
  /** The limit that has been reached and the node that reached it, or null. */
  readonly limit: 'disk' | 'quota' | null;
  readonly node: NodeId | null;
};

const FAILURE = oneOfOrNull(ALLOCATION_FAILURES);

/** The latest measurement of this node's disk. `SpaceManager` writes it. */
const DISK = {
  /** Why the node cannot use the free space of its file system. `free` is then 0. */
  failure: FAILURE,
  free: NUMBER,
  required: NUMBER,
  data: NUMBER,
  dataLimit: NUMBER,
  /** The share of the log, or null while no snapshot fits that would compact it. */
  logLimit: NUMBER_OR_NULL,
  fileBytes: NUMBER,
  usedBytes: NUMBER,
};

/** What the log may store (see `LogRoom`). `SpaceManager` writes it. */
const ROOM = {
  /** Whether the disk has so much room that the Raft core need not count the entries. */
  isAmple: BOOLEAN,
  writable: NUMBER,
  measuredIndex: NUMBER,
  largestWrite: NUMBER,
  isExhausted: BOOLEAN,
  isNeeded: BOOLEAN,
  /** The highest applied index at which the disk is known to have room, or null if it has none. */
  readyIndex: NUMBER_OR_NULL,
};

/** The limits that reject writes. `SpaceManager` writes it. */
const LIMITS = {
  /** A node whose disk is full. */
  fullNode: NUMBER_OR_NULL,
  /** This node, if it has reached its quota. */
  overQuotaNode: NUMBER_OR_NULL,
  stored: NUMBER,
  quota: NUMBER_OR_NULL,
};

/** `Reclaimer` writes it. */
const RECLAIMER = {
  /** Whether snapshots must keep as little of the log as possible. */
  isReclaiming: BOOLEAN,
  defragmentations: NUMBER,
};

/** Why the log cannot create each of these files. The log's `onAllocation` writes it. */
const LOG = { segment: FAILURE, reserve: FAILURE };

/** The size of what waits for room, or null if nothing does. */
const AWAITED = { bytes: NUMBER_OR_NULL };

const LAYOUT = {
  disk: DISK,
  room: ROOM,
  limits: LIMITS,
  reclaimer: RECLAIMER,
  log: LOG,
  awaitedEntry: AWAITED,
  awaitedSnapshot: AWAITED,
};

/**
 * The state of a node's disk space, in records with one writer each. They are in shared memory,
 * because the client service and the Raft core may run on different threads. Sizes are in bytes.
 */
export class SpaceGauges {
  declare readonly memory: SharedArrayBuffer;
  declare readonly disk: RecordOf<typeof DISK>;
  declare readonly room: RecordOf<typeof ROOM>;
  declare readonly limits: RecordOf<typeof LIMITS>;
  declare readonly reclaimer: RecordOf<typeof RECLAIMER>;
  declare readonly log: RecordOf<typeof LOG>;
  /** `CapacitySampler` writes it. */
  declare readonly awaitedEntry: RecordOf<typeof AWAITED>;
  /** `SnapshotReceiver` writes it. */
  declare readonly awaitedSnapshot: RecordOf<typeof AWAITED>;

  /** @param memory The `memory` of an instance on another thread, to share its values. */
  constructor(memory?: SharedArrayBuffer) {
    Object.assign(this, createSharedRecords(LAYOUT, memory));
  }

  get status(): SpaceStatus {
    const { free, required, data, dataLimit } = this.disk;
    const { fullNode, overQuotaNode, stored, quota } = this.limits;
    return {
      ...(Number.isFinite(free) && { free }),
      required,
      data,
      dataLimit,
      ...(quota !== null && { stored, quota }),
      limit: (fullNode !== null && 'disk') || (overQuotaNode !== null && 'quota') || null,
      node: fullNode ?? overQuotaNode,
    };
  }

  /** @param self This node's ID. Each node reports only the limits that it has reached itself. */
  metrics(self: NodeId): MetricValues {
    const { disk, limits, reclaimer } = this;
    return {
      raftmq_no_space: [
        [{ limit: 'disk' }, limits.fullNode === self ? 1 : 0],
        [{ limit: 'quota' }, limits.overQuotaNode === self ? 1 : 0],
      ],
      raftmq_disk_required_bytes: disk.required,
      raftmq_disk_data_bytes: disk.data,
      raftmq_disk_data_limit_bytes: disk.dataLimit,
      raftmq_database_file_bytes: disk.fileBytes,
      raftmq_database_in_use_bytes: disk.usedBytes,
      raftmq_database_defragmentations_total: reclaimer.defragmentations,
      raftmq_database_quota_bytes: limits.quota ?? 0,
      raftmq_database_stored_bytes: limits.stored,
    };
  }
}
