import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import {
  decodeRequest,
  type ErrorReply,
  errorReply,
  isInvalid,
  type Reply,
  type Request,
  type RequestId,
} from '../../protocol/client/request.ts';
import { Span } from '../../protocol/msgpack/span.ts';
import type { Forward } from '../../protocol/peer/envelope.ts';
import type { ReceivedForwardedItem } from '../../protocol/peer/forwarded-batch.ts';
import type { Principal } from '../../transport/authenticator.ts';
import { type ClientMessage, type ClientRoute, toRouteKey } from '../../transport/network.ts';
import type { AdminRequests } from '../requests/admin.ts';
import { isBuiltIn, keepsKeyOrder, metricName } from '../requests/built-in.ts';
import { replyToCheck } from '../requests/consistency-check.ts';
import { SHUTTING_DOWN, UNREAD_REPLIES } from '../requests/errors.ts';
import { handleLocalQuery } from '../requests/local-queries.ts';
import type { PendingRequest, RequestKind } from '../requests/pending.ts';
import type { Requester } from '../requests/reply-buffer.ts';
import { checkReservedName } from '../requests/reserved-operations.ts';
import type { RequestContext } from '../requests/responder.ts';
import { AuditLog } from './audit-log.ts';
import type { MessagePart, WholeMessage } from './intake-queue.ts';
import { HistorySpace } from './job-history.ts';
import { SessionOffers } from './session-offers.ts';
import {
  type FramePart,
  readIds,
  recoverId,
  splitForwarded,
  splitFrames,
} from './split-requests.ts';
import { Authorizer, checkClusterId, classifyRequest } from './validate.ts';

/** A rejected message with more requests than this gets one error, without an ID. */
const REJECTED_IDS_MAX = 64;
const TERM_CHANGED = errorReply(
  'NO_LEADER',
  'an election started while this node was reading the message, so its remaining requests were rejected; retry them',
);
const INTAKE_FULL = errorReply(
  'BUSY',
  'too many unprocessed requests, so this whole message was rejected; wait for replies and retry',
);

/**
 * Splits incoming messages into requests, validates them, and adds them to the pending table.
 * Invalid requests and node-local queries get an immediate reply instead.
 */
export class Admission {
  readonly #context: RequestContext;
  readonly #authorizer: Authorizer;
  readonly #auditLog: AuditLog;
  readonly #offers: SessionOffers;
  readonly #history: HistorySpace;
  readonly #admin: Pick<AdminRequests, 'isTransferring'>;
  /** What the first part of each large message has determined for the others. */
  readonly #firstParts = new WeakMap<
    WholeMessage,
    { requester: Requester; term: number | undefined }
  >();
  /** True once this node has stopped accepting requests. */
  isClosing = false;
  #hasStopped = false;

  constructor(context: RequestContext, admin: Pick<AdminRequests, 'isTransferring'>) {
    this.#context = context;
    this.#authorizer = new Authorizer(context);
    this.#auditLog = new AuditLog(context);
    this.#offers = new SessionOffers(context);
    this.#history = new HistorySpace(context);
    this.#admin = admin;
  }

  /** Call this once the node has stopped. From then on, every request gets `SHUTTING_DOWN`. */
  stop(): void {
    this.#hasStopped = true;
    this.#auditLog.endInterval();
  }

  fromClients(messages: readonly MessagePart[]): readonly PendingRequest[] {
    const admitted: PendingRequest[] = [];
    for (const { client, frames, whole } of messages) {
      if (whole) {
        this.#admitPart({ client, frames }, whole, admitted);
        continue;
      }
      const parts = splitFrames(this.#context, frames);
      const count = countRequests(parts);
      this.#admitAll(parts, createRequester(client, count, count > frames.length), admitted);
    }
    return admitted;
  }

  /**
   * Admits a part of a large message. The writes of a message take effect in order, which only holds
   * within one term: an earlier part may still be on its way to a leader that is elected again.
   */
  #admitPart(
    { client, frames }: ClientMessage,
    whole: WholeMessage,
    admitted: PendingRequest[],
  ): void {
    const term = this.#context.getStatus()?.term;
    const first = this.#firstParts.get(whole) ?? {
      requester: createRequester(client, whole.requestCount, whole.isMultiRequest),
      term,
    };
    this.#firstParts.set(whole, first);
    const parts = splitFrames(this.#context, frames);
    if (term === first.term) return this.#admitAll(parts, first.requester, admitted);
    for (const part of parts) {
      for (const id of idsOf(part)) this.#reply(first.requester, id, '', TERM_CHANGED);
    }
  }

