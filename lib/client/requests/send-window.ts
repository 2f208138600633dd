import { LOGGED_GET } from '../../protocol/client/sessions.ts';

const SIZE_MIN = 64;
/** The latency that the window aims for, as a part of the shortest TTL. It overshoots up to twofold. */
const LATENCY_PER_TTL = 1 / 8;
/** After a pause of this length the window starts again, because the next requests may cost more. */
const IDLE_MS = 100;
/** The size from which a put takes a whole place in the window. */
const PUT_BYTES_PER_PLACE = 2048;
/** A get is one lookup. A node limits the size of the replies, and a renewal can bypass them. */
const GETS_PER_PLACE = 16;

/**
 * Returns the places that a request takes in the window. The cost of a put follows from its size,
 * and a get is cheap, whereas any other request may be expensive. A burst of gets or small puts
 * therefore needs only one round trip, and their prompt replies do not open the window for as many ranges.
 */
export function countPlaces(op: string, bytes: number): number {
  if (op === 'get' || op === LOGGED_GET) return 1 / GETS_PER_PLACE;
  return op === 'put' ? Math.min(1, bytes / PUT_BYTES_PER_PLACE) : 1;
}

/**
 * Limits the application's requests in flight while the client holds a lease. A renewal overtakes the
 * requests that wait in the client, but not those that a node has already received. The window keeps
 * that backlog short however much each request costs: as in TCP, it grows while replies are prompt and
 * shrinks while they are slow.
 */
export class SendWindow {
  /**
   * The leases that may be held, with their shortest TTL and their latest end. They are grouped by the
   * binary logarithm of their TTL, which bounds the size of this map.
   */
  readonly #held = new Map<number, { readonly ttlMs: number; readonly untilMs: number }>();
  /** Infinite while no lease is held. */
  #latencyMsMax = Number.POSITIVE_INFINITY;
  #size = SIZE_MIN;
  #sizeMax = SIZE_MIN;
  #repliedAtMs = Number.NEGATIVE_INFINITY;

  onLeaseRenewed(ttlMs: number, nowMs: number): void {
    const log2 = Math.floor(Math.log2(ttlMs));
    const others = this.#held.get(log2);
    this.#held.set(log2, {
      ttlMs: Math.min(ttlMs, others?.ttlMs ?? ttlMs),
      untilMs: Math.max(nowMs + ttlMs, others?.untilMs ?? 0),
    });
  }

  /** Returns the number of free places. */
  capacity(inflightPlaces: number, nowMs: number): number {
    this.#latencyMsMax = Number.POSITIVE_INFINITY;
    for (const [log2, { ttlMs, untilMs }] of this.#held) {
      if (untilMs < nowMs) this.#held.delete(log2);
      else this.#latencyMsMax = Math.min(this.#latencyMsMax, ttlMs * LATENCY_PER_TTL);
    }
    if (this.#held.size === 0) return Number.POSITIVE_INFINITY;
    if (inflightPlaces === 0 && nowMs - this.#repliedAtMs > IDLE_MS) this.#size = SIZE_MIN;
    return this.#size - inflightPlaces;
  }

  /** Records the places in use after a send. The window grows only while it is used. */
  onSent(inflightPlaces: number): void {
    this.#sizeMax = this.#held.size === 0 ? SIZE_MIN : Math.max(this.#size, 2 * inflightPlaces);
  }

  onReply(sentAtMs: number, nowMs: number): void {
    this.#repliedAtMs = nowMs;
    if (nowMs - sentAtMs > this.#latencyMsMax) this.#size = Math.max(SIZE_MIN, this.#size - 0.5);
    else this.#size = Math.min(this.#sizeMax, this.#size + 1);
  }
}
