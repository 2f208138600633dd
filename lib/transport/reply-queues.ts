import { setTimeout as sleep } from 'node:timers/promises';
import type { Router } from 'zeromq';
import { type Logger, rateLimited } from '../util/logger.ts';
import type { ClientRoute } from './network.ts';
import { detach, type Retained, RetainedBytes, sumBytes, totalLength } from './retained-bytes.ts';
import type { SlowConsumerMetrics } from './slow-consumers.ts';
import { REPLY_MESSAGES_MAX } from './sockets.ts';

/** The limits on unread replies, in bytes (docs/protocol.md#unread-replies). */
const LIMITS = {
  /** The requests of a client with this much unread are rejected. */
  client: 64 << 20,
  /** Once all clients together have this much unread, `reserved` replaces `client`. */
  total: 128 << 20,
  reserved: 1 << 20,
  /** The room for replies to clients that are over their limit, which includes the rejections. */
  overflow: 64 << 20,
};

/** The approximate memory that a queued frame needs in addition to its contents. */
const FRAME_OVERHEAD_BYTES = 400;
/** ZeroMQ does not signal when one client's queue has room, so a full one is polled. */
const RETRY_MS_MAX = 50;

type Message = {
  /** The routing ID, the envelope and the replies. */
  frames: readonly Uint8Array[];
  readonly bytes: number;
  readonly isOverflow: boolean;
  next: Message | null;
};

/** The unread replies of one client. */
class Backlog {
  /** The messages that ZeroMQ has not accepted yet, as a linked list. */
  first: Message | null = null;
  last: Message | null = null;
  /** The size of those messages and of `retained`. */
  bytes = 0;
  overflowBytes = 0;
  /** The messages that ZeroMQ was last seen to hold, and the number it has accepted since. */
  retained: Retained<string>[] | null = null;
  acceptedSince = 0;
  isSending = false;
  retryMs = 0;
  isReported = false;
  readonly key: string;

  constructor(key: string) {
    this.key = key;
  }
}

export type ReplyQueuesOptions = {
  readonly logger: Logger;
  readonly slowConsumers?: SlowConsumerMetrics | undefined;
};

/**
 * Sends replies in order, and limits the bytes that clients leave unread. ZeroMQ takes only a few
 * messages for each client, and the others wait here, where they can be counted and dropped.
 */
export class ReplyQueues {
  readonly #socket: Pick<Router, 'send' | 'closed'>;
  readonly #logger: Logger;
  readonly #metrics: SlowConsumerMetrics | undefined;
  /** By routing ID. A client that reads its replies has an entry only during a send. */
  readonly #backlogs = new Map<string, Backlog>();
  readonly #inSocket = new RetainedBytes<string>((retained) => this.#setRetained(retained));
  #bytes = 0;
  #overflowBytes = 0;

  constructor(socket: Pick<Router, 'send' | 'closed'>, options: ReplyQueuesOptions) {
    this.#socket = socket;
    this.#logger = rateLimited(options.logger, { by: ['reason', 'action'] });
    this.#metrics = options.slowConsumers;
  }

