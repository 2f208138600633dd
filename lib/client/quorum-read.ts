import { setTimeout as pause } from 'node:timers/promises';
import { packAfter } from '../protocol/msgpack/encode.ts';
import type { Connection } from './connection.ts';
import { isThere, type Nodes } from './nodes.ts';
import type { Result } from './request.ts';

/** The others may take as long as the leader, twice, and a little more. */
const LATE_MS = 5;
/** After one was late, or knew of another term, reads go the usual way for so long. */
const REST_MS = 1000;
/** The first byte of the largest map that tells its size there. */
const SHORT_MAP_MAX = 0x8f;

type Ask = (connection: Connection) => Promise<Result>;

/**
 * Saves reads a trip. A leader that is asked for a read has to hear from a quorum first that nobody else was elected.
 * If its client asks them, both happen at once:
 *
 *     read, which names the others ──► leader ──► what it has, and its term ─┐
 *     status ────────────────────────► others ──► their terms ───────────────┴─► all the same: it is the reply
 *                                                                               else the read is asked anew
 */
export class QuorumReads {
  readonly #nodes: Nodes;
  readonly #ask: Ask;
  #restsUntilMs = 0;

  constructor(nodes: Nodes, ask: Ask) {
    this.#nodes = nodes;
    this.#ask = ask;
  }

  /** The quickest that are a quorum with the `leader`; null if there are not enough, or this is no time for it. */
  with(leader: Connection): Others | null {
    if (leader.quorumId === null || !this.#nodes.leads(leader)) return null;
    if (performance.now() < this.#restsUntilMs) return null;
    const voters = this.#nodes.voters();
    const others = voters.filter((one) => one !== leader && one.quorumId !== null && isThere(one));
    const needed = Math.floor(voters.length / 2);
    if (!leader.isVoter || needed === 0 || others.length < needed) return null;
    const quickest = others.sort((a, b) => a.tripMs - b.tripMs).slice(0, needed);
    return new Others(quickest, this.#ask, () => {
      this.#restsUntilMs = performance.now() + REST_MS;
    });
  }
}

/** Whoever is a quorum with the leader that some reads were sent to. */
export class Others {
  readonly #ids: ReadonlyMap<Connection, number | null>;
  readonly #ask: Ask;
  readonly #failed: () => void;
  readonly #terms = new Map<Connection, unknown>();
  #askedAtMs = 0;
  #answers: Promise<unknown> | null = null;

  constructor(others: readonly Connection[], ask: Ask, failed: () => void) {
    this.#ids = new Map(others.map((one) => [one, one.quorumId]));
    this.#ask = ask;
    this.#failed = failed;
  }

  /** The frame of a read that names them. */
  nameIn(frame: Uint8Array): Uint8Array {
    if ((frame[0] as number) >= SHORT_MAP_MAX) return frame;
    const named = packAfter(frame, ['quorum', [...this.#ids.values()]]);
    (named[0] as number) += 1;
    return named;
  }

  /** To be called once the reads have begun: what was so before says nothing. */
  ask(): void {
    this.#askedAtMs = performance.now();
    this.#answers = Promise.all([...this.#ids].map((one) => this.#hear(...one)));
  }

  async #hear(node: Connection, id: number | null): Promise<void> {
    const status = await this.#ask(node).catch(() => null);
    node.tripMs = performance.now() - this.#askedAtMs;
    // another process may answer there by now, which has promised nothing
    this.#terms.set(node, status?.['quorumId'] === id ? status?.['term'] : null);
  }

  /** Whether all of them know of no other term than this, and say so in time. */
  async agreeOn(term: unknown): Promise<boolean> {
    const all = [...this.#ids.keys()];
    if (this.#terms.size < all.length) {
      const lateMs = LATE_MS + performance.now() - this.#askedAtMs;
      await Promise.race([this.#answers, pause(lateMs, null, { ref: false })]);
    }
    if (all.every((one) => this.#terms.get(one) === term)) return true;
    for (const one of all) if (!this.#terms.has(one)) one.tripMs = Number.POSITIVE_INFINITY;
    this.#failed();
    return false;
  }
}
