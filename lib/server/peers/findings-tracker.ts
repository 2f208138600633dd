import type { Millis, NodeId } from '../../raft/types.ts';
import type { RaftContext } from '../context.ts';
import type { PeerConflict } from '../observability/peer-status.ts';
import type { AddressBook } from './address-book.ts';

/** A conflict is forgotten once the peer has stopped repeating its handshake for this long. */
const CONFLICT_TTL_MS = 10_000;
/** The maximum number of conflicts to track. A new one evicts the oldest. */
const CONFLICTS_MAX = 32;
/**
 * A member sends a handshake in every interval, so it is silent after this many intervals without
 * a message. Counting intervals instead of time ignores a pause of this process.
 */
const SILENT_INTERVALS = 3;

/** Collects the findings of the handshake, and publishes them to `PeerStatus` when they change. */
export class FindingsTracker {
  readonly #context: RaftContext;
  readonly #addressBook: AddressBook;
  readonly #conflicts = new Map<NodeId, PeerConflict & { readonly until: Millis }>();
  readonly #machineVersions = new Map<NodeId, number>();
  /** The intervals since the last message of each node that is not silent. All start as silent. */
  readonly #quietIntervals = new Map<NodeId, number>();

  constructor(context: RaftContext, addressBook: AddressBook) {
    this.#context = context;
    this.#addressBook = addressBook;
  }

  recordConflict(node: NodeId, reason: PeerConflict['reason']): void {
    this.#conflicts.delete(node);
    const [oldest] = this.#conflicts.keys();
    if (oldest !== undefined && this.#conflicts.size >= CONFLICTS_MAX)
      this.#conflicts.delete(oldest);
    this.#conflicts.set(node, { node, reason, until: this.#context.clock.now() + CONFLICT_TTL_MS });
    this.publish();
  }

  /** @param version null if it is not known, because the peer is gone or runs another machine. */
  recordMachineVersion(node: NodeId, version: number | null): void {
    if (version === null) this.#machineVersions.delete(node);
    else this.#machineVersions.set(node, version);
    this.publish();
  }

  onMessage(from: NodeId): void {
    const intervals = this.#quietIntervals.get(from);
    if (intervals === 0 || this.#addressBook.member(from) === null) return;
    this.#quietIntervals.set(from, 0);
    if (intervals === undefined) this.publish();
  }

  onInterval(): void {
    const now = this.#context.clock.now();
    for (const [node, { until }] of this.#conflicts) if (until <= now) this.#conflicts.delete(node);
    for (const [node, intervals] of this.#quietIntervals) {
      if (intervals + 1 < SILENT_INTERVALS) this.#quietIntervals.set(node, intervals + 1);
      else this.#quietIntervals.delete(node);
    }
    this.publish();
  }

  publish(): void {
    const { peerStatus, identity } = this.#context;
    if (!peerStatus) return;
    const conflicts = [...this.#conflicts.values()].map(({ node, reason }) => ({ node, reason }));
    peerStatus.update({
      conflicts: conflicts.sort((a, b) => a.node - b.node),
      awaited: this.#addressBook.awaitedNodes,
      silent: this.#addressBook.status.configuration.members
        .map(({ id }) => id)
        .filter((id) => id !== identity.node && !this.#quietIntervals.has(id)),
      machineVersions: new Map(this.#machineVersions),
    });
  }
}