  /**
   * Checks a write that has waited. Meanwhile, its key may have been revoked, its client may have
   * stopped reading, or the disk may have filled up.
   */
  recheckWrite(request: Request, requester: Requester): ErrorReply | null {
    const denial = this.reauthorize(request, requester);
    if (denial) return denial;
    if (this.#context.replies.isSlowConsumer(requester)) return UNREAD_REPLIES;
    return this.#context.spaceManager?.guard.admit(request) ?? null;
  }

  /** Returns the error for a request whose key has lost its role while the request waited, or null. */
  reauthorize(request: Request, requester: Requester): ErrorReply | null {
    const principal = principalOf(requester);
    return principal && this.#authorizer.check(principal, request.op);
  }

  /** This usually replies to a connection that has closed, so the metrics do not count it. */
  rejectEmptyMessage(client: ClientRoute): void {
    const { refusal } = decodeRequest(Buffer.alloc(0)) as { readonly refusal: ErrorReply };
    this.#context.replies.reply(createRequester(client, 1, false), null, refusal);
  }

  /** Rejects a message with little work, because such messages arrive faster than any others. */
  reject({ client, frames }: ClientMessage): void {
    const ids = readIds(frames, REJECTED_IDS_MAX) ?? [null];
    const requester = createRequester(client, ids.length, ids.length > frames.length);
    for (const id of ids) this.#reply(requester, id, '', INTAKE_FULL);
  }

  /**
   * Admits requests that another node forwarded because it considers this node the leader. Requests
   * with consecutive IDs arrived together at that node, so they are kept together.
   */
  fromNode({ from: node, items: requests }: Forward): readonly PendingRequest[] {
    const admitted: PendingRequest[] = [];
    for (let i = 0; i < requests.length;) {
      const { internalId } = requests[i] as ReceivedForwardedItem;
      const frames: Uint8Array[] = [];
      for (; requests[i]?.internalId === internalId + frames.length; i += 1) {
        frames.push((requests[i] as ReceivedForwardedItem).frame);
      }
      this.#admitAll(
        splitForwarded(this.#context, frames),
        { kind: 'node', node, internalId },
        admitted,
      );
    }
    return admitted;
  }

  /** Admits a fast-path batch as a unit if it passes every check, and otherwise one by one. */
  #admitAll(
    parts: readonly FramePart[],
    firstRequester: Requester,
    admitted: PendingRequest[],
  ): void {
    let position = 0;
    for (const part of parts) {
      const requester =
        firstRequester.kind === 'node'
          ? { ...firstRequester, internalId: firstRequester.internalId + position }
          : firstRequester;
      if (part instanceof Uint8Array) this.#admit(part, requester, admitted);
      else if (!(part instanceof FastPathBatch)) this.#reply(requester, part.id, '', part.refusal);
      else if (this.#canAdmitBatch(part, requester)) {
        admitted.push(this.#add(requester, part, part.op === 'get' ? 'read' : 'write'));
      } else this.#admitAll(part.requests, requester, admitted);
      position += requestCountOf(part);
    }
  }

  #add(requester: Requester, request: Request | FastPathBatch, kind: RequestKind): PendingRequest {
    return this.#context.pending.add(requester, request, kind, this.#context.clock.now());
  }

  #canAdmitBatch(batch: FastPathBatch, requester: Requester): boolean {
    const { ids, bytes, op, clusterId, isInSession } = batch;
    const { stateMachine } = this.#context;
    const status = this.#context.getStatus();
    const principal = principalOf(requester);
    const request = { op, history: clusterId, session: isInSession ? 1 : null };
    try {
      return (
        stateMachine.keys !== undefined &&
        (!batch.usesBehind || keepsKeyOrder(stateMachine, status)) &&
        this.#context.pending.hasCapacity(ids.length, bytes) &&
        !this.#isShuttingDownFor(requester) &&
        !this.#context.replies.isSlowConsumer(requester) &&
        (!principal || this.#authorizer.isAllowed(principal, op)) &&
        (status === null || checkClusterId(request, status) === null) &&
        (op === 'get' || this.#context.spaceManager?.guard.admitBatch(batch) !== false)
      );
    } catch {
      // `#admit` repeats these checks for each request, and reports the exception.
      return false;
    }
  }

  #admit(frame: Uint8Array, requester: Requester, admitted: PendingRequest[]): void {
    let op: string | null = null;
    try {
      const { limits, stateMachine } = this.#context;
      const request = decodeRequest(frame, limits, isBuiltIn(stateMachine));
      if (isInvalid(request)) return this.#reply(requester, request.id, '', request.refusal);
      op = request.op;
      const result = this.#check(request, requester);
      if (typeof result !== 'string') return this.#reply(requester, request.id, op, result);
      const accepted = result === 'write' ? this.#history.admit(request) : request;
      if ('ok' in accepted) return this.#reply(requester, request.id, op, accepted);
      // Only the node that received a request knows its client.
      if (requester.kind === 'client') this.#auditLog.record(request, result, requester.client);
      admitted.push(this.#add(requester, accepted, result));
    } catch (error) {
      this.#reply(
        requester,
        recoverId(frame),
        op ?? '',
        this.#context.exceptions.report(error, op),
      );
    }
  }

