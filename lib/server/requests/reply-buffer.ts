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
import type { ServiceWorld } from '../context.ts';

/** Who asked: a client of this node, or a node that forwarded a client's request to us. */
export type Asker = AskingClient | AskingNode;

export type AskingClient = {
  readonly kind: 'client';
  readonly client: ClientRoute;
  /** Replies to one client travel together, those that are packed by themselves. */
  readonly key: string;
  /** A REQ socket takes one message for each it sent: replies wait until all of them are there. */
  readonly together: { awaited: number; readonly frames: Uint8Array[] } | null;
  /** It sent several requests in a frame, and gets its replies so. */
  readonly isPacking: boolean;
};

/** `token` is what it calls the first of its requests that wait together; the next numbers are those behind it. */
export type AskingNode = { readonly kind: 'node'; readonly node: NodeId; readonly token: number };

type RepliesWorld = Pick<ServiceWorld, 'network' | 'identity'> & {
  readonly linked: ReadonlySet<NodeId>;
};

/**
 * Messages kept for a node while there is no link to it, or no room in that. Of what is beyond, those who wait at that node
 * hear that the outcome is unknown, when their time is up.
 */
const KEPT_MAX = 256;

type Sent = Pick<AskingClient, 'client' | 'isPacking'> & { readonly frames: Uint8Array[] };

/**
 * Replies on their way out, gathered while one event of the loop is worked on, so that one message
 * carries all that a client or a node gets from it: a message costs far more than a frame.
 */
export class Replies {
  readonly #world: RepliesWorld;
  readonly #toClients = new Map<string, Sent>();
  readonly #toNodes = new Map<NodeId, ForwardedItem[]>();
  readonly #kept = new Map<NodeId, (readonly Uint8Array[])[]>();

  constructor(world: RepliesWorld) {
    this.#world = world;
  }

  /** @returns the bytes of the reply. */
  reply(asker: Asker, id: RequestId | null, reply: Reply | ErrorReply, place = 0): number {
    const frame = encodeReply(id, reply);
    this.pass(asker, frame, 1, place);
    return frame.length;
  }

  /** Hands over the reply to the request at `place` as it is, or `count` of them to a client that packs. */
  pass(asker: Asker, frame: Uint8Array, count = 1, place = 0): void {
    if (asker.kind === 'node') {
      const answers = this.#toNodes.get(asker.node);
      const answer = { internalId: asker.token + place, frame };
      if (answers) answers.push(answer);
      else this.#toNodes.set(asker.node, [answer]);
      return;
    }
    const { client, isPacking, key, together } = asker;
    if (together) {
      together.frames.push(frame);
      together.awaited -= count;
      if (together.awaited === 0) this.#toClient({ client, isPacking, frames: together.frames });
      return;
    }
    const gathered = this.#toClients.get(key);
    if (gathered) gathered.frames.push(frame);
    else this.#toClients.set(key, { client, isPacking, frames: [frame] });
  }

  #toClient({ client, isPacking, frames }: Sent): void {
    this.#world.network.toClient(client, isPacking ? packFrames(frames) : frames);
  }

  /** True while something waits for room in a link: try again soon. */
  get isHeld(): boolean {
    return (
      this.#kept.size > 0 && [...this.#kept.keys()].some((node) => this.#world.linked.has(node))
    );
  }

  /** Sends all that was gathered, and what found no room before. */
  flush(): void {
    if (this.#kept.size > 0) for (const node of this.#world.linked) this.#resend(node);
    // mostly there is nothing: this is called after every event
    if (this.#toClients.size === 0 && this.#toNodes.size === 0) return;
    for (const gathered of this.#toClients.values()) this.#toClient(gathered);
    this.#toClients.clear();
    for (const [node, answers] of this.#toNodes) {
      for (const frames of encodeForwardReply(answers, node, this.#world.identity))
        this.send(node, frames);
    }
    this.#toNodes.clear();
  }

  #resend(node: NodeId): void {
    const kept = this.#kept.get(node);
    if (!kept) return;
    const first = kept.findIndex((frames) => !this.#world.network.toPeer(node, frames));
    if (first === -1) this.#kept.delete(node);
    else kept.splice(0, first);
  }

  /** Mail may arrive over one link before the link back is up, so an answer may have to wait. */
  send(node: NodeId, frames: readonly Uint8Array[]): void {
    if (this.#world.network.toPeer(node, frames)) return;
    const kept = this.#kept.get(node) ?? [];
    if (kept.length < KEPT_MAX) kept.push(frames);
    this.#kept.set(node, kept);
  }
}
