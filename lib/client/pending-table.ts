import type { PendingRequest } from './pending-request.ts';
import { runOrWarn } from './warning.ts';

const ID_MAX = 0xffff_ffff;
const SLOTS_MIN = 64;
/** Whose time is up is looked at so often, in ms. */
const CHECK_INTERVAL_MS = 25;

/**
 * The requests that are not answered yet: ids go round an array, and one timer tells of all whose
 * time is up. A Map, and a timer for each, took longer than all else that is done for a request.
 */
export class PendingRequests {
  #slots: (PendingRequest | null)[] = new Array(SLOTS_MIN).fill(null);
  #size = 0;
  #lastId: number;
  readonly #onDeadline: (pending: PendingRequest) => void;
  #timer: NodeJS.Timeout | undefined;

  constructor(onDeadline: (pending: PendingRequest) => void, id = 0) {
    this.#onDeadline = onDeadline;
    this.#lastId = id;
  }

  /** One that no request here has. Of 32 bits: short on the wire, and a node has forgotten it long before it returns. */
  nextId(): number {
    if (this.#size * 2 >= this.#slots.length) this.#grow();
    do this.#lastId = this.#lastId === ID_MAX ? 1 : this.#lastId + 1;
    while (this.#slots[this.#slotIndex(this.#lastId)] !== null);
    return this.#lastId;
  }

  /** @param pending with the id that `nextId` gave last; its time is up after `ms`. */
  add(pending: PendingRequest, ms: number): void {
    this.#slots[this.#slotIndex(pending.id)] = pending;
    this.#size += 1;
    this.setDeadline(pending, ms);
  }

  find(id: number): PendingRequest | null {
    const pending = this.#slots[this.#slotIndex(id)];
    return pending?.id === id ? pending : null;
  }

  remove(pending: PendingRequest): void {
    if (this.find(pending.id) !== pending) return;
    this.#slots[this.#slotIndex(pending.id)] = null;
    this.#size -= 1;
  }

  get all(): PendingRequest[] {
    const age = ({ id }: PendingRequest): number => (this.#lastId - id) >>> 0;
    return this.#slots.filter((pending) => pending !== null).sort((a, b) => age(b) - age(a));
  }

  /** Its time is up after `ms`, or a moment later. */
  setDeadline(pending: PendingRequest, ms: number): void {
    pending.deadlineMs = Math.ceil(performance.now() + ms); // a whole number needs no object of its own
    this.#timer ??= setInterval(() => this.#checkDeadlines(), CHECK_INTERVAL_MS);
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #checkDeadlines(): void {
    const now = performance.now();
    for (const pending of this.#slots) {
      if (pending === null || pending.deadlineMs > now) continue;
      pending.deadlineMs = Number.POSITIVE_INFINITY; // unless it gets some more
      runOrWarn(() => this.#onDeadline(pending));
    }
    if (this.#size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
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
