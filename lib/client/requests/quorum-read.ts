import { packAfter } from '../../protocol/msgpack/encode.ts';
import type { Result } from '../common/request.ts';
import type { Connection } from '../connections/connection.ts';
import { isAvailable } from '../connections/node-choice.ts';
import type { NodePool } from '../connections/nodes.ts';
import { type ClientClock, waitAtMost } from '../time/clock.ts';
import { FIXMAP_HEADER_MAX } from './frames.ts';

/** Followers may take twice as long as the leader to reply, plus this margin. */
const FOLLOWER_GRACE_MS = 5;
/** After a failed quorum check, reads rely on the leader's own check for this long. */
const COOLDOWN_MS = 1000;

type RequestStatus = (connection: Connection) => Promise<Result>;

/**
 * Saves a round trip on linearizable reads. Normally the leader receives a read and then confirms
 * its leadership with a quorum. Here the client queries the followers itself, in parallel:
 *
 *     read, naming the followers ──► leader ─────► value and term ─┐
 *     status ──────────────────────► followers ──► their terms ────┴─► compare
 *
 * If all terms are equal, the value is the result. Otherwise the read is resent the ordinary way.
 */
export class QuorumReadPlanner {
  readonly #clock: ClientClock;
  readonly #nodes: NodePool;
  readonly #requestStatus: RequestStatus;
  #cooldownUntilMs = 0;

  constructor(clock: ClientClock, nodes: NodePool, requestStatus: RequestStatus) {
    this.#clock = clock;
    this.#nodes = nodes;
    this.#requestStatus = requestStatus;
  }

  /**
   * Selects the fastest followers that form a quorum with `leader`. Returns null if there are too
   * few, or during a cooldown.
   */
  selectQuorum(leader: Connection): QuorumCheck | null {
    if (leader.quorumId === null || !this.#nodes.isLeader(leader)) return null;
    if (this.#clock.now() < this.#cooldownUntilMs) return null;
    const voters = this.#nodes.connections.voters();
    const followers = voters.filter(
      (node) =>
        node !== leader && node.quorumId !== null && isAvailable(node) && !node.isRestarting,
    );
    const followersNeeded = Math.floor(voters.length / 2);
    // Until the members are known, the seeds stand in for them. The leader checks the quorum anyway.
    if (!voters.includes(leader) || followersNeeded === 0 || followers.length < followersNeeded)
      return null;
    const fastest = followers
      .sort((a, b) => a.roundTripMs - b.roundTripMs)
      .slice(0, followersNeeded);
    return new QuorumCheck(this.#clock, fastest, this.#requestStatus, () => {
      this.#cooldownUntilMs = this.#clock.now() + COOLDOWN_MS;
    });
  }
}

/** Checks the terms of the followers that form a quorum with the leader, for one batch of reads. */
export class QuorumCheck {
  readonly #clock: ClientClock;
  readonly #quorumIds: ReadonlyMap<Connection, number | null>;
  readonly #requestStatus: RequestStatus;
  readonly #onFailure: () => void;
  readonly #terms = new Map<Connection, unknown>();
  #startedAtMs = 0;
  #replies: Promise<unknown> = Promise.resolve();

  constructor(
    clock: ClientClock,
    followers: readonly Connection[],
    requestStatus: RequestStatus,
    onFailure: () => void,
  ) {
    this.#clock = clock;
    this.#quorumIds = new Map(followers.map((node) => [node, node.quorumId]));
    this.#requestStatus = requestStatus;
    this.#onFailure = onFailure;
  }

  /** Returns the frame of a read with the followers' IDs appended as its `quorum` argument. */
  addQuorumTo(frame: Uint8Array): Uint8Array {
    if ((frame[0] as number) >= FIXMAP_HEADER_MAX) return frame;
    const extended = packAfter(frame, ['quorum', [...this.#quorumIds.values()]]);
    (extended[0] as number) += 1;
    return extended;
  }

  /**
   * Queries the followers. Call it after the reads have started, because a term that was reported
   * before a read does not rule out a newer leader.
   */
  start(): void {
    this.#startedAtMs = this.#clock.now();
    this.#replies = Promise.all(
      [...this.#quorumIds].map(([node, id]) => this.#fetchTerm(node, id)),
    );
  }

  async #fetchTerm(node: Connection, id: number | null): Promise<void> {
    const status = await this.#requestStatus(node).catch(() => null);
    node.roundTripMs = this.#clock.now() - this.#startedAtMs;
    // A different quorum ID means another process or disk, which is not bound by the node's earlier
    // votes.
    this.#terms.set(node, status?.['quorumId'] === id ? status?.['term'] : null);
  }

  /** Resolves to true if every follower reports `term` in time. */
  async confirmsTerm(term: unknown): Promise<boolean> {
    const nodes = [...this.#quorumIds.keys()];
    if (this.#terms.size < nodes.length) {
      const waitMs = FOLLOWER_GRACE_MS + this.#clock.now() - this.#startedAtMs;
      await waitAtMost(this.#clock, waitMs, this.#replies);
    }
    if (nodes.every((node) => this.#terms.get(node) === term)) return true;
    for (const node of nodes)
      if (!this.#terms.has(node)) node.roundTripMs = Number.POSITIVE_INFINITY;
    this.#onFailure();
    return false;
  }
}
