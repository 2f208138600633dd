import type { QueueListing } from '../../../protocol/dashboard-events.ts';
import type { QueueReader } from '../../observability/queue-scan.ts';

const INTERVAL_MS = 1000;

/**
 * Reads the queues at most once per second, however many browsers are connected. It reports nothing while
 * they cannot be read, so the browsers keep the last listing.
 */
export class QueueFeed {
  readonly #read: QueueReader;
  readonly #onListing: (listing: QueueListing) => void;
  #readAt = Number.NEGATIVE_INFINITY;
  #isReading = false;
  #wasEmpty = true;

  constructor(read: QueueReader, onListing: (listing: QueueListing) => void) {
    this.#read = read;
    this.#onListing = onListing;
  }

  /** The caller must call this periodically while a browser may see the queues. */
  async poll(now: number): Promise<void> {
    if (this.#isReading || now - this.#readAt < INTERVAL_MS) return;
    this.#readAt = now;
    this.#isReading = true;
    const overview = await this.#read();
    this.#isReading = false;
    if (overview === null || (overview.count === 0 && this.#wasEmpty)) return;
    this.#wasEmpty = overview.count === 0;
    const rows = overview.busiest.map(
      ({
        queue,
        ready,
        running,
        delayed,
        dead,
        bytes,
        age,
        paused,
        suspects,
        completed,
        limitedBy,
      }) => {
        const counts = { ready, running, delayed, dead, suspects, completed };
        return { queue, ...counts, bytes, age, paused, limitedBy };
      },
    );
    this.#onListing({ count: overview.count, rows });
  }
}