  /**
   * Encodes the reply before counting it, so that a reply that cannot be encoded is not counted.
   */
  #reply(requester: Requester, id: RequestId | null, op: string, reply: Reply | ErrorReply): void {
    this.#context.replies.reply(requester, id, reply);
    if (requester.kind === 'client') {
      this.#context.serviceMetrics?.requests.recordReply(
        metricName(this.#context.stateMachine, op),
        reply,
        0,
      );
    }
  }

  /** Returns the kind of a request to be queued, or the reply to send immediately. */
  #check(request: Request, requester: Requester): RequestKind | Reply | ErrorReply {
    if (this.#hasStopped) return SHUTTING_DOWN;
    const { stateMachine, pending } = this.#context;
    const status = this.#context.getStatus();
    const principal = principalOf(requester);
    const reply =
      (principal && this.#authorizer.check(principal, request.op)) ??
      (status && checkClusterId(request, status)) ??
      checkReservedName(request, stateMachine) ??
      handleLocalQuery(request.op, this.#context, status, principal);
    if (reply?.ok && request.op === 'digest' && requester.kind === 'node' && stateMachine.digests)
      return replyToCheck(stateMachine);
    if (reply?.ok && request.op === 'status' && requester.kind === 'client') {
      if (hasFlag(request, 'withLimits'))
        return { ...reply, leasesMax: this.#context.limits.leases, keyRole: principal?.role };
      const offer =
        status && !this.isClosing && hasFlag(request, 'withOffer') && this.#offers.create(status);
      const { marks } = this.#context.replies;
      return marks.onStatus(requester.client, request, offer ? { ...reply, ...offer } : reply);
    }
    if (reply) return reply;
    if (this.#isShuttingDownFor(requester)) return SHUTTING_DOWN;
    if (!pending.hasCapacityFor(request)) {
      return errorReply('BUSY', 'too many pending requests on this node; retry with backoff');
    }
    if (this.#context.replies.isSlowConsumer(requester)) return UNREAD_REPLIES;
    return classifyRequest(request, stateMachine, status);
  }

  /**
   * Returns true if the request should be rejected with `SHUTTING_DOWN`. Requests forwarded during
   * or after a leadership transfer are exempt, since their clients would conclude that the
   * forwarding node is shutting down.
   */
  #isShuttingDownFor({ kind }: Requester): boolean {
    if (!this.isClosing || kind === 'client') return this.isClosing;
    return !this.#admin.isTransferring && this.#context.getStatus()?.role === 'leader';
  }
}

function hasFlag({ args }: Request, name: string): boolean {
  const field = args.get(name);
  return field !== undefined && Span.of(field.bytes).readBoolean() === true;
}

function countRequests(parts: readonly FramePart[]): number {
  let count = 0;
  for (const part of parts) count += requestCountOf(part);
  return count;
}

function idsOf(part: FramePart): readonly (RequestId | null)[] {
  if (part instanceof FastPathBatch) return part.ids;
  return [part instanceof Uint8Array ? recoverId(part) : part.id];
}

function requestCountOf(part: FramePart): number {
  return part instanceof FastPathBatch ? part.ids.length : 1;
}

/** Creates the requester for a client message that holds `requestCount` requests. */
function createRequester(
  client: ClientRoute,
  requestCount: number,
  isMultiRequest: boolean,
): Requester {
  const key = toRouteKey(client) + (isMultiRequest ? '+' : '');
  const reqSocketReplies =
    client.envelope.length > 0 ? { remaining: requestCount, bytes: 0, frames: [] } : null;
  return { kind: 'client', client, key, reqSocketReplies, isMultiRequest };
}

/** A forwarded request has none, because the node that received it has already authorized it. */
function principalOf(requester: Requester): Principal | null {
  return (requester.kind === 'client' && requester.client.principal) || null;
}
