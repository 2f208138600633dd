import { type ErrorReply, errorReply } from '../../protocol/client/request.ts';
import { encodeForward } from '../../protocol/peer/envelope.ts';
import type { ForwardedItem } from '../../protocol/peer/forwarded-batch.ts';
import type { NodeId } from '../../raft/types.ts';
import { notLeader } from './errors.ts';
import type { PendingRequest } from './pending.ts';
import type { RequestContext } from './responder.ts';

/** After a leader change, forwarded requests wait this long for the old leader's reply. */
const OLD_LEADER_GRACE_MS = 150;

/**
 * Forwards requests to the leader; the `RequestResponder` relays its replies. A request is forwarded at
 * most once, so one that came from another node gets `NOT_LEADER` instead.
 */
export function forward(context: RequestContext, pendingRequests: readonly PendingRequest[]): void {
  const { responder, identity, network } = context;
  const status = context.getStatus();
  const leader = status?.leader ?? null;
  const sent: PendingRequest[] = [];
  const items: ForwardedItem[] = [];
  for (const pending of pendingRequests) {
    if (leader === null || pending.requester.kind === 'node') {
      responder.reply(pending, notLeader(context, leader));
      continue;
    }
    pending.forwardedTo = leader;
    sent.push(pending);
    for (let position = 0; position < pending.count; position += 1) {
      if (pending.idAt(position) === null) continue;
      items.push({ internalId: pending.internalId + position, frame: pending.frame(position) });
    }
  }
  if (leader === null || sent.length === 0) return;
  const messages = encodeForward(items, leader, identity);
  const firstFailed = messages.findIndex((frames) => !network.toPeer(leader, frames));
  if (firstFailed === -1) return;
  // If an earlier message was sent, some requests may reach the leader, so the outcome is unknown.
  const error = firstFailed === 0 ? sendFailed(context, leader) : connectionLost(leader);
  for (const pending of sent) responder.reply(pending, error);
}

/** Returns the error for a request that could not be sent to the leader, and so had no effect. */
export function sendFailed({ connectedPeers }: RequestContext, leader: NodeId): ErrorReply {
  return connectedPeers.has(leader)
    ? errorReply(
        'BUSY',
        `cannot forward the request to the leader (node ${leader}): the send queue is full; ` +
          'retry with backoff',
      )
    : errorReply('NO_LEADER', `cannot reach the leader (node ${leader}); retry shortly`);
}

/**
 * Shortens the deadlines of requests that were forwarded to a node that is no longer the leader. If
 * that node is alive, it reports their outcomes promptly. Transfers keep their deadline, because
 * the old leader replies only after it has heard from the new one.
 */
export function shortenForwardDeadlines({ clock, pending }: RequestContext, node: NodeId): void {
  const deadline = clock.now() + OLD_LEADER_GRACE_MS;
  for (const forwarded of pending.filter(({ forwardedTo }) => forwardedTo === node)) {
    if (forwarded.kind !== 'transfer') forwarded.deadline = Math.min(forwarded.deadline, deadline);
  }
}

/** Fails the requests that were forwarded to `node`, because messages to or from it may be lost. */
export function failForwardedTo({ responder, pending }: RequestContext, node: NodeId): void {
  for (const forwarded of pending.filter(({ forwardedTo }) => forwardedTo === node)) {
    responder.reply(forwarded, connectionLost(node));
  }
}

/** Returns the error for a request whose deadline has passed. */
export function deadlineExceeded(
  { forwardedTo, request }: PendingRequest,
  leader: NodeId | null,
): ErrorReply {
  if (forwardedTo !== null && forwardedTo !== leader) return connectionLost(forwardedTo);
  return errorReply(
    'TIMEOUT',
    `request timed out after ${request.timeoutMs} ms; it may still take effect`,
  );
}

function connectionLost(node: NodeId): ErrorReply {
  return errorReply(
    'LEADERSHIP_LOST',
    `lost contact with the leader (node ${node}); the request may still take effect`,
  );
}
