import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import { type ErrorReply, errorReply } from '../../protocol/client/request.ts';
import type { Proposal } from '../../raft/input.ts';
import type { AcceptedProposals } from '../../raft/output.ts';
import type { Index } from '../../raft/types.ts';
import { type Applied, replyForIndex } from '../../storage/state-machine.ts';
import type { Pending } from './pending.ts';
import type { DeskWorld } from './responder.ts';

/**
 * Writes at the node that leads. Whoever asked hears of them when this very node has applied them.
 *
 *     propose ─► (core) ─► accepted at an index ─► (log, followers, database) ─► applied ─► answered
 *
 * They become entries side by side, or are refused together.
 */
export function propose(world: DeskWorld, writes: readonly Pending[]): void {
  const proposals: Proposal[] = [];
  for (const pending of writes) {
    try {
      proposals.push(createProposal(world, pending));
    } catch (error) {
      world.answers.give(pending, world.exceptions.report(error, pending.asked.op));
    }
  }
  if (proposals.length > 0) world.submit({ kind: 'Proposed', proposals });
}

function createProposal({ machine }: DeskWorld, pending: Pending): Proposal {
  const { token: requestId, asked, count } = pending;
  const isRun = asked instanceof FastPathBatch;
  const payloads = isRun && count > 1 ? asked.payloads : { payload: pending.frame(0) };
  // whether it begins or prolongs the life of something, as every write in a session does
  const timed = isRun ? asked.isInSession : machine.logTime?.isTimed(asked) === true;
  return timed ? { requestId, ...payloads, timed } : { requestId, ...payloads };
}

export function placeWrites(
  { pending }: DeskWorld,
  { requestIds, first }: AcceptedProposals,
): void {
  for (let i = 0; i < requestIds.length; ) {
    const one = pending.find(requestIds[i] as number);
    if (one) pending.place(one, first + i);
    i += one?.count ?? 1;
  }
}

/** Answers whoever waits for one of these entries. */
export function answerWrites(world: DeskWorld, batch: readonly Applied[]): void {
  for (const applied of batch) {
    const end = applied.index + (applied.count ?? 1);
    for (let index = applied.index; index < end; ) {
      const pending = world.pending.from(index);
      if (pending === null || pending.index >= end) break;
      index = Math.min(end, pending.end);
      tell(world, pending, applied, Math.max(applied.index, pending.index), index);
    }
  }
}

/** Tells what the entries from `first` to before `end` did. */
function tell({ answers }: DeskWorld, to: Pending, applied: Applied, first: Index, end: Index) {
  const reply = replyForIndex(applied, first);
  if (reply === null) return;
  const place = first - to.index;
  // a session has the answer to an earlier try
  const isNew = reply.ok && reply['index'] === first;
  if (isNew && to.asked instanceof FastPathBatch) {
    answers.written(to, place, end - first, reply['rev'] as number);
  } else answers.give(to, reply, place, place + 1);
}

/**
 * This node leads no more. What became an entry of ours, after the last that we knew to be committed, may yet be
 * committed, or never. Nobody waits for its place in the log: the entry that is applied there may be another's.
 */
export function loseWrites({ answers, pending }: DeskWorld, commit: Index, lost: ErrorReply): void {
  for (const one of pending.filter(({ end }) => end > commit + 1)) {
    one.end = Math.max(commit + 1, one.index);
    answers.give(one, lost, one.end - one.index);
  }
}

/** The state has jumped to that of a snapshot: nobody hears what the entries up to `to` did. */
export function skipWrites({ answers, pending }: DeskWorld, to: Index): void {
  for (const one of pending.filter(({ index }) => index > 0 && index <= to)) {
    answers.give(one, SKIPPED, 0, Math.min(to + 1, one.end) - one.index);
  }
}

const SKIPPED = errorReply(
  'LEADERSHIP_LOST',
  'this node lost the leadership and caught up by a snapshot: the write may be done',
);
