import type { OperationResult } from '../../../lib/sim/history/operation.ts';
import type { Prng } from '../../../lib/sim/prng.ts';
import type { KvRequest } from '../history/kv-request.ts';
import type { QueueRequest, TakenJob } from '../history/queue-request.ts';
import { GroupRequests } from './group-requests.ts';
import { generateRepeat } from './redeclarations.ts';

const queue = 'q4';
const KEYS: readonly string[] = ['a', 'b', 'c'];
export const WORKER_TTL_MS = 500;

type Request = QueueRequest & { readonly ttl?: number };

/**
 * Gives a few jobs long lives: they crash, are interrupted, fail, are replaced and are retried many times in a
 * row. Among the requests of `GroupRequests`, a job is almost always gone before its third such event.
 */
export class JobLives extends GroupRequests {
  /** Set if the worker has crashed, so that its lease must expire before the next request. */
  hasCrashed = false;
  #lease: number | null = null;
  #taken: { readonly claim: number; readonly ids: readonly number[] } | null = null;
  readonly #ids = new Set<number>();

  override draw(prng: Prng, id: number): KvRequest {
    this.hasCrashed = false;
    if (prng.happens(0.1)) return super.draw(prng, id);
    return (prng.happens(0.3) ? this.#intervene(prng, id) : this.#work(prng, id)) as KvRequest;
  }

  override learn(request: Request, result: OperationResult): void {
    super.learn(request, result);
    if (request.op === 'queue.take' && result.kind !== 'ok') this.#lease = null;
    if (result.kind !== 'ok') return;
    const { lease, claim, jobs = [] } = result.reply;
    if (request.op === 'lease.grant') this.#lease = Number(lease);
    if (request.op !== 'queue.take' || request.queue !== queue) return;
    const ids = (jobs as readonly TakenJob[]).map(({ id }) => id);
    for (const id of ids) this.#ids.add(id);
    if (ids.length > 0) this.#taken = { claim: Number(claim), ids };
  }

  /** Acts as the application or its operator. */
  #intervene(prng: Prng, id: number): Request {
    const key = prng.pick(KEYS);
    const publish = {
      op: 'queue.publish',
      queue,
      values: [`${id}`],
      key,
      ...(key === 'c' ? { group: 'g' } : { replace: prng.happens(0.6) }),
      ...(key === 'b' && prng.happens(0.7) && { repeat: generateRepeat(prng) }),
      ...(prng.happens(0.4) && { maxAttempts: prng.integer(1, 4) }),
    };
    const promote = { op: 'queue.promote', queue, ids: [1, ...[...this.#ids].slice(-8)] };
    const settings = { maxAttempts: 3, backoff: prng.pick([0, 1, 1, 300]), maxBytes: 1 << 20 };
    return prng.pick<Request>([
      ...[publish, publish, publish, promote, promote],
      { op: 'queue.retry', queue },
      { op: 'queue.configure', queue, ...settings, rateLimit: {}, maxRunning: 0 },
      { op: 'queue.resume', queue },
    ]);
  }

  #work(prng: Prng, id: number): Request {
    const [lease, taken] = [this.#lease, this.#taken];
    if (lease === null) return { op: 'lease.grant', ttl: WORKER_TTL_MS };
    if (taken === null) return { op: 'queue.take', queue, lease, limit: prng.integer(1, 3) };
    if (prng.happens(0.1))
      return {
        op: 'queue.progress',
        queue,
        claim: taken.claim,
        job: Number(taken.ids[0]),
        value: id,
      };
    this.#taken = null;
    const end = prng.between(0, 1);
    if (end < 0.05) return { op: 'queue.ack', queue, ...taken };
    const as = prng.pick(['retry', 'retry', 'dead', 'interrupted'] as const);
    if (end < 0.25) return { op: 'queue.release', queue, ...taken, as };
    this.#lease = null;
    if (end < 0.45) return { op: 'lease.revoke', lease };
    this.hasCrashed = true;
    return { op: 'queue.info', queue };
  }
}
