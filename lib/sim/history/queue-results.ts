import { isDeepStrictEqual } from 'node:util';
import { DatabaseModel } from './database-model.ts';
import { formatRequest, type History, type Operation, type ReplyFields } from './operation.ts';
import type { TakenJob } from './queue-model.ts';

/**
 * `checkWitness` cannot judge the results of these operations. A take that waits may be in the log
 * any number of times, and gets its jobs only when the node replies. The reads report no rev.
 */
const OPS: readonly string[] = ['queue.take', 'queue.info', 'queue.dead'];

/** A read, which must match the state after some entry from `firstIndex` on. */
type Read = { readonly read: Operation; readonly reply: ReplyFields; readonly firstIndex: number };

/** Returns the history with unknown outcomes for the operations that `checkQueueResults` checks. */
export function hideQueueResults({ operations, committed }: History): History {
  const hide = (operation: Operation): Operation =>
    OPS.includes(operation.ask.op) ? { ...operation, answer: { kind: 'unknown' } } : operation;
  return { operations: operations.map(hide), committed };
}

/** Compares the takes and the reads of queues with the log. Returns the first violation, or null. */
export function checkQueueResults({ operations, committed }: History): string | null {
  const checked = operations.filter(({ ask }) => OPS.includes(ask.op));
  if (checked.length === 0) return null;
  const takes = checked.filter(isTake);
  let unmatched = checked.flatMap((operation) => toRead(operation, operations));
  const model = new DatabaseModel();
  const replies = new Map<number | null, ReplyFields[]>(takes.map(({ id }) => [id, []]));
  for (const { index, id, ask: request, clockMs, history, version } of committed) {
    if (clockMs !== undefined) model.pass(clockMs);
    if (history !== undefined) model.begin(history);
    if (version !== undefined) model.enable(version);
    const result = request && model.apply(request, index);
    if (result) replies.get(id)?.push(result);
    unmatched = unmatched.filter(
      ({ read, reply, firstIndex }) =>
        index < firstIndex || !model.queues.matches(read.ask, reply, model.now),
    );
  }
  for (const take of takes) {
    const problem = findTakeProblem(take, replies.get(take.id) ?? [], model.queues.claims);
    if (problem) return describe(take, problem);
  }
  if (!unmatched[0]) return null;
  const { read, reply, firstIndex } = unmatched[0];
  return describe(
    read,
    `returned ${JSON.stringify(reply)}, which matches no state from entry ${firstIndex} on`,
  );
}

/** A read must see every write that was acknowledged before its call. */
function toRead(read: Operation, operations: readonly Operation[]): readonly Read[] {
  if (isTake(read) || read.answer.kind !== 'ok') return [];
  let firstIndex = 0;
  for (const { answer, returnedAt } of operations) {
    if (answer.kind === 'ok' && Number(returnedAt) < read.calledAt)
      firstIndex = Math.max(firstIndex, Number(answer.reply['index'] ?? 0));
  }
  return [{ read, reply: read.answer.reply, firstIndex }];
}

/** @param replies The model's reply to each log entry of the take. */
function findTakeProblem(
  { answer }: Operation,
  replies: readonly ReplyFields[],
  claims: ReadonlyMap<number, readonly TakenJob[]>,
): string | null {
  const [claim = null, second] = replies.flatMap((reply) => (reply['claim'] as number) ?? []);
  if (second !== undefined) return `was logged again after it had got claim ${claim}`;
  if (answer.kind === 'unknown') return null;
  if (answer.kind === 'rejected')
    return claim === null ? null : `was rejected with ${answer.code}, but got claim ${claim}`;
  const { claim: returned, jobs } = answer.reply;
  if (returned !== claim) return `returned claim ${returned}, but replaying the log gives ${claim}`;
  // The claim may have lost jobs by the time of the reply.
  const expected = (claim !== null && claims.get(claim)) || [];
  const isExpected = (job: unknown): boolean => expected.some((it) => isDeepStrictEqual(it, job));
  if ((jobs as readonly unknown[]).every(isExpected)) return null;
  return `returned ${JSON.stringify(jobs)}, but replaying the log gives ${JSON.stringify(expected)}`;
}

function isTake({ ask: request }: Operation): boolean {
  return request.op === 'queue.take';
}

function describe({ id, ask: request }: Operation, problem: string): string {
  return `reply: ${formatRequest(request)} (operation ${id}) ${problem}`;
}
