import { setTimeout as sleep } from 'node:timers/promises';
import type { Router } from 'zeromq';
import { partitionBySize } from '../protocol/client/multi-request.ts';
import { type Logger, rateLimited } from '../util/logger.ts';
import { CollectionTrigger } from './collection-trigger.ts';
import { type ClientRoute, toRouteKey } from './network.ts';
import { ReplyBudget } from './reply-budget.ts';
import { detach, totalLength } from './retained-bytes.ts';
import { insertMarker, SentMessages } from './sent-messages.ts';
import {
  reportSlowClient,
  type SlowConsumerMetrics,
  type SlowConsumerOptions,
} from './slow-consumers.ts';

/** The approximate memory that a queued frame needs in addition to its contents. */
const FRAME_OVERHEAD_BYTES = 400;
/** A message up to this size does not count inside ZeroMQ, which takes only a few per client. */
const SMALL_MESSAGE_BYTES = 8 << 10;
/** A message of tiny frames cannot be counted there (see `insertMarker`), so it is kept short. */
const MESSAGE_FRAMES_MAX = 128;
/** ZeroMQ does not signal when one client's queue has room, so a full one is polled. */
export const RETRY_MS_MAX = 50;

type Message = {
  /** The routing ID, the envelope and the replies. */
  readonly frames: Uint8Array[];
  readonly bytes: number;
  /** The frame that reveals when ZeroMQ has released the message, or null if it will not count. */
  readonly marker: Uint8Array | null;
  readonly isOverflow: boolean;
  next: Message | null;
};

/** The unread replies of one client. */
class Backlog {
  /** The messages that ZeroMQ has not accepted yet, as a linked list. */
  first: Message | null = null;
  last: Message | null = null;
  /** The size of those messages and of `sent`. */
  bytes = 0;
  overflowBytes = 0;
  sent: SentMessages | null = null;
  isSending = false;
  retryMs = 0;
  isReported = false;
  readonly key: string;

  constructor(key: string) {
    this.key = key;
  }
}

/**
 * Sends replies in order, and limits the bytes that clients leave unread. ZeroMQ takes only a few
 * messages for each client, and the others wait here, where they can be dropped.
 */
export class ReplyQueues {
  readonly #socket: Pick<Router, 'send' | 'closed'>;
  readonly #logger: Logger;
  readonly #metrics: SlowConsumerMetrics | undefined;
  /** By routing ID. A client that gets only small replies has an entry only during a send. */
  readonly #backlogs = new Map<string, Backlog>();
  readonly #budget = new ReplyBudget();
  readonly #collections = new CollectionTrigger();

  constructor(socket: Pick<Router, 'send' | 'closed'>, options: SlowConsumerOptions) {
    this.#socket = socket;
    this.#logger = rateLimited(options.logger, { by: ['reason', 'action'] });
    this.#metrics = options.slowConsumers;
  }

