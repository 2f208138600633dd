import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import type { ReadSteps } from '../../storage/state-machine-hooks.ts';
import type { PendingRequest } from '../requests/pending.ts';
import type { RequestContext } from '../requests/responder.ts';

/**
 * The number of reads that advance in one event loop iteration. The others wait without having
 * started, so they add no work to writes.
 */
const ACTIVE_READS_MAX = 8;

type SteppedContext = Pick<RequestContext, 'stateMachine' | 'responder' | 'exceptions' | 'clock'>;
type SteppedRead = { readonly pending: PendingRequest; readonly steps: ReadSteps };

/** Runs long reads (`StateMachine.readInSteps`), one step per event loop iteration. */
export class SteppedReads {
  readonly #context: SteppedContext;
  readonly #resume: () => void;
  readonly #reads: SteppedRead[] = [];
  #isYielding = false;

  /** @param resume Called in the next iteration. It must call `run` once reads are allowed. */
  constructor(context: SteppedContext, resume: () => void) {
    this.#context = context;
    this.#resume = resume;
  }

  /** Takes over a read that is ready to be served, or returns false if it is an ordinary one. */
  accept(pending: PendingRequest): boolean {
    const { stateMachine, responder, exceptions } = this.#context;
    const { request } = pending;
    if (request instanceof FastPathBatch) return false;
    try {
      const steps = stateMachine.readInSteps?.(request);
      if (!steps) return false;
      this.#reads.push({ pending, steps });
    } catch (error) {
      responder.reply(pending, exceptions.report(error, request.op));
    }
    return true;
  }

  /** Advances the oldest reads, unless that has already happened in this iteration. */
  run(): void {
    if (this.#reads.length === 0 || this.#isYielding) return;
    const active = this.#reads.splice(0, ACTIVE_READS_MAX);
    this.#reads.unshift(...active.filter((read) => this.#advance(read)));
    this.#isYielding = true;
    this.#context.clock.defer(() => {
      this.#isYielding = false;
      if (this.#reads.length > 0) this.#resume();
    });
  }

  /** Returns whether the read needs another step. One that has timed out is abandoned. */
  #advance({ pending, steps }: SteppedRead): boolean {
    const { responder, exceptions } = this.#context;
    try {
      const { done, value: reply } = pending.remaining > 0 ? steps.next() : steps.return(undefined);
      const { term } = pending;
      if (reply) responder.reply(pending, reply.ok && term !== null ? { ...reply, term } : reply);
      return done !== true;
    } catch (error) {
      responder.reply(pending, exceptions.report(error, pending.request.op));
      return false;
    }
  }
}
