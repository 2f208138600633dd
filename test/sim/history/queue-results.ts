import { isDeepStrictEqual } from 'node:util';
import {
  formatRequest,
  type History,
  type Operation,
  type ReplyFields,
} from '../../../lib/sim/history/operation.ts';
import { DatabaseModel } from './database-model.ts';
import type { KvRequest } from './kv-request.ts';
import { matchesQueueRead, QUEUE_READS } from './queue-reads.ts';
import { asTaken, isTooNewFor, type QueueRequest, type TakenJob } from './queue-request.ts';
import type { ModelState } from './queue-state.ts';
import { listUnplannedTicks } from './queue-times.ts';

/**
 * `checkWitness` cannot judge the results of these operations. A take that waits may be in the log
 * any number of times, and gets its jobs only when the node replies. The reads report no rev.
 */
const OPS: readonly string[] = ['queue.take', ...QUEUE_READS];

/** A read, which must match the state after some entry from `firstIndex` on. */
type Read = {
  readonly read: Operation<KvRequest>;
  readonly reply: ReplyFields;
  readonly firstIndex: number;
};

/** Returns the history with unknown outcomes for the operations that `checkQueueResults` checks. */
export function hideQueueResults({
  operations,
  committed,
}: History<KvRequest>): History<KvRequest> {
  const hide = (operation: Operation<KvRequest>): Operation<KvRequest> =>
    OPS.includes(operation.ask.op) ? { ...operation, answer: { kind: 'unknown' } } : operation;
  return { operations: operations.map(hide), committed };
}

/** Compares the takes and the reads of queues with the log. Returns the first violation, or null. */
export function checkQueueResults({ operations, committed }: History<KvRequest>): string | null {
  const checked = operations.filter(({ ask }) => OPS.includes(ask.op));
  if (checked.length === 0) return null;
  const takes = checked.filter(isTake);
  let unmatched = checked.flatMap((operation) => toRead(operation, operations));
  const callTimes = new Map(operations.map(({ id, calledAt }) => [id, calledAt]));
  const model = new DatabaseModel();
  const replies = new Map<number | null, ReplyFields[]>(takes.map(({ id }) => [id, []]));
  for (const entry of committed) {
    const { index, id, ask: request } = entry;
    // A read cannot have seen a write that was called after its return.
    const calledAt = callTimes.get(id ?? 0) ?? 0;
    const missed = unmatched.find(({ read }) => Number(read.returnedAt) < calledAt);
    if (missed) return describeRead(missed, `to entry ${index - 1}`);
    const problem = request && findEntryProblem(model.queues.state, request);
    if (problem) return `log: entry ${index}, ${formatRequest(request)}, ${problem}`;
    const result = model.replay(entry);
    if (result) replies.get(id)?.push(result);
    unmatched = unmatched.filter(
      ({ read, reply, firstIndex }) =>
        index < firstIndex || !matchesQueueRead(model.queues.state, read.ask, reply),
    );
  }
  for (const take of takes) {
    const problem = findTakeProblem(take, replies.get(take.id) ?? [], model.queues.claims);
    if (problem) return describe(take, problem);
  }
  return unmatched[0] ? describeRead(unmatched[0], 'on') : null;
}

/** Checks what only the leader can get wrong: admitting a request too early, and computing a tick. */
function findEntryProblem(state: ModelState, request: QueueRequest): string | null {
  if (isTooNewFor(request, state.version)) return `was logged at cluster version ${state.version}`;
  if (request.op !== 'queue.plan') return null;
  for (const { serial, tick } of listUnplannedTicks(state)) {
    const planned = request.times?.[Number(request.serials?.indexOf(serial))] ?? tick;
    if (planned !== tick) return `should have the time ${tick} for serial ${serial}`;
  }
  return null;
}

function describeRead({ read, reply, firstIndex }: Read, end: string): string {
  const states = `no state from entry ${firstIndex} ${end}`;
  return describe(read, `returned ${JSON.stringify(reply)}, which matches ${states}`);
}

/** A read must see every write that was acknowledged before its call. */
function toRead(
  read: Operation<KvRequest>,
  operations: readonly Operation<KvRequest>[],
): readonly Read[] {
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
  { ask: request, answer }: Operation<KvRequest>,
  replies: readonly ReplyFields[],
  claims: ReadonlyMap<number, readonly TakenJob[]>,
): string | null {
  const granted = replies.flatMap((reply) => (reply['claim'] as number) ?? []);
  // A session answers a retry with the claim of the first attempt.
  const [claim = null, second] = request.seq === undefined ? granted : new Set(granted);
  if (second !== undefined) return `was logged again after it had got claim ${claim}`;
  if (answer.kind === 'unknown') return null;
  // A take that waits may end with a reply that is not in the log.
  const codes = (request as QueueRequest).wait ? [] : replies.map((reply) => reply['code'] ?? 'ok');
  const code = answer.kind === 'ok' ? 'ok' : answer.code;
  if (codes.length > 0 && !codes.includes(code))
    return `ended with ${code}, but replaying the log gives ${codes}`;
  if (answer.kind === 'rejected')
    return claim === null ? null : `was rejected with ${answer.code}, but got claim ${claim}`;
  const { claim: returned, jobs } = answer.reply;
  if (returned !== claim) return `returned claim ${returned}, but replaying the log gives ${claim}`;
  // The claim may have lost jobs by the time of the reply.
  const expected = (claim !== null && claims.get(claim)) || [];
  const isExpected = (job: TakenJob): boolean =>
    expected.some((it) => isDeepStrictEqual(it, asTaken(job, expected)));
  if ((jobs as readonly TakenJob[]).every(isExpected)) return null;
  return `returned ${JSON.stringify(jobs)}, but replaying the log gives ${JSON.stringify(expected)}`;
}

function isTake({ ask: request }: Operation<KvRequest>): boolean {
  return request.op === 'queue.take';
}

function describe({ id, ask: request }: Operation<KvRequest>, problem: string): string {
  return `reply: ${formatRequest(request)} (operation ${id}) ${problem}`;
}
