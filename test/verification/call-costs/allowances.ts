/** The costs that a program has by design, and the only cases in which the order may add to them. */
import { COMPARED_BYTES_MAX } from '../../../lib/protocol/msgpack/equal.ts';
import { Model } from './model.ts';
import {
  type Call,
  contains,
  isOrdered,
  isRead,
  listSpans,
  overlap,
  type Program,
  type Span,
  sizeOf,
} from './program.ts';

const KEYS_PER_PART = 1000;
const KEYS_PER_PAGE = 2000;
const CHANGES_PER_PAGE = 1000;
const BYTES_PER_PAGE = 1 << 20;
/** An attempt of `update` is a read and a write. */
const ATTEMPT_REQUESTS = 2;

export type Requests = { readonly all: number; readonly writes: number };

/**
 * Returns the most requests that each call makes if nothing disturbs it. A deletion with
 * `atomic: false` lists and deletes each part, a listing of keys reads each further page and its
 * changes, and `changes` reads each page of the program's writes.
 */
export function listRequests({ calls, stored }: Program): readonly Requests[] {
  const sizes = new Map([...stored].map(([key, value]) => [key, sizeOf(value)]));
  let [writes, writtenBytes] = [0, 0];
  for (const { operation } of calls) {
    const steps = operation.op === 'txn' ? [...operation.then, ...operation.else] : [operation];
    for (const step of steps) {
      if (!('key' in step)) continue;
      sizes.set(step.key, Math.max(sizes.get(step.key) ?? 0, sizeOf(step)));
      if (step.op !== 'get') [writes, writtenBytes] = [writes + 1, writtenBytes + sizeOf(step)];
    }
  }
  // A deletion of a range makes at most one change for each key that was stored or written.
  const changePages = (stored.size + 2 * writes) / CHANGES_PER_PAGE + writtenBytes / BYTES_PER_PAGE;
  const entries = [...sizes];
  return calls.map(({ method, operation, options }) => {
    if (method === 'update') return { all: ATTEMPT_REQUESTS, writes: 1 };
    if (method === 'changes') return { all: 1 + Math.floor(changePages), writes: 0 };
    const listsKeys = ['readAll', 'range', 'prefix'].includes(method);
    if (!listsKeys && options['atomic'] !== false)
      return { all: 1, writes: isRead(operation) ? 0 : 1 };
    const [span] = listSpans(operation) as [Span];
    const covered = entries.filter(([key]) => contains(span, key));
    const parts = countParts(covered.length);
    if (!listsKeys) return { all: 2 * parts, writes: parts };
    const bytes = covered.reduce((sum, [, size]) => sum + size, 0);
    const morePages = Math.floor(covered.length / KEYS_PER_PAGE + bytes / BYTES_PER_PAGE);
    return { all: 1 + 2 * morePages, writes: 0 };
  });
}

/**
 * Returns the round trips that each call takes by design. It counts only the keys that a deletion in
 * parts finds in the order of the calls, so that a series of them is not allowed the time of the first.
 */
export function listRoundTrips(program: Program, requests: readonly Requests[]): number[] {
  const model = new Model(program.stored);
  return program.calls.map(({ operation, options }, i) => {
    const { deleted } = model.apply(operation);
    if (options['atomic'] !== false) return (requests[i] as Requests).all;
    return 2 * countParts(Number(deleted));
  });
}

function countParts(keys: number): number {
  return Math.max(1, Math.ceil(keys / KEYS_PER_PART));
}

/**
 * Returns the requests that updates may repeat. The updates of a key take turns, so each other write
 * of the key defeats at most one attempt, and only one attempt fits in two round trips.
 */
export function countUpdateRetries({ calls }: Program, roundTrips: number): Requests {
  const keys = new Set(calls.flatMap(({ operation: it }) => (it.op === 'update' ? it.key : [])));
  const writes = calls.filter(isOtherWrite).map(({ operation }) => listSpans(operation));
  let retries = 0;
  for (const key of keys) {
    const rivals = writes.filter((spans) => spans.some((span) => contains(span, key))).length;
    retries += Math.min(rivals, Math.ceil(roundTrips / ATTEMPT_REQUESTS));
  }
  return { all: retries * ATTEMPT_REQUESTS, writes: retries };
}

/**
 * Whether later calls for the keys of this call may wait until it has ended, because a reply decides
 * whether it writes again. That is so for a deletion in parts, and for a `cas` that expects an object
 * which is too large for the node to compare by value.
 */
function holdsItsKeys({ operation, options }: Call): boolean {
  if (operation.op !== 'cas' || !('value' in operation.expect)) return options['atomic'] === false;
  const { value } = operation.expect;
  const isContainer = typeof value === 'object' && !(value instanceof Buffer);
  return isContainer && sizeOf(value) > COMPARED_BYTES_MAX;
}

function isOtherWrite({ operation }: Call): boolean {
  return !isRead(operation) && operation.op !== 'update';
}

export type Timing = { readonly startedAt: number; readonly roundTrips: number };

/**
 * Returns the round trips that each call takes if it is as fast as in `baseline`, except that it waits
 * for the earlier calls that hold one of its own keys, and for the calls on its keys that wait for those.
 * It also ends no sooner than the earlier writes of its keys, because it takes effect after them.
 */
export function addInherentWaits({ calls }: Program, baseline: readonly Timing[]): number[] {
  let earlier: { spans: readonly Span[]; heldUntil: number; writtenAt: number }[] = [];
  const ends = calls.map((call, i) => {
    const { startedAt, roundTrips } = baseline[i] as Timing;
    if (!isOrdered(call) && call.method !== 'update') return startedAt + roundTrips;
    const spans = listSpans(call.operation);
    earlier = earlier.filter((it) => Math.max(it.heldUntil, it.writtenAt) > startedAt);
    const own = earlier.filter((it) => overlap(it.spans, spans));
    const sentAt = Math.max(startedAt, ...own.map(({ heldUntil }) => heldUntil));
    if (call.method === 'update') return sentAt;
    const end = Math.max(sentAt + roundTrips, ...own.map(({ writtenAt }) => writtenAt));
    const writtenAt = isRead(call.operation) ? 0 : end;
    earlier.push({ spans, heldUntil: holdsItsKeys(call) ? end : sentAt, writtenAt });
    return end;
  });
  delayUpdates(calls, ends);
  return baseline.map(({ startedAt, roundTrips }, i) =>
    Math.max(roundTrips, (ends[i] as number) - startedAt),
  );
}

/**
 * Moves the end of each update behind the last other write of its key and behind the previous update,
 * because only luck lets an attempt succeed before that, on any build.
 */
function delayUpdates(calls: readonly Call[], ends: number[]): void {
  const writes = calls.flatMap((call, i) =>
    isOtherWrite(call) ? { spans: listSpans(call.operation), end: ends[i] as number } : [],
  );
  const findLastEnd = (key: string): number => {
    const rivals = writes.filter(({ spans }) => spans.some((span) => contains(span, key)));
    return Math.max(0, ...rivals.map(({ end }) => end + ATTEMPT_REQUESTS));
  };
  const freeAt = new Map<string, number>();
  for (const [i, { operation }] of calls.entries()) {
    if (operation.op !== 'update') continue;
    const turnAt = Math.max(
      ends[i] as number,
      freeAt.get(operation.key) ?? findLastEnd(operation.key),
    );
    ends[i] = turnAt + ATTEMPT_REQUESTS;
    freeAt.set(operation.key, turnAt + ATTEMPT_REQUESTS);
  }
}
