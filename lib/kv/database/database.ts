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
  /** Log time in ms. */
  now: number;
  /** The number of clock entries applied since the database was opened. */
  entries: number;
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