  /** See `Network.toClient`. */
  send(client: ClientRoute, replies: readonly Uint8Array[]): void {
    if (this.#socket.closed || replies.length === 0) return;
    const [{ route, envelope }, backlog] = [client, this.#backlogOf(toRouteKey(client))];
    const { isScarce } = this.#budget;
    // A REQ socket accepts only one message.
    if (envelope.length > 0 || (!isScarce && replies.length <= MESSAGE_FRAMES_MAX)) {
      this.#enqueue(backlog, [route, ...envelope, ...replies]);
    } else {
      const bytesMax = isScarce ? SMALL_MESSAGE_BYTES - sizeOf(route) : Number.POSITIVE_INFINITY;
      for (const part of partitionBySize(replies, bytesMax, sizeOf, MESSAGE_FRAMES_MAX)) {
        this.#enqueue(backlog, [route, ...part]);
      }
    }
    if (!backlog.isSending) this.#sendNext(backlog);
    while (this.#budget.isOverflowFull) this.#dropLargestOverflow();
  }

  /** Call this for each message from a client, which shows that the client is running. */
  onMessage({ route }: ClientRoute): void {
    this.#budget.onMessage(route);
  }

  /** See `Network.isSlowClient`. */
  isSlow(client: ClientRoute, unsentBytes: number, resultBytes = 0): boolean {
    if (this.#budget.isAmple(unsentBytes)) return false;
    const key = toRouteKey(client);
    const backlog = this.#backlogs.get(key);
    const bytes = (backlog?.bytes ?? 0) + unsentBytes;
    if (this.#budget.allows(key, bytes, resultBytes)) return false;
    this.#onDenied(key);
    // The entry is removed once the client has caught up, so each episode is reported once.
    if (!backlog?.isReported) this.#report(this.#backlogOf(key), client, bytes);
    return true;
  }

  /** Resolves when ZeroMQ has accepted every reply, or at `deadline` on the monotonic clock. */
  async flush(deadline: number): Promise<void> {
    const isSending = (): boolean => [...this.#backlogs.values()].some(({ first }) => first);
    while (!this.#socket.closed && isSending() && performance.now() < deadline) await sleep(1);
  }

  /** The denial may be due to replies that have been read, which only a collection reveals. */
  #onDenied(key: string): void {
    this.#budget.onRejected(key);
    this.#collections.request();
  }

  #report(backlog: Backlog, client: ClientRoute, bytes: number): void {
    backlog.isReported = true;
    reportSlowClient({ logger: this.#logger, slowConsumers: this.#metrics }, client, bytes);
  }

  #backlogOf(key: string): Backlog {
    return this.#backlogs.getOrInsertComputed(key, () => new Backlog(key));
  }

  #enqueue(backlog: Backlog, shared: Uint8Array[]): void {
    const mayWait = backlog.retryMs > 0 || this.#budget.isScarce;
    const frames = mayWait ? shared.map((frame) => detach(frame)) : shared;
    const bytes = totalLength(frames) + frames.length * FRAME_OVERHEAD_BYTES;
    const message = {
      frames,
      bytes,
      marker: bytes > SMALL_MESSAGE_BYTES ? insertMarker(frames) : null,
      isOverflow: backlog.bytes >= this.#budget.shareOf(backlog.key),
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
    if (isOverflow) backlog.overflowBytes += bytes;
    this.#budget.count(bytes, isOverflow);
  }

  /** Sends one message at a time, because ZeroMQ reports a full queue asynchronously. */
  #sendNext(backlog: Backlog): void {
    if (this.#socket.closed) this.#clear(backlog);
    const message = backlog.first;
    backlog.isSending = message !== null;
    if (!message) return this.#removeIfEmpty(backlog);
    if (this.#mustStayDroppable(backlog, message)) {
      this.#onDenied(backlog.key);
      return this.#retryLater(backlog);
    }
    this.#socket.send(message.frames).then(
      () => this.#onAccepted(backlog, message),
      (error: NodeJS.ErrnoException) => this.#onRefused(backlog, error),
    );
  }

  /** A message cannot be dropped from ZeroMQ, so overflow enters it only within the client's share. */
  #mustStayDroppable({ key, sent }: Backlog, { isOverflow, marker }: Message): boolean {
    return isOverflow && marker !== null && (sent?.bytes ?? 0) >= this.#budget.shareOf(key);
  }

  #onAccepted(backlog: Backlog, message: Message): void {
    const { bytes, marker } = message;
    if (marker) {
      backlog.sent ??= this.#createSent(backlog);
      this.#count(backlog, bytes);
      this.#collections.onSent();
    }
    backlog.sent?.add(bytes, marker);
    if (backlog.first === message) this.#dequeue(backlog, message);
    backlog.retryMs = 0;
    this.#sendNext(backlog);
  }

  /** This is a method of its own, so that the callback cannot capture a message. */
  #createSent(backlog: Backlog): SentMessages {
    return new SentMessages((bytes) => {
      this.#count(backlog, -bytes);
      this.#budget.onRead(backlog.key, bytes);
      this.#removeIfEmpty(backlog);
    });
  }

  #onRefused(backlog: Backlog, { code }: NodeJS.ErrnoException): void {
    if (code === 'EAGAIN') return this.#retryLater(backlog);
    this.#logger.debug('reply.undelivered', { reason: 'gone' });
    this.#clear(backlog);
    backlog.sent?.releaseAll();
    this.#sendNext(backlog);
  }

  #retryLater(backlog: Backlog): void {
    backlog.retryMs = Math.min(RETRY_MS_MAX, backlog.retryMs * 1.5 || 1);
    setTimeout(() => this.#sendNext(backlog), backlog.retryMs).unref();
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

  #removeIfEmpty({ key, bytes, isSending }: Backlog): void {
    if (bytes === 0 && !isSending) this.#backlogs.delete(key);
  }
}

function sizeOf({ length }: Uint8Array): number {
  return length + FRAME_OVERHEAD_BYTES;
}
