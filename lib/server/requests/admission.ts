import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import {
  decodeRequest,
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
  type RequestId,
} from '../../protocol/client/request.ts';
import type { Forward } from '../../protocol/peer/envelope.ts';
import type { ReceivedForwardedItem } from '../../protocol/peer/forwarded-batch.ts';
import type { ClientMessage, ClientRoute } from '../../transport/network.ts';
import type { AdminRequests } from './admin.ts';
import { handleLocalQuery } from './local-queries.ts';
import type { PendingRequest, RequestKind } from './pending.ts';
import type { Requester } from './reply-buffer.ts';
import type { RequestContext } from './responder.ts';
import { type FramePart, recoverId, splitForwarded, splitFrame } from './split-requests.ts';
import { Authorizer, checkClusterId, classifyRequest } from './validate.ts';

/**
 * Takes messages apart into the requests that they bring, and lets in what may wait here. All else is answered at once:
 * what is refused, and what any node knows about itself.
 */
export class Admission {
  readonly #context: RequestContext;
  readonly #authorizer: Authorizer;
  readonly #admin: Pick<AdminRequests, 'isTransferring'>;
  /** True once this node takes nothing new. */
  isClosing = false;

  constructor(context: RequestContext, admin: Pick<AdminRequests, 'isTransferring'>) {
    this.#context = context;
    this.#authorizer = new Authorizer(context);
    this.#admin = admin;
  }

  fromClient({ client, frames }: ClientMessage): readonly PendingRequest[] {
    const parts = frames.flatMap((frame) => splitFrame(this.#context, frame));
    const count = countRequests(parts);
    return this.#admitAll(parts, createRequester(client, count, count > frames.length), []);
  }

  /**
   * Requests that another node forwarded, because we lead as far as it knows. What it calls by numbers one behind the
   * other came side by side, and stays so.
   */
  fromNode({ from: node, items: requests }: Forward): readonly PendingRequest[] {
    const admitted: PendingRequest[] = [];
    for (let i = 0; i < requests.length; ) {
      const { internalId } = requests[i] as ReceivedForwardedItem;
      const frames: Uint8Array[] = [];
      for (; requests[i]?.internalId === internalId + frames.length; i += 1) {
        frames.push((requests[i] as ReceivedForwardedItem).frame);
      }
      this.#admitAll(
        splitForwarded(this.#context, frames),
        { kind: 'node', node, token: internalId },
        admitted,
      );
    }
    return admitted;
  }

  /** A run is taken as a whole, if nothing can be said against any of it; else each of its requests by itself. */
  #admitAll(
    parts: readonly FramePart[],
    first: Requester,
    admitted: PendingRequest[],
  ): PendingRequest[] {
    let position = 0;
    for (const part of parts) {
      const requester = first.kind === 'node' ? { ...first, token: first.token + position } : first;
      if (part instanceof Uint8Array) this.#admit(part, requester, admitted);
      else if (!(part instanceof FastPathBatch)) this.#reply(requester, part.id, '', part.refusal);
      else if (this.#canAdmitBatch(part, requester)) {
        admitted.push(this.#add(requester, part, part.op === 'get' ? 'read' : 'write'));
      } else this.#admitAll(part.requests, requester, admitted);
      position += countRequests([part]);
    }
    return admitted;
  }

  #add(requester: Requester, request: Request | FastPathBatch, kind: RequestKind): PendingRequest {
    return this.#context.pending.add(requester, request, kind, this.#context.clock.now());
  }

  #canAdmitBatch(batch: FastPathBatch, requester: Requester): boolean {
    const { ids, bytes, op, clusterId, isInSession } = batch;
    const { stateMachine } = this.#context;
    const view = this.#context.getStatus();
    const visitor = requester.kind === 'client' && requester.client.principal;
    const request = { op, history: clusterId, session: isInSession ? 1 : null };
    try {
      return (
        stateMachine.keys !== undefined &&
        this.#context.pending.hasCapacity(ids.length, bytes) &&
        !this.#isShuttingDownFor(requester) &&
        (!visitor || this.#authorizer.isAllowed(visitor, op)) &&
        (view === null || checkClusterId(request, view) === null)
      );
    } catch {
      // `#take` repeats these checks for each request, and reports the exception.
      return false;
    }
  }

  #admit(frame: Uint8Array, requester: Requester, admitted: PendingRequest[]): void {
    let op: string | null = null;
    try {
      const request = decodeRequest(frame, this.#context.limits);
      if ('refusal' in request) return this.#reply(requester, request.id, '', request.refusal);
      op = request.op;
      const result = this.#check(request, requester);
      if (typeof result === 'string') admitted.push(this.#add(requester, request, result));
      else this.#reply(requester, request.id, op, result);
    } catch (error) {
      this.#reply(
        requester,
        recoverId(frame),
        op ?? '',
        this.#context.exceptions.report(error, op),
      );
    }
  }

  /** Encodes the reply before counting it, so that a reply that cannot be encoded is not counted. */
  #reply(requester: Requester, id: RequestId | null, op: string, reply: Reply | ErrorReply): void {
    this.#context.replies.reply(requester, id, reply);
    if (requester.kind === 'client')
      this.#context.serviceMetrics?.requests.recordReply(op, reply, 0);
  }

  /** What is to be done with a request, or what it is told at once. */
  #check(request: Request, requester: Requester): RequestKind | Reply | ErrorReply {
    const { stateMachine, pending } = this.#context;
    const view = this.#context.getStatus();
    // what another node passes on it has checked
    const visitor = (requester.kind === 'client' && requester.client.principal) || null;
    const reply =
      (visitor && this.#authorizer.check(visitor, request.op)) ??
      (view && checkClusterId(request, view)) ??
      handleLocalQuery(request.op, this.#context, view, visitor);
    if (reply) return reply;
    if (this.#isShuttingDownFor(requester)) {
      return errorReply('SHUTTING_DOWN', 'this node is stopping: ask another');
    }
    if (pending.hasCapacity(1, 0)) return classifyRequest(request, stateMachine, view);
    return errorReply('BUSY', 'this node holds as many requests as it may');
  }

  /** What other nodes forward must not be sent away as if they were stopping, too. */
  #isShuttingDownFor({ kind }: Requester): boolean {
    return this.isClosing && !(kind === 'node' && this.#admin.isTransferring);
  }
}

function countRequests(parts: readonly FramePart[]): number {
  let count = 0;
  for (const part of parts) count += part instanceof FastPathBatch ? part.ids.length : 1;
  return count;
}

/** Whoever sent a message of `awaited` requests. */
function createRequester(
  client: ClientRoute,
  remaining: number,
  isMultiRequest: boolean,
): Requester {
  const key = client.route.toString('latin1') + (isMultiRequest ? '+' : '');
  const reqSocketReplies = client.envelope.length > 0 ? { remaining, frames: [] } : null;
  return { kind: 'client', client, key, reqSocketReplies, isMultiRequest };
}
