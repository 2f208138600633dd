import { JOB_STATES } from '../../../lib/protocol/client/queue-fields.ts';
import type { Prng } from '../../../lib/sim/prng.ts';
import type { QueueRequest } from '../history/queue-request.ts';

type Jobs = { readonly queue: string; readonly claim: number; readonly ids: readonly number[] };

/** Two results of the third size fill a row, and one of the last needs a row of its own. */
const RESULT_BYTES: readonly number[] = [0, 0, 400, 1200];

/** Generates the requests about completed jobs, results, progress and pages for `QueueRequests`. */
export class HistoryRequests {
  #acknowledged: Jobs | null = null;

  configure(prng: Prng, queue: string, ageMs: number): QueueRequest {
    const keepCompleted = {
      ...(prng.happens(0.5) && { count: prng.integer(0, 5) }),
      ...(prng.happens(0.3) && { age: ageMs }),
    };
    return { op: 'queue.configure', queue, keepCompleted };
  }

  acknowledge(prng: Prng, jobs: Jobs): QueueRequest {
    const results = [...new Set(jobs.ids)].flatMap((id) => {
      const value = prng.happens(0.1) ? null : `result ${id}`.padEnd(prng.pick(RESULT_BYTES), '.');
      if (prng.happens(0.2)) return [];
      return prng.happens(0.1) ? { id, error: 'unencodable' } : { id, value };
    });
    this.#acknowledged = jobs;
    return { op: 'queue.ack', ...jobs, ...(prng.happens(0.1) ? { noRecord: true } : { results }) };
  }

  reportProgress(prng: Prng, { queue, claim, ids }: Jobs, value: number): QueueRequest {
    const serial = prng.happens(0.8) && { serial: prng.integer(1, 3) };
    return { op: 'queue.progress', queue, claim, job: prng.pick(ids), value, ...serial };
  }

  /** @param others Jobs that may be in any state. */
  inspect(prng: Prng, others: Omit<Jobs, 'claim'>): QueueRequest {
    const { queue, ids } = (prng.happens(0.7) && this.#acknowledged) || others;
    if (prng.happens(0.55)) return { op: 'queue.result', queue, job: prng.pick(ids) };
    if (prng.happens(0.25)) return { op: 'queue.trim', queue, keep: prng.integer(0, 3) };
    const page = {
      offset: prng.integer(0, 4),
      limit: prng.integer(1, 3),
      reverse: prng.happens(0.5),
    };
    return { op: 'queue.jobs', queue, state: prng.pick(JOB_STATES), ...page };
  }
}
