import type { NodeSocket, NodeSocketListener } from '../../../lib/client/platform/platform.ts';
import { splitMaps } from '../../../lib/protocol/client/multi-request.ts';
import { decodeReply } from '../../../lib/protocol/client/request.ts';
import { unpackMap } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { scanMap } from '../../../lib/protocol/msgpack/scan.ts';
import type { NodeId } from '../../../lib/raft/types.ts';
import { countBytes } from '../../../lib/sim/env/network.ts';
import type { ReplyFields } from '../../../lib/sim/history/operation.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import type { KvRequest } from '../history/kv-request.ts';
import type { ExternalAttempt } from '../workloads/clients.ts';
import type { LibraryContext } from './context.ts';
import { ClientLink, type LinkOwner } from './link.ts';

export type SocketOwner = LinkOwner & {
  readonly sim: LibraryContext;
  /** Replaces a node's default, which is longer than a run. */
  readonly sessionTtlMs: number;
  /** Returns true to lose one request, as when a follower forwards it over a broken link. */
  dropsRequest(request: KvRequest): boolean;
  onRequest(request: KvRequest): void;
  onReply(request: KvRequest, reply: ReplyFields, sentAt: number): void;
};

type SentRequest = {
  readonly clientId: unknown;
  readonly request: KvRequest;
  readonly attempt: ExternalAttempt;
  readonly sentAt: number;
};

/**
 * The DEALER socket of a client library. It records each attempt of a request in the history of the
 * run. A log entry is matched to its attempt by ID, so the socket substitutes IDs that are unique.
 */
export class SimNodeSocket implements NodeSocket {
  readonly openError = null;
  readonly #owner: SocketOwner;
  readonly #node: NodeId;
  readonly #listener: NodeSocketListener;
  readonly #link: ClientLink;
  readonly #unanswered = new Map<unknown, SentRequest>();
  #hasTaken = false;
  #route: { readonly epoch: number; readonly id: Buffer } | null = null;

  constructor(owner: SocketOwner, name: string, node: NodeId, listener: NodeSocketListener) {
    this.#owner = owner;
    this.#node = node;
    this.#listener = listener;
    this.#link = new ClientLink(owner, name, node, (up) => {
      if (this.#route?.epoch !== this.#link.epoch) this.#reportDisconnect();
      listener.onStateChange(up);
    });
  }

  get up(): boolean {
    return this.#link.up;
  }

  async send(frames: Uint8Array[]): Promise<void> {
    const { epoch } = this.#link;
    if (epoch === null || !this.#owner.host.isAlive) throw new Error('the connection is down');
    const { network } = this.#owner.sim;
    if (this.#route?.epoch !== epoch) {
      this.#reportDisconnect();
      this.#route = { epoch, id: network.addRoute((replies) => this.#onReplies(epoch, replies)) };
    }
    const requests: KvRequest[] = [];
    const message = {
      client: { route: this.#route.id, envelope: [] },
      frames: frames
        .map((frame) => Buffer.concat(splitMaps(frame).map((map) => this.#record(map, requests))))
        .filter(({ length }) => length > 0),
    };
    if (message.frames.length > 0)
      this.#link.sendToNode(
        (onRead) => network.deliverRequest(this.#node, message, onRead),
        countBytes(frames),
      );
    for (const request of requests) this.#owner.onRequest(request);
  }

  #record(frame: Uint8Array, requests: KvRequest[]): Buffer {
    const { sim, sessionTtlMs, host } = this.#owner;
    const fields = unpackMap(frame);
    invariant(typeof fields !== 'string', `the client library sent an invalid request: ${fields}`);
    const { id: clientId, timeout: _, ...own } = fields;
    const extra = own['op'] === 'session.open' ? { ttl: sessionTtlMs } : {};
    const request = { ...own, ...extra } as KvRequest;
    const attempt = sim.clients.recordAttempt(host.id, this.#node, request);
    this.#unanswered.set(attempt.id, { clientId, request, attempt, sentAt: sim.eventQueue.now });
    requests.push(request);
    if (this.#owner.dropsRequest(request)) return Buffer.alloc(0);
    this.#hasTaken ||= request.op === 'queue.take';
    return withFields(frame, { id: attempt.id, ...extra });
  }

  #onReplies(epoch: number, frames: readonly Uint8Array[]): void {
    if (this.#link.epoch !== epoch) return;
    this.#link.sendToClient(() => {
      const restored = frames.map((frame) =>
        Buffer.concat(splitMaps(frame).map((map) => this.#restore(map))),
      );
      this.#listener.onMessage(restored);
    }, countBytes(frames));
  }

  #restore(frame: Uint8Array): Buffer {
    const decoded = decodeReply(frame);
    invariant(typeof decoded !== 'string', `n${this.#node} sent an invalid reply: ${decoded}`);
    const { id, reply } = decoded;
    const sent = this.#unanswered.get(id);
    invariant(sent !== undefined, `request ${id} received two replies`);
    this.#unanswered.delete(id);
    sent.attempt.onReply(reply);
    if (reply.ok && !reply['skipped']) this.#owner.onReply(sent.request, reply, sent.sentAt);
    return withFields(frame, { id: sent.clientId });
  }

  redial(): void {
    const problem = `n${this.#node} rejected a client as unauthorized, but it has permission`;
    this.#owner.sim.fail(new Error(problem));
  }

  /** Simulated host names never move. */
  checkAddress(): void {}

  async close(): Promise<void> {
    this.#reportDisconnect();
    this.#link.close();
  }

  /** Gives the node the empty message that ZeroMQ would. It matters only to a parked take. */
  #reportDisconnect(): void {
    const [route, { network, eventQueue, plan }] = [this.#route, this.#owner.sim];
    if (route === null || !this.#hasTaken) return;
    this.#route = null;
    const message = { client: { route: route.id, envelope: [] }, frames: [Buffer.alloc(0)] };
    const deliver = (onRead = () => {}): void =>
      network.deliverRequest(this.#node, message, onRead);
    if (this.#link.epoch === route.epoch) this.#link.sendToNode(deliver);
    else eventQueue.after(plan.network.delayMs, () => deliver());
  }
}

/** The other fields keep their bytes and their order, so that the fast paths still apply. */
function withFields(frame: Uint8Array, changes: object): Buffer {
  const fields = scanMap(frame);
  invariant(typeof fields !== 'string', `cannot read a frame of the client library: ${fields}`);
  return pack({ ...Object.fromEntries(fields), ...changes });
}
