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
import type { ServiceContext } from '../context.ts';

/** Who asked: a client of this node, or a node that forwarded a client's request to us. */
export type Requester = ClientRequester | NodeRequester;

export type ClientRequester = {
  readonly kind: 'client';
  readonly client: ClientRoute;
  /** Replies to one client travel together, those that are packed by themselves. */
  readonly key: string;
  /** A REQ socket takes one message for each it sent: replies wait until all of them are there. */
  readonly reqSocketReplies: { remaining: number; readonly frames: Uint8Array[] } | null;
  /** It sent several requests in a frame, and gets its replies so. */
  readonly isMultiRequest: boolean;
};

/** `token` is what it calls the first of its requests that wait together; the next numbers are those behind it. */
export type NodeRequester = {
  readonly kind: 'node';
  readonly node: NodeId;
  readonly token: number;
};

type ReplyBufferContext = Pick<ServiceContext, 'network' | 'identity'> & {
  readonly connectedPeers: ReadonlySet<NodeId>;
};

/**
 * Messages kept for a node while there is no link to it, or no room in that. Of what is beyond, those who wait at that node
 * hear that the outcome is unknown, when their time is up.
 */
const RETRY_QUEUE_MAX = 256;

type ClientReplies = Pick<ClientRequester, 'client' | 'isMultiRequest'> & {
  readonly frames: Uint8Array[];
};

/**
 * Replies on their way out, gathered while one event of the loop is worked on, so that one message
 * carries all that a client or a node gets from it: a message costs far more than a frame.
 */
export class ReplyBuffer {
  readonly #context: ReplyBufferContext;
  readonly #toClients = new Map<string, ClientReplies>();
  readonly #toNodes = new Map<NodeId, ForwardedItem[]>();
  readonly #retryQueues = new Map<NodeId, (readonly Uint8Array[])[]>();

  constructor(context: ReplyBufferContext) {
    this.#context = context;
  }

  /** @returns the bytes of the reply. */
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

  /** Hands over the reply to the request at `place` as it is, or `count` of them to a client that packs. */
  addEncoded(requester: Requester, frame: Uint8Array, count = 1, position = 0): void {
    if (requester.kind === 'node') {
      const items = this.#toNodes.get(requester.node);
      const item = { internalId: requester.token + position, frame };
      if (items) items.push(item);
      else this.#toNodes.set(requester.node, [item]);
      return;
    }
    const { client, isMultiRequest, key, reqSocketReplies } = requester;
    if (reqSocketReplies) {
      reqSocketReplies.frames.push(frame);
      reqSocketReplies.remaining -= count;
      if (reqSocketReplies.remaining === 0)
        this.#sendToClient({ client, isMultiRequest, frames: reqSocketReplies.frames });
      return;
    }
    const buffered = this.#toClients.get(key);
    if (buffered) buffered.frames.push(frame);
    else this.#toClients.set(key, { client, isMultiRequest, frames: [frame] });
  }

  #sendToClient({ client, isMultiRequest, frames }: ClientReplies): void {
    this.#context.network.toClient(client, isMultiRequest ? packFrames(frames) : frames);
  }

  /** True while something waits for room in a link: try again soon. */
  get hasBacklog(): boolean {
    return (
      this.#retryQueues.size > 0 &&
      [...this.#retryQueues.keys()].some((node) => this.#context.connectedPeers.has(node))
    );
  }

  /** Sends all that was gathered, and what found no room before. */
  flush(): void {
    if (this.#retryQueues.size > 0)
      for (const node of this.#context.connectedPeers) this.#resend(node);
    // mostly there is nothing: this is called after every event
    if (this.#toClients.size === 0 && this.#toNodes.size === 0) return;
    for (const buffered of this.#toClients.values()) this.#sendToClient(buffered);
    this.#toClients.clear();
    for (const [node, items] of this.#toNodes) {
      for (const frames of encodeForwardReply(items, node, this.#context.identity))
        this.send(node, frames);
    }
    this.#toNodes.clear();
  }

  #resend(node: NodeId): void {
    const queue = this.#retryQueues.get(node);
    if (!queue) return;
    const first = queue.findIndex((frames) => !this.#context.network.toPeer(node, frames));
    if (first === -1) this.#retryQueues.delete(node);
    else queue.splice(0, first);
  }

  /** Mail may arrive over one link before the link back is up, so an answer may have to wait. */
  send(node: NodeId, frames: readonly Uint8Array[]): void {
    if (this.#context.network.toPeer(node, frames)) return;
    const queue = this.#retryQueues.get(node) ?? [];
    if (queue.length < RETRY_QUEUE_MAX) queue.push(frames);
    this.#retryQueues.set(node, queue);
  }
}
