import { isDeepStrictEqual } from 'node:util';
import type { HealthReport } from '../../protocol/health.ts';
import type { NodeId } from '../../raft/types.ts';

/**
 * Why a peer cannot be in one cluster with this node:
 * - `cluster`: it belongs to another cluster with the same name, and that cluster has a leader.
 * - `data`: its data is from another cluster with the same name, and it has no leader.
 * - `machine`: it runs a different state machine, or one that is too old.
 */
export const CONFLICT_REASONS = ['cluster', 'data', 'machine'] as const;

export type PeerConflict = {
  readonly node: NodeId;
  readonly reason: (typeof CONFLICT_REASONS)[number];
};

/** What a node has found out about the members. It is plain data, so it can be sent to a worker. */
export type PeerFindings = {
  /** The peers that have failed the handshake in the last few seconds. */
  readonly conflicts: readonly PeerConflict[];
  /** The nodes for which `bootstrap: all` is waiting before it creates the cluster. */
  readonly awaited: readonly NodeId[];
  /** The members whose direct messages do not arrive, although their heartbeats may. */
  readonly silent: readonly NodeId[];
  /** For each connected peer that runs this node's state machine, its `machineVersion`. */
  readonly machineVersions: ReadonlyMap<NodeId, number>;
  /** The latest result of the `HealthMonitor`. Absent until the node's first turn. */
  readonly health?: HealthReport;
  /** Why key files are unusable. They are not part of `health`, which HTTP serves without a login. */
  readonly keyProblems?: readonly string[];
};

/** Shares the findings of the handshake and of the health monitor with the rest of the node. */
export class PeerStatus {
  /** Only `update` may replace it. */
  current: PeerFindings = {
    conflicts: [],
    awaited: [],
    silent: [],
    machineVersions: new Map(),
  };
  readonly #listeners = new Set<(findings: PeerFindings) => void>();

  update(changes: Partial<PeerFindings>): void {
    const findings = { ...this.current, ...changes };
    if (isDeepStrictEqual(findings, this.current)) return;
    this.current = findings;
    for (const listener of this.#listeners) listener(findings);
  }

  /** Calls `listener` after each change. Returns a function that unsubscribes. */
  subscribe(listener: (findings: PeerFindings) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}
