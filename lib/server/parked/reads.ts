import {
  decodeRequest,
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
} from '../../protocol/client/request.ts';
import { readUint } from '../../protocol/msgpack/scan.ts';
import type { ClientRoute } from '../../transport/network.ts';
import { Groups } from '../../util/groups.ts';
import type { Admission } from '../admission/admission.ts';
import { notLeader, SHUTTING_DOWN } from '../requests/errors.ts';
import type { PendingRequest } from '../requests/pending.ts';
import type { Requester } from '../requests/reply-buffer.ts';
import type { RequestContext } from '../requests/responder.ts';
import { INSTALLING, toRouteKey } from './takes.ts';

/** The memory of a parked read besides its frame, as it counts against `client.pendingBytes`. */
const PARKED_BYTES = 1024;
/** The limit on the replies of one event loop iteration, each of which also counts as `PARKED_BYTES`. */
const REPLY_BYTES_MAX = 1 << 20;
const TOO_MANY_WAITING = errorReply(
  'BUSY',
  'too many requests are waiting for results or locks on this node; retry with backoff, or raise client.pendingBytes',
);

export type AnyReply = Reply | ErrorReply;

export type ParkedRead = {
  readonly requester: Requester;
  readonly route: string;
  readonly request: Request;
  readonly cancelTimer: () => void;
  /** The latest result of the read. It is sent if the time passes first. */
  reply: AnyReply;
  /** Called when the wait ends for any reason. */
  onEnd: () => void;
};

/**
 * Holds reads with the argument `wait` until `finish` is called or their time has passed. A request has
 * been served as a read first, so no change can fall between the read and the wait. A parked read is
 * not pending, so any number of them leaves room for the writes that they wait for.
 */
export class ParkedReads {
  readonly #context: RequestContext;
  readonly #authorize: Admission['reauthorize'];
  readonly #byRoute = new Groups<string, ParkedRead>();
  /** The reads whose wait has ended, until their replies are sent. */
  readonly #finished = new Set<ParkedRead>();
  #bytes = 0;
  #isYielding = false;
  #isClosed = false;

  constructor(context: RequestContext, authorize: Admission['reauthorize']) {
    this.#context = context;
    this.#authorize = authorize;
  }

  get hasParked(): boolean {
    return !this.#byRoute.isEmpty;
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
    const { clock, limits, getStatus } = this.#context;
    if (requester.kind !== 'client') return reply;
    // The copy keeps a parked read from retaining the whole message that it came in.
    const request = decodeRequest(Buffer.from(pending.frame(0)), undefined, true) as Request;
    const wait = request.args.get('wait');
    const waitMs = wait && readUint(wait);
    if (!waitMs) return reply;
    if (this.#isClosed) return SHUTTING_DOWN;
    if (!getStatus()?.leader) return notLeader(null, null);
    if (this.#bytes >= limits.pendingBytes) return TOO_MANY_WAITING;
    const cancelTimer = clock.after(Math.max(0, receivedAt + waitMs - clock.now()), () => {
      this.finish(read);
      this.sendLater();
    });
    const route = toRouteKey(requester.client);
    const read: ParkedRead = { requester, route, request, cancelTimer, reply, onEnd: () => {} };
    this.#byRoute.add(route, read);
    this.#bytes += PARKED_BYTES + request.frame.length;
    this.#context.pending.markReplied(pending, 0);
    onParked(read);
    return null;
  }

  /** Ends a wait. The caller must then call `send` or `sendLater`. */
  finish(read: ParkedRead, reply: AnyReply = read.reply): void {
    read.cancelTimer();
    read.reply = reply;
    this.#byRoute.delete(read.route, read);
    this.#finished.add(read);
    read.onEnd();
  }

  onDisconnected(clients: readonly ClientRoute[]): void {
    for (const client of clients)
      for (const read of this.#byRoute.get(toRouteKey(client))) this.finish(read);
    this.send();
  }

  /** A node without a leader may be cut off, so its clients must wait elsewhere. */
  onLeaderLost(): void {
    this.#failAll(notLeader(null, null));
  }

  onInstall(): void {
    this.#failAll(INSTALLING);
  }

  close(): void {
    this.#isClosed = true;
    this.#failAll(SHUTTING_DOWN, Number.POSITIVE_INFINITY);
  }

  /** Cancels the timers, once the node has stopped. */
  stop(): void {
    for (const read of this.#byRoute.values()) read.cancelTimer();
    this.#finished.clear();
  }

  #failAll(error: ErrorReply, bytesMax?: number): void {
    for (const read of this.#byRoute.values()) this.finish(read, error);
    this.send(bytesMax);
  }

  send(bytesMax = REPLY_BYTES_MAX): void {
    const { pending, responder, exceptions, clock } = this.#context;
    let bytes = 0;
    for (const parked of this.#finished) {
      if (bytes >= bytesMax) return this.sendLater();
      const { requester, request, reply } = parked;
      this.#finished.delete(parked);
      this.#bytes -= PARKED_BYTES + request.frame.length;
      const read = pending.add(requester, request, 'read', clock.now());
      try {
        bytes += PARKED_BYTES + responder.reply(read, this.#authorize(request, requester) ?? reply);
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
