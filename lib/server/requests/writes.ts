import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import { type ErrorReply, errorReply } from '../../protocol/client/request.ts';
import type { Proposal } from '../../raft/input.ts';
import type { AcceptedProposals } from '../../raft/output.ts';
import type { Index } from '../../raft/types.ts';
import { type Applied, replyForIndex } from '../../storage/state-machine.ts';
import { StorageError } from '../../util/errors.ts';
import { toSendableReply } from './check-reply.ts';
import type { AnyReply, PendingRequest } from './pending.ts';
import type { RequestContext } from './responder.ts';

/**
 * Proposes writes on the leader. The client gets its reply once this node has applied the write.
 *
 *     propose ─► core ─► assignLogIndexes ─► replicate, commit, apply ─► replyToWrites
 *
 * The writes of one call become consecutive entries, or are all rejected.
 *
 * @param isAhead Whether they overtake admitted writes, which the space guard must continue to count.
 */
export function propose(
  context: RequestContext,
  writes: readonly PendingRequest[],
  isAhead = false,
): void {
  const proposals: Proposal[] = [];
  for (const pending of writes) {
    try {
      proposals.push(createProposal(context, pending));
    } catch (error) {
      context.responder.reply(pending, context.exceptions.report(error, pending.request.op));
    }
  }
  if (!isAhead) context.spaceManager?.guard.onProposed(writes.at(-1)?.internalId ?? 0);
  if (proposals.length === 0) return;
  context.submit({ kind: 'Proposed', proposals });
}

function createProposal({ stateMachine }: RequestContext, pending: PendingRequest): Proposal {
  const { internalId: requestId, request, count } = pending;
  const isBatch = request instanceof FastPathBatch;
  const payloads = isBatch && count > 1 ? request.payloads : { payload: pending.frame(0) };
  // A timed write starts or renews a TTL. Every write in a session renews that session.
  const timed = isBatch ? request.isInSession : stateMachine.logTime?.isTimed(request) === true;
  return timed ? { requestId, ...payloads, timed } : { requestId, ...payloads };
}

export function assignLogIndexes(
  { pending }: RequestContext,
  { requestIds, first }: AcceptedProposals,
): void {
  for (let i = 0; i < requestIds.length;) {
    const write = pending.find(requestIds[i] as number);
    if (write) pending.assignIndex(write, first + i);
    i += write?.count ?? 1;
  }
}

/** Completes the reply to an applied write. It returns null for a take, whose reply may come later. */
type TakeResults = { completeReply(pending: PendingRequest, reply: AnyReply): AnyReply | null };

/** Replies to the requests that are waiting for these applied entries. */
export function replyToWrites(
  context: RequestContext,
  batch: readonly Applied[],
  takes: TakeResults,
): void {
  for (const applied of batch) {
    const end = applied.index + (applied.count ?? 1);
    for (let index = applied.index; index < end;) {
      const pending = context.pending.findFromIndex(index);
      if (pending === null || pending.index >= end) break;
      index = Math.min(end, pending.end);
      const first = Math.max(applied.index, pending.index);
      replyToRange(context, takes, pending, applied, first, index);
    }
  }
}

/** Replies to the requests for the entries from `first` (inclusive) to `end` (exclusive). */
function replyToRange(
  { responder, exceptions, stateMachine }: RequestContext,
  takes: TakeResults,
  pending: PendingRequest,
  applied: Applied,
  first: Index,
  end: Index,
): void {
  const reply = replyForIndex(applied, first);
  const position = first - pending.index;
  // For a retried write in a session, the reply is the cached result of an earlier entry.
  if (
    pending.request instanceof FastPathBatch &&
    reply?.ok &&
    reply['index'] === first &&
    !reply['skipped']
  ) {
    return responder.replyToPuts(pending, position, end - first, reply['rev'] as number);
  }
  try {
    const [{ request }, id] = [pending, pending.idAt(position)];
    if (id === null) return;
    const stored = toSendableReply(reply, id);
    const whole =
      request instanceof FastPathBatch ? stored : stateMachine.completeReply?.(request, stored);
    const complete = takes.completeReply(pending, whole ?? stored);
    if (complete !== null) responder.reply(pending, complete, position, position + 1);
  } catch (error) {
    // Reading the jobs of a take can find a damaged database, which must stop the node.
    if (error instanceof StorageError) throw error;
    const failure = exceptions.reportUnsendable(error, pending.request.op);
    responder.reply(pending, failure, position, position + 1);
  }
}

/**
 * Fails the writes after `commit` when this node loses leadership; they may or may not be committed
 * later. They also give up their log indexes, since another leader's entries may be applied there.
 */
export function failUncommittedWrites(
  { responder, pending }: RequestContext,
  commit: Index,
  error: ErrorReply,
): void {
  for (const write of pending.filter(({ end }) => end > commit + 1)) {
    write.end = Math.max(commit + 1, write.index);
    responder.reply(write, error, write.end - write.index);
  }
}

/** Fails the writes up to index `to`, whose results are unknown because a snapshot covers them. */
export function failWritesInSnapshot({ responder, pending }: RequestContext, to: Index): void {
  for (const write of pending.filter(({ index }) => index > 0 && index <= to)) {
    responder.reply(write, COVERED_BY_SNAPSHOT, 0, Math.min(to + 1, write.end) - write.index);
  }
}

const COVERED_BY_SNAPSHOT = errorReply(
  'LEADERSHIP_LOST',
  'this node lost leadership and then installed a snapshot; the write may have taken effect',
);
