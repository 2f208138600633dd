import { validateEndpoint } from '../../../util/endpoint.ts';

export type PublisherAddress = { readonly id: number; readonly events: string };

/** What the client's connections have shown about its distance to the nodes. */
export type Distances = {
  /** Returns the suitable nodes, other than `exceptId`, of which none is clearly nearer than another. */
  listNearest(
    exceptId?: number,
  ): readonly { readonly id: number | null; readonly isHome: boolean }[];
  /** Measures the round trip to a node again. */
  measure(id: number): void;
};

const CHECK_MS = 1000;
/** A node counts as far after this many measurements, because a busy host inflates a single one. */
const MEASUREMENTS = 3;

/** Decides from which node a client's watches get their events. It prefers the nearest nodes. */
export class PublisherChoice {
  readonly #distances: Distances | undefined;
  readonly #random: () => number;
  #checkedAtMs = Number.NEGATIVE_INFINITY;
  #farChecks = 0;
  /** It doubles with each move that does not help, as when the near node's events port is blocked. */
  #farChecksMax = MEASUREMENTS;

  constructor(random: () => number, distances?: Distances) {
    this.#random = random;
    this.#distances = distances;
  }

  /**
   * Returns one of the nearest nodes, at random to spread the load. After a failed attempt, it returns
   * the next node by ID instead, so that every node is tried.
   */
  pick(
    known: readonly PublisherAddress[],
    previous: PublisherAddress | null,
    hasFailed: boolean,
  ): PublisherAddress | null {
    const usable = known.filter(({ events }) => validateEndpoint(events) === null);
    const nearest = hasFailed ? [] : (this.#distances?.listNearest(previous?.id) ?? []);
    // The client's requests go to that node, so its status events can replace the client's polls.
    const preferred = nearest.some((it) => it.isHome) ? nearest.filter((it) => it.isHome) : nearest;
    const near = usable.filter(({ id }) => preferred.some((it) => it.id === id));
    const sorted = (near.length > 0 ? near : usable).sort((a, b) => a.id - b.id);
    this.#farChecks = 0;
    if (previous === null) return sorted[Math.floor(this.#random() * sorted.length)] ?? null;
    return sorted.find(({ id }) => id > previous.id) ?? sorted[0] ?? null;
  }

  /** Returns whether to leave a node that delivers events for a nearer one. Call it periodically. */
  shouldLeave({ id }: PublisherAddress, nowMs: number): boolean {
    if (!this.#distances || nowMs - this.#checkedAtMs < CHECK_MS) return false;
    this.#checkedAtMs = nowMs;
    const nearest = this.#distances.listNearest();
    if (nearest.length === 0) return false;
    if (nearest.some((it) => it.id === id)) {
      this.#farChecks = 0;
      // A near node that lags is left again before this has undone the doubling.
      this.#farChecksMax = Math.max(MEASUREMENTS, this.#farChecksMax - 1);
      return false;
    }
    this.#farChecks += 1;
    if (this.#farChecks <= MEASUREMENTS) this.#distances.measure(id);
    if (this.#farChecks <= this.#farChecksMax) return false;
    this.#farChecksMax *= 2;
    return true;
  }
}
