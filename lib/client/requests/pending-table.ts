import { runOrWarn } from '../common/warning.ts';
import { type ClientClock, TIMER_MS_MAX } from '../time/clock.ts';
import { rewriteFrame } from './frames.ts';
import type { ClientRequest } from './pending-request.ts';

const ID_MAX = 0xffff_ffff;
const SLOTS_MIN = 64;
/** The minimum time between two checks, each of which visits every slot. */
const CHECK_INTERVAL_MS = 25;

/**
 * The table of pending requests. Request IDs index a ring of slots, and a single timer checks all
 * deadlines. A `Map` with one timer per request would cost more than all other per-request work.
 */
export class PendingRequests {
  #slots: (ClientRequest | null)[] = new Array(SLOTS_MIN).fill(null);
  #size = 0;
  #lastId: number;
  readonly #onDeadline: (pending: ClientRequest) => void;
  readonly #clock: ClientClock;
  #cancelCheck: (() => void) | null = null;
  /** The time of the next check, or Infinity if none is scheduled. */
  #checkAtMs = Number.POSITIVE_INFINITY;

  constructor(clock: ClientClock, onDeadline: (pending: ClientRequest) => void, lastId = 0) {
    this.#clock = clock;
    this.#onDeadline = onDeadline;
    this.#lastId = lastId;
  }

  /**
   * Returns an unused request ID. IDs are 32 bits: short on the wire, yet a node has discarded an
   * ID long before it is reused.
   */
  nextId(): number {
    if (this.#size * 2 >= this.#slots.length) this.#grow();
    do this.#lastId = this.#lastId === ID_MAX ? 1 : this.#lastId + 1;
    while (this.#slots[this.#slotIndex(this.#lastId)] !== null);
    return this.#lastId;
  }

  /** Adds a request with a deadline `delayMs` from now. Its ID must be the last result of `nextId`. */
  add(pending: ClientRequest, delayMs: number, nowMs?: number): void {
    this.#slots[this.#slotIndex(pending.id)] = pending;
    this.#size += 1;
    this.setDeadline(pending, delayMs, nowMs);
  }

  find(id: number): ClientRequest | null {
    const pending = this.#slots[this.#slotIndex(id)];
    return pending?.id === id ? pending : null;
  }

  remove(pending: ClientRequest): void {
    if (this.find(pending.id) !== pending) return;
    this.#slots[this.#slotIndex(pending.id)] = null;
    this.#size -= 1;
  }

  /** Gives a request a new ID, so that late replies to its earlier attempts are ignored. */
  changeId(pending: ClientRequest): void {
    const id = this.nextId();
    this.#slots[this.#slotIndex(pending.id)] = null;
    this.#slots[this.#slotIndex(id)] = pending;
    pending.id = id;
    pending.frame = rewriteFrame(pending.frame, (fields) => ({ ...fields, id }));
  }

  /** The pending requests, oldest first. */
  get all(): ClientRequest[] {
    const age = ({ id }: ClientRequest): number => (this.#lastId - id) >>> 0;
    return this.#slots.filter((pending) => pending !== null).sort((a, b) => age(b) - age(a));
  }

  /** Sets the deadline to `delayMs` from now. It may fire up to one check interval late. */
  setDeadline(pending: ClientRequest, delayMs: number, nowMs: number = this.#clock.now()): void {
    // V8 stores a small integer without allocating.
    pending.deadlineMs = Math.ceil(pending.callClock.read(nowMs) + delayMs);
    const dueMs = Math.ceil(nowMs + delayMs);
    if (dueMs + CHECK_INTERVAL_MS < this.#checkAtMs) this.#checkAt(dueMs);
  }

  close(): void {
    this.#cancelCheck?.();
  }

  /** Sleeps until a deadline, so that a parked take does not wake an idle application. */
  #checkAt(deadlineMs: number): void {
    const now = this.#clock.now();
    const delayMs = Math.min(Math.max(deadlineMs - now, CHECK_INTERVAL_MS), TIMER_MS_MAX);
    this.#checkAtMs = now + delayMs;
    this.#cancelCheck?.();
    this.#cancelCheck = this.#clock.after(delayMs, () => this.#checkDeadlines(), true);
  }

  #checkDeadlines(): void {
    const now = this.#clock.now();
    let nextMs = Number.POSITIVE_INFINITY;
    this.#checkAtMs = Number.POSITIVE_INFINITY;
    for (const pending of this.#slots) {
      if (pending === null) continue;
      const leftMs = pending.deadlineMs - pending.callClock.read(now);
      if (leftMs > 0) nextMs = Math.min(nextMs, now + leftMs);
      else {
        pending.deadlineMs = Number.POSITIVE_INFINITY; // The callback may set a new deadline.
        runOrWarn(() => this.#onDeadline(pending));
      }
    }
    if (this.#size > 0 && nextMs < this.#checkAtMs) this.#checkAt(nextMs);
  }

  #slotIndex(id: number): number {
    return id & (this.#slots.length - 1);
  }

  #grow(): void {
    const { all } = this;
    this.#slots = new Array(this.#slots.length * 2).fill(null);
    for (const pending of all) this.#slots[this.#slotIndex(pending.id)] = pending;
  }
}
