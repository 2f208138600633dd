import type { Key } from '../../protocol/client/operations.ts';
import type { LogTime } from '../../storage/state-machine.ts';
import type { KvState } from '../keys/state.ts';
import type { QueueStore } from '../queues/store.ts';
import type { SessionTable } from '../sessions/sessions.ts';
import type { ExpiryIndex } from '../time/expiry-index.ts';
import type { Digests } from './digests.ts';

/** The replicated state that log entries are applied to: keys, sessions, leases, queues and log time. */
export type KvDatabase = LogTime & {
  readonly deadlines: ExpiryIndex;
  readonly sessions: SessionTable;
  readonly state: KvState;
  readonly queues: QueueStore;
  /** Cluster time in ms: log time plus downtime. Keys and jobs follow it (docs/internals/design-decisions.md#time). */
  now: number;
  /** The number of clock entries applied since the database was opened. */
  entries: number;
  /** The index of the last of them that had the wall clock, or 0. */
  wallClockIndex: number;
  /** Returns the real time in ms since log time last advanced. Only reads may use it. */
  lagMs: () => number;
  /** The cluster ID, or 0 before one is assigned. */
  clusterId: number;
  /**
   * The cluster version at the last applied entry, or null below version 4 (see `applyClusterVersion`).
   */
  appliedVersion: number | null;
  readonly digests: Digests;
};

/** Returns log time, which sessions and leases follow. It stops while the cluster is down. */
export function readLogTime({ now, queues }: KvDatabase): number {
  return now - queues.catalog.counters.downtime;
}

/** Returns the cluster time that corresponds to a log time, if there is no further downtime. */
export function toClusterTime({ queues }: KvDatabase, logTime: number): number {
  return logTime + queues.catalog.counters.downtime;
}

/** Returns the cluster time at which a key expires with its TTL or its lease, or null if it has neither. */
export function findExpiry({ state, queues }: KvDatabase, key: Key): number | null {
  return state.findExpiry(key, queues.catalog.counters.downtime);
}
