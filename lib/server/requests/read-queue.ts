import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import type { Request } from '../../protocol/client/request.ts';
import { readUint } from '../../protocol/msgpack/scan.ts';
import type { Index, Millis } from '../../raft/types.ts';
import { assert } from '../../util/assert.ts';
import type { PendingRequest } from './pending.ts';
import type { RequestContext } from './responder.ts';

/** Replies in one trip of the loop, in bytes: what comes behind a large range must not wait for all of it. */
const BYTES_MAX = 1 << 20;

type WaitingRead = {
  readonly pending: PendingRequest;
  readonly index: Index;
  readonly rev: number;
  readonly queuedAt: Millis;
};

/**
 * Reads that wait until the state machine is far enough: at a log index, and at a rev. One whose time
 * was up meanwhile has had its answer, and gets no other.
 */
export class ReadQueue {
  readonly #context: RequestContext;
  #waiting: WaitingRead[] = [];
  readonly #ready: PendingRequest[] = [];
  #pausedUntil: Index = 0;
  /** Of replies, since they were last made to wait for a trip of the loop. */
  #bytes = 0;

  constructor(context: RequestContext) {
    this.#context = context;
  }

  /**
   * @param index what must be applied first; 0 for a stale read.
   * @param rev how many writes it must have seen: what the client wants, as a rule.
   */
  add(pending: PendingRequest, index: Index, rev = minRevision(pending)): void {
    this.#waiting.push({ pending, index, rev, queuedAt: this.#context.clock.now() });
  }

  /** Serves nothing until `index` is applied: the state is being replaced. */
  pause(index: Index): void {
    this.#pausedUntil = index;
  }

  /**
   * Takes out what has waited for `ms` for an index: the disk of this node is slow, or stuck. Forgets what has had an
   * answer, as its time was up: what it waits for may never come.
   */
  removeDelayed(ms: Millis): readonly PendingRequest[] {
    const { stateMachine, clock } = this.#context;
    const cutoff = clock.now() - ms;
    const delayed: PendingRequest[] = [];
    this.#waiting = this.#waiting.filter(({ pending, index, queuedAt }) => {
      const isDelayed = index > stateMachine.applied && queuedAt <= cutoff;
      if (isDelayed && pending.remaining > 0) delayed.push(pending);
      return !isDelayed && pending.remaining > 0;
    });
    return delayed;
  }

  /** Serves what may be served, in the order in which it came; of very much a part in each trip of the loop. */
  serve(): void {
    if (this.#context.stateMachine.applied < this.#pausedUntil) return;
    this.#promoteReady();
    let served = 0;
    while (served < this.#ready.length && this.#bytes < BYTES_MAX) {
      const pending = this.#ready[served] as PendingRequest;
      if (pending.remaining > 0) this.#serveOne(pending);
      if (pending.remaining === 0) served += 1;
    }
    this.#ready.splice(0, served);
  }

  #serveOne(pending: PendingRequest): void {
    const { responder, stateMachine, clock } = this.#context;
    const { request } = pending;
    if (request instanceof FastPathBatch) {
      assert(stateMachine.keys !== undefined, 'only a machine that has keys is asked for them');
      this.#bytes += responder.replyToGets(
        pending,
        request,
        stateMachine.keys,
        BYTES_MAX - this.#bytes,
      );
    } else this.#bytes += this.#read(pending, request);
    if (this.#bytes < BYTES_MAX) return;
    clock.defer(() => {
      this.#bytes = 0;
      this.serve();
      this.#context.replies.flush();
    });
  }

  /** Serves one read that is not on the fast path, and returns the size of its reply. */
  #read(pending: PendingRequest, request: Request): number {
    const { responder, exceptions, stateMachine } = this.#context;
    const { term } = pending;
    try {
      const reply = stateMachine.read(request);
      return responder.reply(pending, reply.ok && term !== null ? { ...reply, term } : reply);
    } catch (error) {
      return responder.reply(pending, exceptions.report(error, request.op));
    }
  }

  /** Moves those that need not wait any more. */
  #promoteReady(): void {
    if (this.#waiting.length === 0) return;
    const { applied, rev } = this.#context.stateMachine;
    const stillWaiting: WaitingRead[] = [];
    for (const read of this.#waiting) {
      if (read.index <= applied && read.rev <= rev) this.#ready.push(read.pending);
      else stillWaiting.push(read);
    }
    this.#waiting = stillWaiting;
  }
}

function minRevision({ request }: PendingRequest): number {
  const atLeast = request instanceof FastPathBatch ? undefined : request.args.get('atLeast');
  return (atLeast && readUint(atLeast)) ?? 0;
}
