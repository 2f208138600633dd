import { packFrames } from '../../protocol/client/multi-request.ts';
import {
  type ErrorReply,
  encodeReply,
  type Reply,
  type RequestId,
} from '../../protocol/client/request.ts';
import { encodeForwardReply } from '../../protocol/peer/envelope.ts';
import type { ForwardedItem } from '../../protocol/peer/forwarded-batch.ts';
import type { NodeId } from '../../raft/types.ts';
import type { ClientRoute } from '../../transport/network.ts';
import { type Logger, rateLimited } from '../../util/logger.ts';
import type { ServiceContext } from '../context.ts';
import { Marks } from './marks.ts';

/** The source of a request: a client of this node, or a node that forwarded it. */
export type Requester = ClientRequester | NodeRequester;

export type ClientRequester = {
  readonly kind: 'client';
  readonly client: ClientRoute;
  /** Replies with the same key share a message. Multi-request frames have a separate key. */
  readonly key: string;
  /**
   * The replies held for a REQ socket, which expects exactly one reply message per request message.
   * Null for other socket types.
   */
  readonly reqSocketReplies: {
    remaining: number;
    bytes: number;
    readonly frames: Uint8Array[];
  } | null;
  /** True if the client sent a multi-request frame, and so gets multi-reply frames. */
  readonly isMultiRequest: boolean;
};

/** A forwarding node, with its internal ID for the first request of a consecutive batch. */
export type NodeRequester = {
  readonly kind: 'node';
  readonly node: NodeId;
  readonly internalId: number;
};

type ReplyBufferContext = Pick<ServiceContext, 'network' | 'identity' | 'logger' | 'clock'> & {
  readonly connectedPeers: ReadonlySet<NodeId>;
};

/**
 * The maximum number of messages kept for a node whose link is down or full. Further replies are
 * dropped, and their requests time out on that node with the outcome `unknown`.
 */
const RETRY_QUEUE_MAX = 256;
/** The maximum size of those messages, and of the replies to other nodes from one event. */
const NODE_BYTES_MAX = 64 << 20;

/** A client's replies are sent early at this size, so that they count toward its limit. */
const CLIENT_MESSAGE_BYTES = 1 << 20;

/**
 * The limit on the replies that wait for the rest of a REQ socket's message, such as a waiting take.
 * Beyond it, a message that has `HELD_MESSAGE_BYTES` of replies gets no further results.
 */
const HELD_BYTES_MAX = 64 << 20;
const HELD_MESSAGE_BYTES = 64 << 10;

type ClientReplies = Pick<ClientRequester, 'client' | 'isMultiRequest'> & {
  readonly frames: Uint8Array[];
  bytes: number;
};

/**
 * Buffers the replies produced while one event is handled, so that each client or node gets them in
 * one message. A message costs far more than an additional frame.
 */
export class ReplyBuffer {
  readonly marks: Marks;
  readonly #context: ReplyBufferContext;
  readonly #toClients = new Map<string, ClientReplies>();
  readonly #toNodes = new Map<NodeId, ForwardedItem[]>();
  readonly #retryQueues = new Map<NodeId, (readonly Uint8Array[])[]>();
  /** The size of the replies in `#toNodes`. */
  #nodeBytes = 0;
  /** The size of the replies that are held for all REQ sockets. */
  #heldBytes = 0;
  readonly #logger: Logger;

  constructor(context: ReplyBufferContext) {
    this.#context = context;
    this.marks = new Marks(context.clock);
    this.#logger = rateLimited(context.logger, { by: ['peer'], now: context.clock.now });
  }

  /** Encodes and buffers a reply, and returns its size in bytes. */
  reply(
    requester: Requester,
    id: RequestId | null,
    reply: Reply | ErrorReply,
    position = 0,
  ): number {
    const frame = encodeReply(id, reply);
    this.addEncoded(requester, frame, 1, position);
    return frame.length;
  }

