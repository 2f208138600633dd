import { type ErrorReply, errorReply } from '../../protocol/client/request.ts';
import { encodeForward } from '../../protocol/peer/envelope.ts';
import type { ForwardedItem } from '../../protocol/peer/forwarded-batch.ts';
import type { NodeId } from '../../raft/types.ts';
import { notLeader } from './errors.ts';
import type { PendingRequest } from './pending.ts';
import type { RequestContext } from './responder.ts';

/** How long what was forwarded to a leader that leads no more waits for its word, in ms. */
const GRACE_MS = 150;

/**
 * What only the leader may do goes on to it. `Answers` hands over what it says to that. What was forwarded to us
 * already is not forwarded again: whoever sent it hears who leads.
 */
export function forward(context: RequestContext, batches: readonly PendingRequest[]): void {
  const { responder, identity, network } = context;
  const view = context.getStatus();
  const leader = view?.leader ?? null;
  const sent: PendingRequest[] = [];
  const requests: ForwardedItem[] = [];
  for (const pending of batches) {
    if (leader === null || pending.requester.kind === 'node') {
      responder.reply(pending, notLeader(view, leader));
      continue;
    }
    pending.forwardedTo = leader;
    sent.push(pending);
    for (let position = 0; position < pending.count; position += 1) {
      if (pending.idAt(position) === null) continue;
      requests.push({ internalId: pending.internalId + position, frame: pending.frame(position) });
    }
  }
  if (leader === null || sent.length === 0) return;
  const messages = encodeForward(requests, leader, identity);
  const firstFailed = messages.findIndex((frames) => !network.toPeer(leader, frames));
  if (firstFailed === -1) return;
  // of several messages some may have left this node
  const error = firstFailed === 0 ? sendFailed(context, leader) : connectionLost(leader);
  for (const pending of sent) responder.reply(pending, error);
}

/** What is for the leader has not left this node. */
export function sendFailed({ connectedPeers }: RequestContext, leader: NodeId): ErrorReply {
  return connectedPeers.has(leader)
    ? errorReply('BUSY', `more is on its way to server ${leader}, which leads, than may be`)
    : errorReply('NO_LEADER', `server ${leader}, which leads, cannot be reached`);
}

/**
 * The leader that these were forwarded to leads no more. If it lives it knows what became of them,
 * and says so at once; of a transfer only when it has heard the next leader.
 */
export function shortenForwardDeadlines({ clock, pending }: RequestContext, node: NodeId): void {
  const deadline = clock.now() + GRACE_MS;
  for (const forwarded of pending.filter(({ forwardedTo }) => forwardedTo === node)) {
    if (forwarded.kind !== 'transfer') forwarded.deadline = Math.min(forwarded.deadline, deadline);
  }
}

/** Mail to or from `node` may be lost. */
export function failForwardedTo({ responder, pending }: RequestContext, node: NodeId): void {
  for (const forwarded of pending.filter(({ forwardedTo }) => forwardedTo === node)) {
    responder.reply(forwarded, connectionLost(node));
  }
}

/** What is known of a request whose time is up. */
export function deadlineExceeded(
  { forwardedTo, request }: PendingRequest,
  leader: NodeId | null,
): ErrorReply {
  if (forwardedTo !== null && forwardedTo !== leader) return connectionLost(forwardedTo);
  return errorReply('TIMEOUT', `not done within ${request.timeoutMs} ms; it may yet be`);
}

function connectionLost(node: NodeId): ErrorReply {
  return errorReply('LEADERSHIP_LOST', `contact with server ${node} was lost: it may be done`);
}
