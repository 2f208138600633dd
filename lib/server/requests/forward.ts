import { type ErrorReply, errorReply } from '../../protocol/client/request.ts';
import { encodeForward } from '../../protocol/peer/envelope.ts';
import type { ForwardedItem } from '../../protocol/peer/forwarded-batch.ts';
import type { NodeId } from '../../raft/types.ts';
import { notLeader } from './errors.ts';
import type { Pending } from './pending.ts';
import type { DeskWorld } from './responder.ts';

/** How long what was forwarded to a leader that leads no more waits for its word, in ms. */
const GRACE_MS = 150;

/**
 * What only the leader may do goes on to it. `Answers` hands over what it says to that. What was forwarded to us
 * already is not forwarded again: whoever sent it hears who leads.
 */
export function forward(world: DeskWorld, all: readonly Pending[]): void {
  const { answers, identity, network } = world;
  const view = world.getStatus();
  const leader = view?.leader ?? null;
  const sent: Pending[] = [];
  const requests: ForwardedItem[] = [];
  for (const pending of all) {
    if (leader === null || pending.asker.kind === 'node') {
      answers.give(pending, notLeader(view, leader));
      continue;
    }
    pending.forwardedTo = leader;
    sent.push(pending);
    for (let place = 0; place < pending.count; place += 1) {
      if (pending.idAt(place) === null) continue;
      requests.push({ internalId: pending.token + place, frame: pending.frame(place) });
    }
  }
  if (leader === null || sent.length === 0) return;
  const messages = encodeForward(requests, leader, identity);
  const refused = messages.findIndex((frames) => !network.toPeer(leader, frames));
  if (refused === -1) return;
  // of several messages some may have left this node
  const refusal = refused === 0 ? notTaken(world, leader) : contactLost(leader);
  for (const pending of sent) answers.give(pending, refusal);
}

/** What is for the leader has not left this node. */
export function notTaken({ linked }: DeskWorld, leader: NodeId): ErrorReply {
  return linked.has(leader)
    ? errorReply('BUSY', `more is on its way to server ${leader}, which leads, than may be`)
    : errorReply('NO_LEADER', `server ${leader}, which leads, cannot be reached`);
}

/**
 * The leader that these were forwarded to leads no more. If it lives it knows what became of them,
 * and says so at once; of a transfer only when it has heard the next leader.
 */
export function doubtLeader({ clock, pending }: DeskWorld, node: NodeId): void {
  const until = clock.now() + GRACE_MS;
  for (const one of pending.filter(({ forwardedTo }) => forwardedTo === node)) {
    if (one.kind !== 'transfer') one.deadline = Math.min(one.deadline, until);
  }
}

/** Mail to or from `node` may be lost. */
export function loseContact({ answers, pending }: DeskWorld, node: NodeId): void {
  for (const one of pending.filter(({ forwardedTo }) => forwardedTo === node)) {
    answers.give(one, contactLost(node));
  }
}

/** What is known of a request whose time is up. */
export function overdue({ forwardedTo, asked }: Pending, leader: NodeId | null): ErrorReply {
  if (forwardedTo !== null && forwardedTo !== leader) return contactLost(forwardedTo);
  return errorReply('TIMEOUT', `not done within ${asked.timeoutMs} ms; it may yet be`);
}

function contactLost(node: NodeId): ErrorReply {
  return errorReply('LEADERSHIP_LOST', `contact with server ${node} was lost: it may be done`);
}
