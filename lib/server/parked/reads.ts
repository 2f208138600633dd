import { type ErrorReply, errorReply, type Request } from '../../protocol/client/request.ts';
import { readUint } from '../../protocol/msgpack/scan.ts';
import { toRouteKey } from '../../transport/network.ts';
import { Groups } from '../../util/groups.ts';
import type { Admission } from '../admission/admission.ts';
import type { AnyReply, PendingRequest } from '../requests/pending.ts';
import type { RequestContext } from '../requests/responder.ts';
import type { ParkedKind, ParkedRequest, ParkedTable } from './table.ts';

/** The memory of a parked read besides its frame, as it counts against `client.pendingBytes`. */
const PARKED_BYTES = 1024;
/** The limit on the replies of one event loop iteration, each of which also counts as `PARKED_BYTES`. */
const REPLY_BYTES_MAX = 1 << 20;
const TOO_MANY_WAITING = errorReply(
  'BUSY',
  'too many requests are waiting for results or locks on this node; retry with backoff, or raise client.pendingBytes',
);

export type ParkedRead = ParkedRequest & {
  /** The latest result of the read. It is sent if the time passes first. */
  reply: AnyReply;
  /** Called when the wait ends for any reason. */
  onEnd: () => void;
};

/**
 * Holds reads with the argument `wait` until `finish` is called or their time has passed. A request has
 * been served as a read first, so no change can fall between the read and the wait.
 * table.ts lists the other ways in which a wait ends.
 */
export class ParkedReads implements ParkedKind<ParkedRead> {
  readonly usage = { count: 0, bytes: 0 };
  readonly #context: RequestContext;
  readonly #table: ParkedTable;
  readonly #admission: Pick<Admission, 'reauthorize'>;
  readonly #byRoute = new Groups<string, ParkedRead>();
  /** The reads whose wait has ended, until their replies are sent. */
  readonly #finished = new Set<ParkedRead>();
  #isYielding = false;

  constructor(
    context: RequestContext,
    table: ParkedTable,
    admission: Pick<Admission, 'reauthorize'>,
  ) {
    this.#context = context;
    this.#table = table;
    this.#admission = admission;
    table.register(this);
  }

  /**
   * Parks a read whose `reply` is not the awaited one. A forwarded read never waits.
   * @returns The reply to send now, or null after calling `onParked`.
   */
  park(
    pending: PendingRequest,
    reply: AnyReply,
    onParked: (read: ParkedRead) => void,
  ): AnyReply | null {
    const { requester, receivedAt } = pending;
    const request = pending.request as Request;
    const wait = request.args.get('wait');
    const waitMs = wait && readUint(wait);
    if (requester.kind !== 'client' || !waitMs) return reply;
    const error = this.#table.findObstacle();
    if (error) return error;
    const { count, bytes } = this.usage;
    if (count * PARKED_BYTES + bytes >= this.#context.limits.pendingBytes) return TOO_MANY_WAITING;
    const route = toRouteKey(requester.client);
    const until = receivedAt + waitMs;
    const read = { requester, route, request, until, cancelTimer: null, reply, onEnd: () => {} };
    this.#table.park(this, read);
    this.#table.startWait<ParkedRead>(this, read);
    this.#byRoute.add(route, read);
    this.#context.pending.markReplied(pending, 0);
    onParked(read);
    return null;
  }

  /** Ends a wait. The caller must then call `send` or `sendLater`. */
  finish(read: ParkedRead, reply: AnyReply = read.reply): void {
    this.#table.endWait(read);
    read.reply = reply;
    this.#byRoute.delete(read.route, read);
    this.#finished.add(read);
    read.onEnd();
  }

  list(): Iterable<ParkedRead> {
    return this.#byRoute.values();
  }

  *listByRoute(routes: ReadonlySet<string>): Iterable<ParkedRead> {
    for (const route of routes) yield* this.#byRoute.get(route);
  }

  onTimeout(read: ParkedRead): void {
    this.finish(read);
    this.sendLater();
  }

  cancel(read: ParkedRead): void {
    this.finish(read);
  }

  reject(read: ParkedRead, error: ErrorReply): void {
    this.finish(read, error);
  }

  stop(): void {
    this.#finished.clear();
  }

  /** Replies to the finished reads. Unless `isFinal`, it yields to the event loop at `REPLY_BYTES_MAX`. */
  send(isFinal = false): void {
    const { responder, exceptions } = this.#context;
    let bytes = 0;
    for (const parked of this.#finished) {
      if (bytes >= REPLY_BYTES_MAX && !isFinal) return this.sendLater();
      const { requester, request, reply } = parked;
      this.#finished.delete(parked);
      const read = this.#table.unpark(this, parked, 'read');
      try {
        const denial = this.#admission.reauthorize(request, requester);
        bytes += PARKED_BYTES + responder.reply(read, denial ?? reply);
      } catch (error) {
        responder.reply(read, exceptions.report(error, request.op));
      }
    }
  }

  sendLater(): void {
    if (this.#isYielding) return;
    this.#isYielding = true;
    this.#context.clock.defer(() => {
      this.#isYielding = false;
      if (this.#finished.size === 0) return;
      this.send();
      this.#context.replies.flush();
    });
  }
}
