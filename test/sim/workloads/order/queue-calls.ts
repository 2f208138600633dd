/** Generates calls for two queues and a few counters, and follows their effects so that some queues get full. */
import type { Prng } from '../../../../lib/sim/prng.ts';
import {
  applyQueueCall,
  FIRST_STATE,
  FIRST_VALUE,
  type QueueCall,
  type QueueStep,
} from '../../checkers/queue-call-order.ts';

export const QUEUE_CALL_KINDS = [
  'publish',
  'publishTwo',
  'txn',
  'remove',
  'increment',
  'get',
  'info',
  'configure',
  'removeStored',
  'promote',
  'retryDead',
  'purge',
  'purgeDelayed',
  'pause',
  'resume',
  'delete',
] as const;
export type QueueCallKind = (typeof QUEUE_CALL_KINDS)[number];

const COMMON_KINDS = QUEUE_CALL_KINDS.slice(0, QUEUE_CALL_KINDS.indexOf('removeStored'));
const KEYS = ['a', 'b', 'c'];

export class QueueCallGenerator {
  readonly #prng: Prng;
  readonly #queues: readonly number[];
  #state = FIRST_STATE;
  #value = FIRST_VALUE;

  /** @param queues A queue appears in this list in proportion to its share of the calls. */
  constructor(prng: Prng, queues: readonly number[] = [0, 0, 0, 1]) {
    this.#prng = prng;
    this.#queues = queues;
  }

  /** Returns one call, or two publishes, which share a batch if they are made together. */
  next(kind: QueueCallKind = this.#pickKind()): QueueCall[] {
    const queue = this.#prng.pick(this.#queues);
    const kinds = kind === 'publishTwo' ? (['publish', 'publish'] as const) : [kind];
    return kinds.map((it) => {
      const call = this.#create(it, queue);
      [this.#state] = applyQueueCall(this.#state, call);
      return call;
    });
  }

  #pickKind(): QueueCallKind {
    if (this.#prng.happens(0.3)) return 'publishTwo';
    return this.#prng.pick(this.#prng.happens(0.7) ? COMMON_KINDS : QUEUE_CALL_KINDS);
  }

  #create(op: Exclude<QueueCallKind, 'publishTwo'>, queue: number): QueueCall {
    const prng = this.#prng;
    if (op === 'publish' || op === 'remove' || op === 'increment') return this.#step(op, queue);
    if (op === 'get') return { op, queue, key: prng.pick(KEYS) };
    if (op === 'configure') {
      const count = this.#state.queues[queue]?.jobs.length ?? 0;
      return { op, queue, jobsMax: count + prng.pick([1, 1, 2, 3, 1000]) };
    }
    if (op !== 'txn') return { op, queue };
    const others = Array.from({ length: prng.integer(0, 3) }, () =>
      this.#step(prng.pick(['publish', 'remove', 'increment']), prng.pick(this.#queues)),
    );
    return { op, steps: [this.#step(prng.pick(['publish', 'remove']), queue), ...others] };
  }

  #step(op: QueueStep['op'], queue: number): QueueStep {
    const key = this.#prng.pick(KEYS);
    if (op !== 'publish') return op === 'remove' ? { op, queue, key } : { op, key };
    const isDelayed = this.#prng.happens(0.1);
    return { op, queue, value: this.#value++, isDelayed, ...(this.#prng.happens(0.5) && { key }) };
  }
}
