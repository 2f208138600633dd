import type { Pending } from './pending-request.ts';
import { attempt } from './warning.ts';

const ID_MAX = 0xffff_ffff;
const PLACES_MIN = 64;
/** Whose time is up is looked at so often, in ms. */
const LOOK_MS = 25;

/**
 * The requests that are not answered yet: ids go round an array, and one timer tells of all whose
 * time is up. A Map, and a timer for each, took longer than all else that is done for a request.
 */
export class Unanswered {
  #places: (Pending | null)[] = new Array(PLACES_MIN).fill(null);
  #size = 0;
  #id: number;
  readonly #onLate: (pending: Pending) => void;
  #timer: NodeJS.Timeout | undefined;

  constructor(onLate: (pending: Pending) => void, id = 0) {
    this.#onLate = onLate;
    this.#id = id;
  }

  /** One that no request here has. Of 32 bits: short on the wire, and a node has forgotten it long before it returns. */
  nextId(): number {
    if (this.#size * 2 >= this.#places.length) this.#grow();
    do this.#id = this.#id === ID_MAX ? 1 : this.#id + 1;
    while (this.#places[this.#placeOf(this.#id)] !== null);
    return this.#id;
  }

  /** @param pending with the id that `nextId` gave last; its time is up after `ms`. */
  add(pending: Pending, ms: number): void {
    this.#places[this.#placeOf(pending.id)] = pending;
    this.#size += 1;
    this.limit(pending, ms);
  }

  find(id: number): Pending | null {
    const pending = this.#places[this.#placeOf(id)];
    return pending?.id === id ? pending : null;
  }

  remove(pending: Pending): void {
    if (this.find(pending.id) !== pending) return;
    this.#places[this.#placeOf(pending.id)] = null;
    this.#size -= 1;
  }

  get all(): Pending[] {
    const age = ({ id }: Pending): number => (this.#id - id) >>> 0;
    return this.#places.filter((one) => one !== null).sort((a, b) => age(b) - age(a));
  }

  /** Its time is up after `ms`, or a moment later. */
  limit(pending: Pending, ms: number): void {
    pending.endsAtMs = Math.ceil(performance.now() + ms); // a whole number needs no object of its own
    this.#timer ??= setInterval(() => this.#look(), LOOK_MS);
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #look(): void {
    const now = performance.now();
    for (const pending of this.#places) {
      if (pending === null || pending.endsAtMs > now) continue;
      pending.endsAtMs = Number.POSITIVE_INFINITY; // unless it gets some more
      attempt(() => this.#onLate(pending));
    }
    if (this.#size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #placeOf(id: number): number {
    return id & (this.#places.length - 1);
  }

  #grow(): void {
    const { all } = this;
    this.#places = new Array(this.#places.length * 2).fill(null);
    for (const pending of all) this.#places[this.#placeOf(pending.id)] = pending;
  }
}
