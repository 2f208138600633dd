/**
 * Implements "Retry all", for which Bull Board has no method. It instead retries each job of the first
 * page, and reads that page again until it finds no new job there. That would reverse the order of a group,
 * and stop at the first letter that cannot be retried.
 *
 * The board retries a single job through `getJob`, so the jobs of a page can share one `retryDead()`.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { QueueJob } from '@bull-board/api/typings/app';
import type { JobRecord, Queue } from '../client/client.ts';
import { plural } from '../util/plural.ts';
import { throwConflict } from './errors.ts';
import { BoardJob, SUPERSEDED_CAUSE } from './job.ts';

export class RetryAll {
  /**
   * The reply to the read that directly follows a retry. It has a placeholder for each retried letter
   * that was not on the first page, so the board reports the right count, and retries no letter twice.
   */
  nextPage: QueueJob[] | null = null;
  readonly #queue: Queue;

  constructor(queue: Queue) {
    this.#queue = queue;
  }

  createPage(records: readonly JobRecord[]): QueueJob[] {
    let pending: Promise<void> | undefined;
    const retryAll = (): Promise<void> => {
      pending ??= this.#retry(records.length);
      return pending;
    };
    return records.map((record) => new BoardJob(this.#queue, record, retryAll));
  }

  async #retry(listed: number): Promise<void> {
    const { retried, superseded } = await this.#queue.retryDead();
    if (superseded) {
      throwConflict(
        `retried ${plural(retried, 'job')}, and left ${superseded} failed. A job cannot be retried if ${SUPERSEDED_CAUSE}; remove those jobs, and duplicate them first if they must still run`,
      );
    }
    // No other request continues between the start of this turn and its next tick, so none sees the page.
    await nextTurn();
    this.nextPage = Array.from({ length: Math.max(0, retried - listed) }, createPlaceholder);
    process.nextTick(() => {
      this.nextPage = null;
    });
  }
}

function createPlaceholder(_: unknown, index: number): QueueJob {
  return { toJSON: () => ({ id: `retried-${index}` }), retry: () => Promise.resolve() } as QueueJob;
}
