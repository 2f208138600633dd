/** The part of what the application leaves unused that all owners together may hold. */
const POOL_SHARE = 3 / 4;

/**
 * Counts the leases or the queues of each owner. An owner is a token of the HTTP gateway, and 0 stands
 * for the application. The counts follow from the database, so they hold for any number of gateways.
 */
export class OwnerCounts {
  readonly #base: OwnerCounts | null;
  readonly #counts = new Map<number, number>();
  #ownedCount: number;

  /** @param base For a dry run, the counts to start from. They are neither copied nor changed. */
  constructor(base: OwnerCounts | null = null) {
    this.#base = base;
    this.#ownedCount = base === null ? 0 : base.#ownedCount;
  }

  count(owner: number): number {
    return (this.#base?.count(owner) ?? 0) + (this.#counts.get(owner) ?? 0);
  }

  add(owner: number, delta: 1 | -1): void {
    if (owner === 0) return;
    const count = (this.#counts.get(owner) ?? 0) + delta;
    if (count === 0) this.#counts.delete(owner);
    else this.#counts.set(owner, count);
    this.#ownedCount += delta;
  }

  /**
   * Returns whether an owner may have one more. It may hold half of what the other owners leave of the
   * pool, which keeps room for further owners without knowing their number. Every node applies this
   * rule, so changing it requires a new cluster version.
   *
   * @param total The number that exist, with or without an owner.
   */
  hasRoom(owner: number, total: number, max: number): boolean {
    const pool = Math.floor(POOL_SHARE * (max - total + this.#ownedCount));
    return this.count(owner) < pool - this.#ownedCount;
  }
}
