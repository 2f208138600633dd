import { LRUCache } from 'lru-cache';
import type { ParsedOperation } from '../../protocol/client/operations.ts';

type Take = Pick<ParsedOperation<'queue.take'>, 'queue' | 'lease'>;

/** A node does not know when a worker stops waiting, so it forgets the least recently used tickets. */
const TICKETS_MAX = 10_000;

/**
 * Orders the leases that wait for a queue with a limit. Such a wait can outlast many takes, so a lease
 * keeps its ticket until it gets a job.
 */
export class Tickets {
  readonly #tickets = new LRUCache<string, number>({ max: TICKETS_MAX });
  #last = 0;

  /** Returns the ticket of a take's lease. Lower tickets are served first. */
  acquire(take: Take): number {
    const key = toKey(take);
    const ticket = this.#tickets.get(key) ?? ++this.#last;
    this.#tickets.set(key, ticket);
    return ticket;
  }

  release(take: Take): void {
    if (this.#tickets.size > 0) this.#tickets.delete(toKey(take));
  }
}

function toKey({ lease, queue }: Take): string {
  return `${lease} ${queue}`;
}
