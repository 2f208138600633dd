import { parseOperation } from '../../../protocol/client/command.ts';
import {
  decodeRequest,
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
} from '../../../protocol/client/request.ts';
import type { JobObserver, ResultReply } from '../../../storage/queue-hooks.ts';
import type { ClientRoute } from '../../../transport/network.ts';
import type { Admission } from '../requests/admission.ts';
import { notLeader, SHUTTING_DOWN } from '../requests/errors.ts';
import type { PendingRequest } from '../requests/pending.ts';
import type { Requester } from '../requests/reply-buffer.ts';
import type { RequestContext } from '../requests/responder.ts';
import { INSTALLING, toRouteKey } from './parked-takes.ts';

/** The memory of a parked request besides its frame, as it counts against `client.pendingBytes`. */
const WAITER_BYTES = 1024;
/** The limit on the replies of one event loop iteration, each of which also counts as `WAITER_BYTES`. */
const REPLY_BYTES_MAX = 1 << 20;
const NOT_COMPLETED: ResultReply = { ok: true, completed: false };
const TOO_MANY_WAITING = errorReply(
  'BUSY',
  'too many requests are waiting for results on this node; retry with backoff, or raise client.pendingBytes',
);

type Waiter = {
  readonly job: number;
  readonly requester: Requester;
  readonly route: string;
  readonly request: Request;
  readonly cancelTimer: () => void;
};

/**
 * Holds each `queue.result` with `wait` whose job is unfinished, until this node applies the end of that job.
 * The request has been served as a read first, so no end can fall between the read and the wait. A parked
 * request is not pending, so any number of them leaves room for the acknowledgements that they wait for.
 */
export class ParkedResults {
  readonly #context: RequestContext;
  readonly #authorize: Admission['reauthorize'];
  readonly #byJob = new Map<number, Set<Waiter>>();
  readonly #byRoute = new Map<string, Set<Waiter>>();
  /** The requests whose wait has ended, until their replies are sent. */
  readonly #finished = new Map<Waiter, ResultReply>();
  #observer: JobObserver | undefined;
  #bytes = 0;
  #isYielding = false;
  #isClosed = false;

  constructor(context: RequestContext, authorize: Admission['reauthorize']) {
    this.#context = context;
    this.#authorize = authorize;
  }

  get hasParked(): boolean {
    return this.#byJob.size > 0;
  }

  /** Returns the reply to send for a read, or null if the read waits. A forwarded one never waits. */
  intercept(pending: PendingRequest, reply: Reply | ErrorReply): Reply | ErrorReply | null {
    const { requester, receivedAt } = pending;
    if (pending.request.op !== 'queue.result' || !reply.ok || reply['completed']) return reply;
    const { stateMachine, clock, limits, getStatus } = this.#context;
    if (!stateMachine.queues || requester.kind !== 'client') return reply;
    // The copy keeps a parked request from retaining the whole message that it came in.
    const request = decodeRequest(Buffer.from(pending.frame(0)), undefined, true) as Request;
    const command = parseOperation<'queue.result'>(request);
    if ('ok' in command || command.wait === 0) return reply;
    if (this.#isClosed) return SHUTTING_DOWN;
    if (!getStatus()?.leader) return notLeader(null, null);
    if (this.#bytes >= limits.pendingBytes) return TOO_MANY_WAITING;
    this.#followDatabase();
    const cancelTimer = clock.after(Math.max(0, receivedAt + command.wait - clock.now()), () => {
      this.#finish([waiter], NOT_COMPLETED);
      this.#sendLater();
    });
    const waiter = {
      job: command.job,
      requester,
      route: toRouteKey(requester.client),
      request,
      cancelTimer,
    };
    addTo(this.#byJob, waiter.job, waiter);
    addTo(this.#byRoute, waiter.route, waiter);
    this.#bytes += WAITER_BYTES + request.frame.length;
    this.#observer?.add(command.queue, command.job);
    this.#context.pending.markReplied(pending, 0);
    return null;
  }

  onApplied(): void {
    if (!this.hasParked) return;
    this.#followDatabase();
    const ended = this.#observer?.ended;
    if (!ended?.size) return;
    for (const [job, reply] of ended) this.#finish(this.#byJob.get(job), reply);
    this.#send();
  }

  onDisconnected(clients: readonly ClientRoute[]): void {
    for (const client of clients)
      this.#finish(this.#byRoute.get(toRouteKey(client)), NOT_COMPLETED);
    this.#send();
  }

  /** A node without a leader may be cut off, so its clients must wait elsewhere. */
  onLeaderLost(): void {
    this.#finishAll(notLeader(null, null));
    this.#send();
  }

  onInstall(): void {
    this.#finishAll(INSTALLING);
    this.#send();
  }

  close(): void {
    this.#isClosed = true;
    this.#finishAll(SHUTTING_DOWN);
    this.#send(Number.POSITIVE_INFINITY);
  }

  /** Cancels the timers, once the node has stopped. */
  stop(): void {
    for (const waiters of this.#byJob.values()) for (const waiter of waiters) waiter.cancelTimer();
    this.#finished.clear();
  }

  /** A defragmentation reopens the database, which then observes no jobs, so the clients must ask again. */
  #followDatabase(): void {
    const observer = this.#context.stateMachine.queues?.history.awaited;
    if (observer === this.#observer) return;
    this.#finishAll(NOT_COMPLETED);
    this.#observer = observer;
    this.#sendLater();
  }

  #finishAll(reply: ResultReply): void {
    for (const waiters of this.#byJob.values()) this.#finish(waiters, reply);
  }

  #finish(waiters: Iterable<Waiter> | undefined, reply: ResultReply): void {
    for (const waiter of waiters ?? []) {
      waiter.cancelTimer();
      removeFrom(this.#byRoute, waiter.route, waiter);
      removeFrom(this.#byJob, waiter.job, waiter);
      if (!this.#byJob.has(waiter.job)) this.#observer?.delete(waiter.job);
      this.#finished.set(waiter, reply);
    }
  }

  #send(bytesMax = REPLY_BYTES_MAX): void {
    const { pending, responder, exceptions, clock } = this.#context;
    let bytes = 0;
    for (const [waiter, reply] of this.#finished) {
      if (bytes >= bytesMax) return this.#sendLater();
      const { requester, request } = waiter;
      this.#finished.delete(waiter);
      this.#bytes -= WAITER_BYTES + request.frame.length;
      const read = pending.add(requester, request, 'read', clock.now());
      try {
        bytes += WAITER_BYTES + responder.reply(read, this.#authorize(request, requester) ?? reply);
      } catch (error) {
        responder.reply(read, exceptions.report(error, request.op));
      }
    }
  }

  #sendLater(): void {
    if (this.#isYielding) return;
    this.#isYielding = true;
    this.#context.clock.defer(() => {
      this.#isYielding = false;
      if (this.#finished.size === 0) return;
      this.#send();
      this.#context.replies.flush();
    });
  }
}

function addTo<Key>(groups: Map<Key, Set<Waiter>>, key: Key, waiter: Waiter): void {
  groups.set(key, (groups.get(key) ?? new Set<Waiter>()).add(waiter));
}

function removeFrom<Key>(groups: Map<Key, Set<Waiter>>, key: Key, waiter: Waiter): void {
  const group = groups.get(key);
  if (group?.delete(waiter) && group.size === 0) groups.delete(key);
}