  /**
   * Buffers an encoded reply to the request at `position`. For a multi-request client, `frame` may
   * hold `count` replies.
   */
  addEncoded(requester: Requester, frame: Uint8Array, count = 1, position = 0): void {
    if (requester.kind === 'node') {
      const items = this.#toNodes.get(requester.node);
      this.#nodeBytes += frame.length;
      const item = { internalId: requester.internalId + position, frame };
      if (items) items.push(item);
      else this.#toNodes.set(requester.node, [item]);
      return;
    }
    const { client, isMultiRequest, key, reqSocketReplies } = requester;
    if (reqSocketReplies) {
      reqSocketReplies.frames.push(frame);
      reqSocketReplies.bytes += frame.length;
      reqSocketReplies.remaining -= count;
      this.#heldBytes += frame.length;
      if (reqSocketReplies.remaining === 0) {
        this.#heldBytes -= reqSocketReplies.bytes;
        this.#sendToClient({ client, isMultiRequest, ...reqSocketReplies });
      }
      return;
    }
    let buffered = this.#toClients.get(key);
    if (buffered) {
      buffered.frames.push(frame);
      buffered.bytes += frame.length;
    } else {
      buffered = { client, isMultiRequest, frames: [frame], bytes: frame.length };
      this.#toClients.set(key, buffered);
    }
    if (buffered.bytes < CLIENT_MESSAGE_BYTES) return;
    this.#toClients.delete(key);
    this.#sendToClient(buffered);
  }

  /**
   * Returns true if the request must be rejected, because the requester has too much unread.
   * @param resultBytes the size of the request's result, if that is known to be large.
   */
  isSlowConsumer(requester: Requester, resultBytes = 0): boolean {
    if (requester.kind === 'node') return this.#nodeBytes >= NODE_BYTES_MAX;
    const { client, key, reqSocketReplies: held } = requester;
    if (held && this.#heldBytes >= HELD_BYTES_MAX) {
      // The reply that completes a message is not held.
      const addedBytes = held.remaining > 1 ? resultBytes : 0;
      if (held.bytes + addedBytes >= HELD_MESSAGE_BYTES) return true;
    }
    const unsent = held ?? (resultBytes > 0 ? this.#toClients.get(key) : null);
    return this.#context.network.isSlowClient?.(client, unsent?.bytes ?? 0, resultBytes) === true;
  }

  #sendToClient({ client, isMultiRequest, frames, bytes }: ClientReplies): void {
    this.marks.onSent(client, bytes);
    this.#context.network.toClient(client, isMultiRequest ? packFrames(frames) : frames);
  }

  /** True while replies are waiting for space on a connected link, so `flush` should be retried. */
  get hasBacklog(): boolean {
    return (
      this.#retryQueues.size > 0 &&
      [...this.#retryQueues.keys()].some((node) => this.#context.connectedPeers.has(node))
    );
  }

  /** Retries the messages that could not be sent earlier, and sends all buffered replies. */
  flush(): void {
    if (this.#retryQueues.size > 0) {
      for (const node of this.#context.connectedPeers) this.#resend(node);
    }
    // This runs after every event, and usually there is nothing to send.
    if (this.#toClients.size === 0 && this.#toNodes.size === 0) return;
    for (const buffered of this.#toClients.values()) this.#sendToClient(buffered);
    this.#toClients.clear();
    for (const [node, items] of this.#toNodes) {
      for (const frames of encodeForwardReply(items, node, this.#context.identity)) {
        this.send(node, frames);
      }
    }
    this.#toNodes.clear();
    this.#nodeBytes = 0;
  }

  #resend(node: NodeId): void {
    const queue = this.#retryQueues.get(node);
    if (!queue) return;
    const firstFailed = queue.findIndex((frames) => !this.#context.network.toPeer(node, frames));
    if (firstFailed === -1) this.#retryQueues.delete(node);
    else queue.splice(0, firstFailed);
  }

  /**
   * Sends a message to a node, or queues it for a retry. A node's request can arrive before this
   * node's link to it is up.
   */
  send(node: NodeId, frames: readonly Uint8Array[]): void {
    if (this.#context.network.toPeer(node, frames)) return;
    const queue = this.#retryQueues.getOrInsert(node, []);
    const hasRoom =
      queue.length < RETRY_QUEUE_MAX &&
      queue.flat().reduce((bytes, { length }) => bytes + length, 0) < NODE_BYTES_MAX;
    if (hasRoom) queue.push(frames);
    else this.#logger.warn('reply.undelivered', { reason: 'peer', peer: node });
  }
}
