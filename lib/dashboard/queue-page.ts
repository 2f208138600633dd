import type { JobListing } from '../protocol/dashboard-events.ts';
import type { JobQuery } from '../protocol/dashboard-query.ts';

/** The rates are averages over this time. */
const RATE_WINDOW_MS = 10_000;

type Sample = { readonly atMs: number; readonly published: number; readonly acknowledged: number };

/** The state of the page of one queue. Its address selects the queue, so that it can be shared. */
export class QueuePage {
  readonly query: JobQuery;
  listing: JobListing | null = null;
  #samples: readonly Sample[] = [];

  constructor(query: JobQuery) {
    this.query = query;
  }

  update(listing: JobListing, atMs: number): void {
    this.listing = listing;
    if ('problem' in listing) return;
    const { published, acknowledged } = listing.info;
    // The totals start again when a queue is deleted and created.
    const kept = this.#samples.filter(
      (it) =>
        it.atMs >= atMs - RATE_WINDOW_MS &&
        it.published <= published &&
        it.acknowledged <= acknowledged,
    );
    this.#samples = [...kept, { atMs, published, acknowledged }];
  }

  /** Returns jobs per second, or null until there are two samples. */
  rate(total: 'published' | 'acknowledged'): number | null {
    const [first, last] = [this.#samples[0], this.#samples.at(-1)];
    if (!first || !last || last.atMs === first.atMs) return null;
    return ((last[total] - first[total]) * 1000) / (last.atMs - first.atMs);
  }
}
