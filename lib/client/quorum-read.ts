import { setTimeout as pause } from 'node:timers/promises';
import { packAfter } from '../protocol/msgpack/encode.ts';
import type { Connection } from './connection.ts';
import { isAvailable, type NodePool } from './nodes.ts';
import type { Result } from './request.ts';

/** The others may take as long as the leader, twice, and a little more. */
const GRACE_MS = 5;
/** After one was late, or knew of another term, reads go the usual way for so long. */
const COOLDOWN_MS = 1000;
/** The first byte of the largest map that tells its size there. */
const SHORT_MAP_MAX = 0x8f;

type RequestStatus = (connection: Connection) => Promise<Result>;

/**
 * Saves reads a trip. A leader that is asked for a read has to hear from a quorum first that nobody else was elected.
 * If its client asks them, both happen at once:
 *
 *     read, which names the others ──► leader ──► what it has, and its term ─┐
 *     status ────────────────────────► others ──► their terms ───────────────┴─► all the same: it is the reply
 *                                                                               else the read is asked anew
 */
export class QuorumReads {
  readonly #nodes: NodePool;
  readonly #requestStatus: RequestStatus;
  #cooldownUntilMs = 0;

  constructor(nodes: NodePool, requestStatus: RequestStatus) {
    this.#nodes = nodes;
    this.#requestStatus = requestStatus;
  }

  /** The quickest that are a quorum with the `leader`; null if there are not enough, or this is no time for it. */
  selectQuorum(leader: Connection): QuorumCheck | null {
    if (leader.quorumId === null || !this.#nodes.isLeader(leader)) return null;
    if (performance.now() < this.#cooldownUntilMs) return null;
    const voters = this.#nodes.voters();
    const followers = voters.filter(
      (node) => node !== leader && node.quorumId !== null && isAvailable(node),
    );
    const needed = Math.floor(voters.length / 2);
    if (!leader.isVoter || needed === 0 || followers.length < needed) return null;
    const fastest = followers.sort((a, b) => a.roundTripMs - b.roundTripMs).slice(0, needed);
    return new QuorumCheck(fastest, this.#requestStatus, () => {
      this.#cooldownUntilMs = performance.now() + COOLDOWN_MS;
    });
  }
}

/** Whoever is a quorum with the leader that some reads were sent to. */
export class QuorumCheck {
  readonly #ids: ReadonlyMap<Connection, number | null>;
  readonly #requestStatus: RequestStatus;
  readonly #onFailure: () => void;
  readonly #terms = new Map<Connection, unknown>();
  #startedAtMs = 0;
  #replies: Promise<unknown> | null = null;

  constructor(
    followers: readonly Connection[],
    requestStatus: RequestStatus,
    onFailure: () => void,
  ) {
    this.#ids = new Map(followers.map((node) => [node, node.quorumId]));
    this.#requestStatus = requestStatus;
    this.#onFailure = onFailure;
  }

  /** The frame of a read that names them. */
  addQuorumTo(frame: Uint8Array): Uint8Array {
    if ((frame[0] as number) >= SHORT_MAP_MAX) return frame;
    const extended = packAfter(frame, ['quorum', [...this.#ids.values()]]);
    (extended[0] as number) += 1;
    return extended;
  }

  /** To be called once the reads have begun: what was so before says nothing. */
  start(): void {
    this.#startedAtMs = performance.now();
    this.#replies = Promise.all([...this.#ids].map((node) => this.#fetchTerm(...node)));
  }

  async #fetchTerm(node: Connection, id: number | null): Promise<void> {
    const status = await this.#requestStatus(node).catch(() => null);
    node.roundTripMs = performance.now() - this.#startedAtMs;
    // another process may answer there by now, which has promised nothing
    this.#terms.set(node, status?.['quorumId'] === id ? status?.['term'] : null);
  }

  /** Whether all of them know of no other term than this, and say so in time. */
  async confirmsTerm(term: unknown): Promise<boolean> {
    const nodes = [...this.#ids.keys()];
    if (this.#terms.size < nodes.length) {
      const waitMs = GRACE_MS + performance.now() - this.#startedAtMs;
      await Promise.race([this.#replies, pause(waitMs, null, { ref: false })]);
    }
    if (nodes.every((node) => this.#terms.get(node) === term)) return true;
    for (const node of nodes)
      if (!this.#terms.has(node)) node.roundTripMs = Number.POSITIVE_INFINITY;
    this.#onFailure();
    return false;
  }
}
