import { setTimeout as sleep } from 'node:timers/promises';
import { EMPTY, endWith, Observable, switchMap } from 'rxjs';
import { describeException } from '../../lib/util/describe-exception.ts';
import type { Logger } from '../../lib/util/logger.ts';
import type { Leadership } from './types.ts';

const RESTART_DELAY_MS = 1000;

type Work = (leadership: Leadership) => Promise<void> | void;

/**
 * Runs `work` for each term that `leaderTerm$` emits, until it emits again or completes.
 *
 * @returns a function that aborts the work and unsubscribes.
 */
export function runWhileLeader(
  leaderTerm$: Observable<number | null>,
  work: Work,
  logger: Logger,
): () => void {
  const inTerm = (term: number): Observable<never> =>
    new Observable(() => {
      const controller = new AbortController();
      void runUntilDone(work, { term, signal: controller.signal }, logger);
      return () => controller.abort();
    });
  const subscription = leaderTerm$
    .pipe(
      endWith(null),
      switchMap((term) => (term === null ? EMPTY : inTerm(term))),
    )
    .subscribe();
  return () => subscription.unsubscribe();
}

async function runUntilDone(work: Work, leadership: Leadership, logger: Logger): Promise<void> {
  const { signal, term } = leadership;
  while (!signal.aborted) {
    try {
      return await work(leadership);
    } catch (error) {
      if (signal.aborted) return;
      logger.error('work.failed', { term, ...describeException(error) });
    }
    await sleep(RESTART_DELAY_MS, undefined, { signal }).catch(() => {});
  }
}
