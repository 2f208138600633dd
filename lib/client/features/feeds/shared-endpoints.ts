import type { Member } from '../../common/operations.ts';

/** The dials in a row that may reach a node that is already heard, for each member. */
const QUICK_DIALS_PER_MEMBER = 4;
/** The longest pause after those. A single forwarded port never leads to another node, unlike a balancer. */
const PAUSE_CHECKS_MAX = { forwarded: 64, balanced: 2 };

/**
 * Paces the search for the members behind `eventEndpoints` that they may share, as they share a load
 * balancer. Each member needs a connection of its own, and the balancer decides where a new one leads.
 */
export class SharedEndpoints {
  /** The endpoint of each feed, by its key. It is empty unless the members may share endpoints. */
  slots: ReadonlyMap<string, string> = new Map();
  readonly #endpoints: readonly string[];
  readonly #reached = new Set<number | null>();
  #misses = 0;
  #pauseChecks = 1;
  #checks = 0;

  constructor(eventEndpoints: readonly string[] | null) {
    this.#endpoints = [...new Set(eventEndpoints)];
  }

  onMembers(members: readonly Member[]): void {
    const { length } = this.#endpoints;
    const isAdvertised = members.some(({ events }) => this.#endpoints.includes(events));
    const isShared = length > 0 && length < members.length && !isAdvertised;
    this.slots = new Map(
      (isShared ? members : []).map((_, i) => {
        const endpoint = this.#endpoints[i % length] as string;
        return [i < length ? endpoint : `${endpoint} ${i}`, endpoint];
      }),
    );
  }

  onNewNode(id: number | null): void {
    this.#reached.add(id);
    this.#misses = 0;
    this.#pauseChecks = 1;
  }

  onDuplicate(): void {
    this.#misses += 1;
  }

  /** Whether a feed that is missing may be dialed at once. */
  get mayDial(): boolean {
    return this.#misses <= QUICK_DIALS_PER_MEMBER * this.slots.size;
  }

  /** Call it at each check. At the end of a pause, it allows one round of a balancer. */
  onCheck(): void {
    this.#checks = this.mayDial ? 0 : this.#checks + 1;
    if (this.#checks < this.#pauseChecks) return;
    const kind = this.#reached.size > this.#endpoints.length ? 'balanced' : 'forwarded';
    this.#pauseChecks = Math.min(2 * this.#pauseChecks, PAUSE_CHECKS_MAX[kind]);
    this.#checks = 0;
    this.#misses = (QUICK_DIALS_PER_MEMBER - 1) * this.slots.size + 1;
  }
}
