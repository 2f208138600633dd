import { parseOperation } from '../../../protocol/client/command.ts';
import { partitionBySize } from '../../../protocol/client/multi-request.ts';
import { errorReply, type Reply, type Request } from '../../../protocol/client/request.ts';
import { listHeader } from '../../../protocol/msgpack/map-writer.ts';
import type { Raw } from '../../../protocol/msgpack/raw.ts';
import type { Span } from '../../../protocol/msgpack/span.ts';
import { Timer } from '../../timer.ts';
import type { PendingRequest } from '../requests/pending.ts';
import type { RequestContext } from '../requests/responder.ts';
import type { ChannelMessages } from './messages.ts';

/** The size of the values in one event, unless it has a single larger value. See `EVENT_BYTES`. */
const PART_BYTES_MAX = 3900;
/** The parts of the limits on pending requests that the sends of one client, and of all, may use. */
const CLIENT_SHARE = 1 / 4;
const TOTAL_SHARE = 1 / 2;

/** The time for which the reply to a `lazy` send waits to share a message with others. */
export const LAZY_REPLY_MS = 40;

const OK: Reply = { ok: true };
const BACKLOG_FULL = errorReply(
  'BUSY',
  'too many messages are waiting to be published on this node; wait for replies and retry',
);

/**
 * Handles `channel.send`. The reply waits until the messages are published, which is a sender's
 * backpressure. Sends get only a share of the pending requests, so a flood leaves room for others.
 */
export class ChannelSends {
  readonly #context: RequestContext;
  /** The share that each client uses, by routing ID. A client without waiting sends has no entry. */
  readonly #usage = new Map<string, { count: number; share: number }>();
  #totalShare = 0;
  readonly #published: PendingRequest[] = [];
  readonly #lazyTimer: Timer;

  constructor(context: RequestContext) {
    this.#context = context;
    this.#lazyTimer = new Timer(context.clock, () => this.#replyToPublished());
  }

  stop(): void {
    this.#lazyTimer.stop();
  }

  handle(pending: PendingRequest): void {
    const { limits, responder, serviceMetrics } = this.#context;
    const request = pending.request as Request;
    const parsed = parseOperation<'channel.send'>(request, limits);
    if ('ok' in parsed) return void responder.reply(pending, parsed);
    const key = pending.requester.kind === 'client' ? pending.requester.key : '';
    const usage = this.#usage.get(key) ?? { count: 0, share: 0 };
    if (usage.share >= CLIENT_SHARE || this.#totalShare >= TOTAL_SHARE)
      return void responder.reply(pending, BACKLOG_FULL);
    const share = Math.max(1 / limits.pendingRequests, pending.bytes / limits.pendingBytes);
    const count = (delta: 1 | -1): void => {
      usage.count += delta;
      usage.share += delta * share;
      this.#totalShare += delta * share;
    };
    count(1);
    this.#usage.set(key, usage);
    const { channel, values, sender, number, moved, lazy } = parsed;
    const valueCount = values.length;
    const onPublished = (): void => {
      count(-1);
      if (usage.count === 0) this.#usage.delete(key);
      serviceMetrics?.countChannelMessages(valueCount, pending.bytes);
      this.#published.push(pending);
      if (!lazy) this.#replyToPublished();
      else if (!this.#lazyTimer.isPending) this.#lazyTimer.start(LAZY_REPLY_MS);
    };
    const parts = toParts(request.args.get('values') as Raw, values);
    const messages = { channel, parts, sender, number, moved };
    this.#context.publish({ messages, onPublished });
  }

  #replyToPublished(): void {
    const { responder, replies } = this.#context;
    for (const pending of this.#published.splice(0)) responder.reply(pending, OK);
    replies.flush();
  }
}

/** @param list The encoded list of `values`. */
function toParts(list: Raw, values: readonly Span[]): ChannelMessages['parts'] {
  if (values.length === 1 || list.bytes.length <= PART_BYTES_MAX)
    return [{ values: list.bytes, count: values.length }];
  return partitionBySize(values, PART_BYTES_MAX, ({ length }) => length).map((part) => {
    const { source, start } = part[0] as Span;
    const encoded = source.subarray(start, (part.at(-1) as Span).end);
    return { values: Buffer.concat([listHeader(part.length), encoded]), count: part.length };
  });
}