  /** See `Network.toClient`. */
  send({ route, envelope }: ClientRoute, replies: readonly Uint8Array[]): void {
    if (this.#socket.closed || replies.length === 0) return;
    const backlog = this.#backlogOf(route.toString('latin1'));
    this.#enqueue(backlog, [route, ...envelope, ...replies]);
    if (!backlog.isSending) this.#sendNext(backlog);
    while (this.#overflowBytes > LIMITS.overflow) this.#dropLargestOverflow();
  }

  /** See `Network.isSlowClient`. */
  isSlow({ route, principal }: ClientRoute, unsentBytes: number): boolean {
    if (this.#bytes + unsentBytes < LIMITS.reserved) return false;
    const key = route.toString('latin1');
    const bytes = (this.#backlogs.get(key)?.bytes ?? 0) + unsentBytes;
    if (!this.#isOverLimit(bytes)) return false;
    // The entry is removed once the client has caught up, so each episode is reported once.
    const backlog = this.#backlogOf(key);
    if (backlog.isReported) return true;
    backlog.isReported = true;
    const action = 'reject-requests';
    this.#metrics?.count(action);
    this.#logger.warn('consumer.slow', {
      action,
      bytes,
      ...(principal && { client: principal.name }),
    });
    return true;
  }

  /** Resolves when ZeroMQ has accepted every reply, or at `deadline` on the monotonic clock. */
  async flush(deadline: number): Promise<void> {
    const isSending = (): boolean => [...this.#backlogs.values()].some(({ first }) => first);
    while (!this.#socket.closed && isSending() && performance.now() < deadline) await sleep(1);
  }

  #isOverLimit(bytes: number): boolean {
    const { client, total, reserved } = LIMITS;
    // The overflow does not count, so that one client cannot use up the total.
    return bytes >= (this.#bytes - this.#overflowBytes >= total ? reserved : client);
  }

  #backlogOf(key: string): Backlog {
    let backlog = this.#backlogs.get(key);
    if (!backlog) {
      backlog = new Backlog(key);
      this.#backlogs.set(key, backlog);
    }
    return backlog;
  }

  #enqueue(backlog: Backlog, frames: Uint8Array[]): void {
    const bytes = totalLength(frames) + frames.length * FRAME_OVERHEAD_BYTES;
    const message = {
      frames: backlog.retryMs > 0 ? frames.map((frame) => detach(frame)) : frames,
      bytes,
      isOverflow: this.#isOverLimit(backlog.bytes),
      next: null,
    };
    if (backlog.last) backlog.last.next = message;
    else backlog.first = message;
    backlog.last = message;
    this.#count(backlog, bytes, message.isOverflow);
  }

  #dequeue(backlog: Backlog, message: Message): void {
    backlog.first = message.next;
    if (!backlog.first) backlog.last = null;
    this.#count(backlog, -message.bytes, message.isOverflow);
  }

  #count(backlog: Backlog, bytes: number, isOverflow = false): void {
    backlog.bytes += bytes;
    this.#bytes += bytes;
    if (!isOverflow) return;
    backlog.overflowBytes += bytes;
    this.#overflowBytes += bytes;
  }

  /** Sends one message at a time, because ZeroMQ reports a full queue asynchronously. */
  #sendNext(backlog: Backlog): void {
    if (this.#socket.closed) this.#clear(backlog);
    const message = backlog.first;
    backlog.isSending = message !== null;
    if (!message) return this.#removeIfEmpty(backlog);
    if (backlog.retryMs === 0) message.frames = this.#inSocket.track(message.frames, backlog.key);
    this.#socket.send(message.frames as Uint8Array[]).then(
      () => this.#onAccepted(backlog, message),
      (error: NodeJS.ErrnoException) => this.#onRefused(backlog, error),
    );
  }

  #onAccepted(backlog: Backlog, message: Message): void {
    if (backlog.first === message) this.#dequeue(backlog, message);
    backlog.retryMs = 0;
    backlog.acceptedSince += 1;
    // ZeroMQ's queue has turned over, so it no longer holds the messages that it was seen with.
    if (backlog.acceptedSince > REPLY_MESSAGES_MAX) this.#releaseRetained(backlog);
    this.#sendNext(backlog);
  }

  #onRefused(backlog: Backlog, { code }: NodeJS.ErrnoException): void {
    if (code === 'EAGAIN') {
      backlog.retryMs = Math.min(RETRY_MS_MAX, backlog.retryMs * 1.5 || 1);
      setTimeout(() => this.#sendNext(backlog), backlog.retryMs).unref();
      return;
    }
    this.#logger.debug('reply.undelivered', { reason: 'gone' });
    this.#clear(backlog);
    this.#releaseRetained(backlog);
    this.#sendNext(backlog);
  }

  /** ZeroMQ cannot disconnect one client, so the node drops the client's queue instead. */
  #dropLargestOverflow(): void {
    const largest = [...this.#backlogs.values()].reduce((a, b) =>
      b.overflowBytes > a.overflowBytes ? b : a,
    );
    this.#metrics?.count('drop-replies');
    this.#logger.warn('reply.undelivered', { reason: 'full', bytes: largest.bytes });
    this.#clear(largest);
  }

  #clear(backlog: Backlog): void {
    while (backlog.first) this.#dequeue(backlog, backlog.first);
  }

  #setRetained(samples: ReadonlySet<Retained<string>>): void {
    for (const backlog of this.#backlogs.values()) this.#forgetRetained(backlog);
    for (const sample of samples) {
      const backlog = this.#backlogOf(sample.owner);
      backlog.retained ??= [];
      backlog.retained.push(sample);
      backlog.acceptedSince = 0;
      this.#count(backlog, sample.bytes);
    }
    for (const backlog of this.#backlogs.values()) this.#removeIfEmpty(backlog);
  }

  #releaseRetained(backlog: Backlog): void {
    if (backlog.retained) this.#inSocket.release(backlog.retained);
    this.#forgetRetained(backlog);
  }

  #forgetRetained(backlog: Backlog): void {
    if (backlog.retained) this.#count(backlog, -sumBytes(backlog.retained));
    backlog.retained = null;
  }

  #removeIfEmpty({ key, bytes, isSending }: Backlog): void {
    if (bytes === 0 && !isSending) this.#backlogs.delete(key);
  }
}
