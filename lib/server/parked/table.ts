import { decodeRequest, type ErrorReply, type Request } from '../../protocol/client/request.ts';
import type { Millis } from '../../raft/types.ts';
import { type ClientRoute, toRouteKey } from '../../transport/network.ts';
import { copyUnpooled } from '../../util/unpooled.ts';
import { INSTALLING } from '../common/install-guard.ts';
import { notLeader, SHUTTING_DOWN } from '../requests/errors.ts';
import type { PendingRequest } from '../requests/pending.ts';
import type { Requester } from '../requests/reply-buffer.ts';
import type { RequestContext } from '../requests/responder.ts';

/** A request that may wait on this node: a take, a lock wait or a result wait. */
export type ParkedRequest = {
  readonly requester: Requester;
  /** Identifies the connection of the requester. It is empty for a forwarded request. */
  readonly route: string;
  request: Request;
  /** The end of the wait. */
  until: Millis;
  /** Null unless the request is waiting. */
  cancelTimer: (() => void) | null;
};

/** A kind of parked request. It indexes its requests by what they wait for, and chooses their replies. */
export type ParkedKind<Parked extends ParkedRequest = ParkedRequest> = {
  /** The requests that count against the kind's limits, and their frames. Only the table changes it. */
  readonly usage: { count: number; bytes: number };
  /** Returns the waiting requests. They may end during the iteration. */
  list(): Iterable<Parked>;
  /** Returns the requests that must be cancelled if these connections close. */
  listByRoute(routes: ReadonlySet<string>): Iterable<Parked>;
  onTimeout(parked: Parked): void;
  cancel(parked: Parked): void;
  reject(parked: Parked, error: ErrorReply): void;
  /** Sends the replies that `cancel` and `reject` have held back, or a part unless `isFinal`. */
  send?(isFinal: boolean): void;
  /** Drops the kind's own timers and deferred work. */
  stop(): void;
};

/**
 * The life cycle of all parked requests. A parked request is neither in the log nor in the table of
 * pending requests, so it leaves room for the writes that it waits for. It has had no effect, so each
 * error below has the outcome `rejected`, and the client library asks again, if necessary elsewhere
 * (lib/client/requests/lifecycle.ts).
 *
 *     pending ─► park ─► startWait ─► waiting ─► endWait ─► unpark ─► pending again, for its reply or its write
 *
 *     The wait ends because        A take (takes.ts)         A lock or result wait (reads.ts)
 *     its event is applied         is proposed               gets the new result
 *     its time has passed          gets no jobs              gets the latest result
 *     its connection closes        gets SHUTTING_DOWN        gets the latest result
 *     the node loses its leader    gets NO_LEADER            gets NO_LEADER
 *     a snapshot is installed      gets NOT_READY            gets NOT_READY
 *     the node shuts down          gets SHUTTING_DOWN        gets SHUTTING_DOWN
 *     the node fails or is killed  gets no reply             gets no reply
 *
 * A take that has been woken is an ordinary pending write, which a shutdown waits for (request-service.ts).
 * If it finds no job, it cannot be parked again, and gets `SHUTTING_DOWN` too.
 */
export class ParkedTable {
  readonly #context: RequestContext;
  readonly #kinds: ParkedKind[] = [];
  #waitingCount = 0;
  #isClosed = false;

  constructor(context: RequestContext) {
    this.#context = context;
  }

  /** Adds a kind. If several waits end together, the requests of an earlier kind get their replies first. */
  register(kind: ParkedKind): void {
    this.#kinds.push(kind);
  }

  get hasWaiting(): boolean {
    return this.#waitingCount > 0;
  }

  /** Returns the error for a request that would wait, if no request may wait on this node now. */
  findObstacle(): ErrorReply | null {
    const { stateMachine, getStatus } = this.#context;
    if (this.#isClosed) return SHUTTING_DOWN;
    if (!stateMachine.queues) return INSTALLING;
    return getStatus()?.leader ? null : notLeader(this.#context, null);
  }

  /** Counts a request, which must then wait or be unparked. The caller has checked `findObstacle` and the limits of the kind. */
  park({ usage }: ParkedKind, parked: ParkedRequest): void {
    usage.count += 1;
    usage.bytes += parked.request.frame.length;
  }

  startWait<Parked extends ParkedRequest>(kind: ParkedKind<Parked>, parked: Parked): void {
    const { clock } = this.#context;
    // The copy keeps a parked request from retaining the whole message that it came in.
    parked.request = decodeRequest(copyUnpooled(parked.request.frame), undefined, true) as Request;
    this.#waitingCount += 1;
    const waitMs = Math.max(0, parked.until - clock.now());
    parked.cancelTimer = clock.after(waitMs, () => kind.onTimeout(parked));
  }

  /** Ends a wait, unless it has ended. The request counts against the limits until `unpark`. */
  endWait(parked: ParkedRequest): void {
    if (parked.cancelTimer === null) return;
    parked.cancelTimer();
    parked.cancelTimer = null;
    this.#waitingCount -= 1;
  }

  /** Makes a request pending again. Its `timeout` starts again, so that does not include the wait. */
  unpark({ usage }: ParkedKind, parked: ParkedRequest, as: 'read' | 'write'): PendingRequest {
    const { pending, clock } = this.#context;
    this.endWait(parked);
    usage.count -= 1;
    usage.bytes -= parked.request.frame.length;
    return pending.add(parked.requester, parked.request, as, clock.now());
  }

  /** Cancels the requests of closed connections: those of all kinds, or `only` of one. */
  onDisconnected(clients: readonly ClientRoute[], only?: ParkedKind): void {
    if (clients.length === 0) return;
    const routes = new Set(clients.map(toRouteKey));
    for (const kind of only ? [only] : this.#kinds) {
      for (const parked of kind.listByRoute(routes)) kind.cancel(parked);
      kind.send?.(false);
    }
  }

  /** Rejects all requests. A node without a leader may be cut off, so its clients must wait elsewhere. */
  onLeaderLost(): void {
    this.#rejectAll(notLeader(this.#context, null));
  }

  /** Rejects all requests, because a snapshot replaces the state that they wait on. */
  onInstall(): void {
    this.#rejectAll(INSTALLING);
  }

  /** Rejects all requests at the start of a graceful shutdown, and any that would wait later. */
  close(): void {
    this.#isClosed = true;
    this.#rejectAll(SHUTTING_DOWN, true);
  }

  /** Cancels the timers, once the node has stopped. Only a node that has failed still has requests. */
  stop(): void {
    for (const kind of this.#kinds) {
      for (const parked of kind.list()) this.endWait(parked);
      kind.stop();
    }
  }

  #rejectAll(error: ErrorReply, isFinal = false): void {
    for (const kind of this.#kinds) {
      for (const parked of kind.list()) kind.reject(parked, error);
      kind.send?.(isFinal);
    }
  }
}
