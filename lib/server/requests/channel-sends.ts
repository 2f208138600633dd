import { type ChannelShare, decodeShare } from '../../protocol/channels.ts';
import { parseOperation } from '../../protocol/client/command.ts';
import { partitionBySize } from '../../protocol/client/multi-request.ts';
import type { ParsedOperation } from '../../protocol/client/operations.ts';
import { errorReply, type Reply, type Request } from '../../protocol/client/request.ts';
import { ListWriter } from '../../protocol/msgpack/map-writer.ts';
import type { Raw } from '../../protocol/msgpack/raw.ts';
import type { Span } from '../../protocol/msgpack/span.ts';
import type { ChannelMessages } from '../channels/messages.ts';
import { PART_BYTES_MAX } from '../channels/paced-port.ts';
import type { Timer } from '../common/timer.ts';
import type { PendingRequest } from './pending.ts';
import type { RequestContext } from './responder.ts';

/** The parts of the limits on pending requests that the sends of one client, and of all, may use. */
const CLIENT_SHARE = 1 / 4;
const TOTAL_SHARE = 1 / 2;

/** The time for which the reply to a `lazy` send waits to share a message with others. */
export const LAZY_REPLY_MS = 40;

const OK: Reply = { ok: true };
const INVALID_OTHERS = errorReply(
  'BAD_REQUEST',
  'channel.send: others must be a list of [channel, count, number, moved] that leaves at least one value for channel',
);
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
    this.#lazyTimer = context.createTimer(() => this.#replyToPublished());
  }

  handle(pending: PendingRequest): void {
    const { limits, responder, serviceMetrics } = this.#context;
    const request = pending.request as Request;
    const parsed = parseOperation<'channel.send'>(request, limits);
    if ('ok' in parsed) return void responder.reply(pending, parsed);
    const messages = toMessages(parsed, request.args.get('values') as Raw);
    if (messages === null) return void responder.reply(pending, INVALID_OTHERS);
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
    const { values, lazy } = parsed;
    const valueCount = values.length;
    const onPublished = (): void => {
      count(-1);
      if (usage.count === 0) this.#usage.delete(key);
      serviceMetrics?.countChannelMessages(valueCount, pending.bytes);
      this.#published.push(pending);
      if (!lazy) this.#replyToPublished();
      else if (!this.#lazyTimer.isPending) this.#lazyTimer.start(LAZY_REPLY_MS);
    };
    this.#context.publish({ messages, onPublished });
  }

  #replyToPublished(): void {
    const { responder, replies } = this.#context;
    for (const pending of this.#published.splice(0)) responder.reply(pending, OK);
    replies.flush();
  }
}

/**
 * Divides the values among the channels of a request. Returns null if `others` is invalid.
 * @param list The encoded list of all values.
 */
function toMessages(
  parsed: ParsedOperation<'channel.send'>,
  list: Raw,
): readonly ChannelMessages[] | null {
  const { channel, values, sender, number, moved, others } = parsed;
  if (others === null && (values.length === 1 || list.bytes.length <= PART_BYTES_MAX))
    return [
      { channel, parts: [{ values: list.bytes, count: values.length }], sender, number, moved },
    ];
  const first = { channel, count: values.length, number, moved };
  const shares: ChannelShare[] = [first];
  for (const item of others ?? []) {
    const share = decodeShare(item);
    if (share === null || share.count >= first.count) return null;
    first.count -= share.count;
    shares.push(share);
  }
  let end = 0;
  return shares.map(({ channel, count, number, moved }) => {
    end += count;
    const own = values.slice(end - count, end);
    const parts =
      count === 1
        ? [toPart(own)]
        : partitionBySize(own, PART_BYTES_MAX, ({ length }) => length).map(toPart);
    return { channel, parts, sender, number, moved };
  });
}

function toPart(values: readonly Span[]): ChannelMessages['parts'][number] {
  const { source, start } = values[0] as Span;
  const encoded = source.subarray(start, (values.at(-1) as Span).end);
  const count = values.length;
  return { values: new ListWriter(count, encoded.length).encoded(encoded).finish(), count };
}
