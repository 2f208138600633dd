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

/** The findings of the peer handshake. They are plain data, so they can be sent to a worker. */
export type PeerFindings = {
  /** The peers that have failed the handshake in the last few seconds. */
  readonly conflicts: readonly PeerConflict[];
  /** The nodes for which `bootstrap: all` is waiting before it creates the cluster. */
  readonly awaited: readonly NodeId[];
  /** The members whose direct messages do not arrive, although their heartbeats may. */
  readonly silent: readonly NodeId[];
  /** For each connected peer that runs this node's state machine, its `machineVersion`. */
  readonly machineVersions: ReadonlyMap<NodeId, number>;
};

/** Shares the findings of the handshake with the health checks and the client service. */
export class PeerStatus {
  #current: PeerFindings = {
    conflicts: [],
    awaited: [],
    silent: [],
    machineVersions: new Map(),
  };
  readonly #listeners = new Set<(findings: PeerFindings) => void>();

  get current(): PeerFindings {
    return this.#current;
  }

  update(findings: PeerFindings): void {
    this.#current = findings;
    for (const listener of this.#listeners) listener(findings);
  }

  /** Calls `listener` after each change. Returns a function that unsubscribes. */
  subscribe(listener: (findings: PeerFindings) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}
