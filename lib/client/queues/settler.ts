import type { ReleaseKind } from '../../protocol/client/queue-operations.ts';
import { RaftmqError } from '../error.ts';
import { backOff, hasCode, isTransient } from '../recipes/recipe-requests.ts';
import type { Arguments, Result } from '../request.ts';
import { FATAL_CODES } from '../watch/watch-state.ts';
import type { ConsumerEnvironment, WorkerLease } from './worker-lease.ts';

/** The jobs of one take. */
export type Claim = { readonly id: number; readonly lease: WorkerLease };

export type Release = {
  readonly as: ReleaseKind;
  readonly delay?: number | undefined;
  readonly reason?: string | undefined;
};

/** The jobs that were not settled, because their claim no longer held them. */
export type LostIds = readonly number[];

/** A request with this many IDs is accepted however low `client.valueBytes` is. */
const BATCH_IDS_MAX = 256;

type Batch = { readonly ids: number[]; readonly lost: Promise<LostIds> };

/** Acknowledges and releases the jobs of one worker. Those that are settled together share a request. */
export class Settler {
  readonly #environment: ConsumerEnvironment;
  readonly #queue: string;
  readonly #batches = new Map<number | string, Batch>();
  readonly #inFlight = new Set<Promise<unknown>>();

  constructor(environment: ConsumerEnvironment, queue: string) {
    this.#environment = environment;
    this.#queue = queue;
  }

  /** Resolves when the requests so far have ended. */
  async drain(): Promise<void> {
    await Promise.allSettled(this.#inFlight);
  }

  /** Acknowledges a job, or releases it if `release` is given. */
  settle(claim: Claim, id: number, release: Release | null): Promise<LostIds> {
    const key = release === null ? claim.id : JSON.stringify([claim.id, release]);
    const batch = this.#batches.get(key) ?? this.#startBatch(key, claim, release);
    if (batch.ids.push(id) === BATCH_IDS_MAX) this.#batches.delete(key);
    return batch.lost;
  }

  /** Acknowledges a job in one transaction with `steps`. */
  acknowledgeWith(claim: Claim, id: number, steps: readonly unknown[]): Promise<LostIds> {
    const ack = { op: 'queue.ack', queue: this.#queue, claim: claim.id, ids: [id] };
    const then = [ack, ...steps];
    return this.#track(this.#send(claim.lease, 'txn', { then }, [id]));
  }

  #startBatch(key: number | string, claim: Claim, release: Release | null): Batch {
    const ids: number[] = [];
    const lost = new Promise<LostIds>((resolve) => {
      this.#environment.defer(() => {
        this.#batches.delete(key);
        const args = { queue: this.#queue, claim: claim.id, ids, ...release };
        resolve(this.#send(claim.lease, release ? 'queue.release' : 'queue.ack', args, ids));
      });
    });
    const batch = { ids, lost: this.#track(lost) };
    this.#batches.set(key, batch);
    return batch;
  }

  #track(request: Promise<LostIds>): Promise<LostIds> {
    const forget = (): boolean => this.#inFlight.delete(request);
    this.#inFlight.add(request);
    request.then(forget, forget);
    return request;
  }

  /** Keeps trying while the lease lasts, since the jobs would otherwise stay with it forever. */
  async #send(lease: WorkerLease, op: string, args: Arguments, ids: LostIds): Promise<LostIds> {
    const { client, clock } = this.#environment;
    /** The first error after which the request may have taken effect. */
    let doubt: RaftmqError | null = null;
    for (let attempt = 1; ; attempt += 1) {
      let result: Result;
      try {
        result = await client.request(op, args);
      } catch (reason) {
        if (!(reason instanceof RaftmqError)) throw reason;
        if (hasCode(reason, 'JOB_LOST')) return interpretLoss(lease, ids, doubt);
        if (reason.outcome === 'unknown') doubt ??= reason;
        // The other errors of a transaction are due to the caller's steps.
        const isFinal = op === 'txn' ? !isTransient(reason) : FATAL_CODES.has(reason.code);
        if (isFinal && op !== 'txn') lease.abandon(reason);
        if (isFinal || lease.signal.aborted) throw doubt ?? reason;
        await backOff(clock, attempt, lease.signal);
        continue;
      }
      return interpretLoss(lease, (result['lost'] as LostIds | undefined) ?? [], doubt);
    }
  }
}

/** A job that a live lease no longer holds was settled by an earlier attempt of the same request. */
function interpretLoss(lease: WorkerLease, lost: LostIds, doubt: RaftmqError | null): LostIds {
  if (doubt === null || lost.length === 0) return lost;
  if (lease.signal.aborted) throw doubt;
  return [];
}
