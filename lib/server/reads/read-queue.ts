import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import type { Request } from '../../protocol/client/request.ts';
import { readUint } from '../../protocol/msgpack/scan.ts';
import type { Index, Millis } from '../../raft/types.ts';
import type { ReadSteps } from '../../storage/state-machine-hooks.ts';
import { assert } from '../../util/assert.ts';
import { toSendableReply } from '../requests/check-reply.ts';
import { UNREAD_REPLIES } from '../requests/errors.ts';
import type { AnyReply, PendingRequest } from '../requests/pending.ts';
import type { RequestContext } from '../requests/responder.ts';

/**
 * The limit on reply bytes per event loop iteration, so that large reads do not block other work.
 */
const REPLY_BYTES_MAX = 1 << 20;
/** The limit on their time, because a read with a small reply can be slow, or one of thousands. */
const BUSY_MS_MAX = 10;
/**
 * The number of reads that advance in one event loop iteration. The others wait without having
 * started, so they add no work to writes.
 */
const ACTIVE_READS_MAX = 8;

/** Returns the reply to send for a read, or null after parking the read. */
type Intercept = (pending: PendingRequest, reply: AnyReply) => AnyReply | null;

type WaitingRead = {
  readonly pending: PendingRequest;
  readonly index: Index;
  readonly rev: number;
  readonly queuedAt: Millis;
};

/**
 * Holds reads until the state machine has reached the log index and the rev that they require, and
 * then serves them. A read that timed out while waiting does not get a second reply.
 */
export class ReadQueue {
  readonly #context: RequestContext;
  #waiting: WaitingRead[] = [];
  readonly #ready: PendingRequest[] = [];
  readonly #stepped: SteppedReads;
  readonly #intercept: Intercept;
  #pausedUntilIndex: Index = 0;
  /** The size of the replies produced since the queue last yielded to the event loop. */
  #replyBytes = 0;
  /** The time that those replies took. */
  #busyMs = 0;

  constructor(context: RequestContext, intercept: Intercept) {
    this.#intercept = intercept;
    this.#context = context;
    this.#stepped = new SteppedReads(context, () => {
      this.serve();
      context.replies.flush();
    });
  }

  /**
   * @param index the log index that must be applied first; 0 for a stale read.
   * @param rev the rev that the state must have reached; by default, the read's `atLeast` argument.
   */
  add(pending: PendingRequest, index: Index, rev = minRevision(pending)): void {
    this.#waiting.push({ pending, index, rev, queuedAt: this.#context.clock.now() });
  }

  /** Suspends reads until `index` is applied, because a snapshot is replacing the state. */
  pause(index: Index): void {
    this.#pausedUntilIndex = index;
  }

  /**
   * Removes and returns the reads that have waited `ms` for their index, which suggests a slow or
   * stalled disk. Also drops reads that have timed out, since their condition may never be met.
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

  /** Serves ready reads in arrival order, yielding to the event loop at either limit. */
  serve(): void {
    if (this.#context.stateMachine.applied < this.#pausedUntilIndex) return;
    this.#promoteReady();
    let served = 0;
    while (served < this.#ready.length && !this.#mustYield) {
      const pending = this.#ready[served] as PendingRequest;
      // The size of a read is unknown at admission, so the limit is checked again.
      if (pending.remaining > 0 && this.#context.replies.isSlowConsumer(pending.requester)) {
        this.#context.responder.reply(pending, UNREAD_REPLIES);
      }
      const isStepped = pending.remaining > 0 && this.#stepped.accept(pending);
      if (pending.remaining > 0 && !isStepped) this.#serveOne(pending);
      if (pending.remaining === 0 || isStepped) served += 1;
    }
    this.#ready.splice(0, served);
    this.#stepped.run();
  }

  get #mustYield(): boolean {
    return this.#replyBytes >= REPLY_BYTES_MAX || this.#busyMs >= BUSY_MS_MAX;
  }

  #serveOne(pending: PendingRequest): void {
    const { responder, stateMachine, clock } = this.#context;
    const { request } = pending;
    const startedAt = clock.now();
    if (request instanceof FastPathBatch) {
      assert(
        stateMachine.keys !== undefined,
        'fast-path reads require a state machine that implements `keys`',
      );
      this.#replyBytes += responder.replyToGets(
        pending,
        request,
        stateMachine.keys,
        REPLY_BYTES_MAX - this.#replyBytes,
      );
    } else this.#replyBytes += this.#read(pending, request);
    this.#busyMs += clock.now() - startedAt;
    if (!this.#mustYield) return;
    clock.defer(() => {
      this.#replyBytes = this.#busyMs = 0;
      this.serve();
      this.#context.replies.flush();
    });
  }

  /** Serves one read that is not on the fast path, and returns the size of its reply. */
  #read(pending: PendingRequest, request: Request): number {
    const { responder, exceptions, stateMachine } = this.#context;
    const { term } = pending;
    try {
      const result = toSendableReply(stateMachine.read(request), request.id);
      const reply = this.#intercept(pending, result);
      if (reply === null) return 0;
      return responder.reply(pending, reply.ok && term !== null ? { ...reply, term } : reply);
    } catch (error) {
      return responder.reply(pending, exceptions.report(error, request.op));
    }
  }

  /** Moves the reads whose conditions are met to the ready list. */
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

type SteppedRead = { readonly pending: PendingRequest; readonly steps: ReadSteps };

/** Runs long reads (`StateMachine.readInSteps`), one step per event loop iteration. */
class SteppedReads {
  readonly #context: RequestContext;
  readonly #resume: () => void;
  readonly #reads: SteppedRead[] = [];
  #isYielding = false;

  /** @param resume Called in the next iteration. It must call `run` once reads are allowed. */
  constructor(context: RequestContext, resume: () => void) {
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
