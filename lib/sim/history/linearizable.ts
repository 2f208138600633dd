import type { CommittedEntry, History, Operation, ReplyFields } from './operation.ts';

export type LinearizabilityResult<A> = {
  readonly result: 'linearizable' | 'violated' | 'undecided';
  /**
   * The partition that the result refers to. Null if the history is linearizable or unpartitioned.
   */
  readonly partition: string | null;
  /** The operation that could not be added to the longest valid order. Null unless `violated`. */
  readonly stuck: Operation<A> | null;
  readonly steps: number;
};

export type LinearizabilityOptions<A> = {
  /** The committed log. If given, it bounds when writes with an unknown outcome took effect. */
  readonly committed?: readonly CommittedEntry<A>[];
  /**
   * The approximate number of steps per partition after which the result is `undecided`.
   * @default 500_000
   */
  readonly stepsMax?: number;
};

const STEPS_MAX = 500_000;

/**
 * A sequential specification of a state machine for the linearizability checker. `A` is the request
 * type and `R` is the reply type. States are immutable: each step returns the next one.
 */
export interface Model<State, A, R> {
  readonly init: State;

  /**
   * Returns the state after the state machine has handled `request` and returned `reply`.
   *
   * @param reply null if the reply is unknown, in which case any reply is acceptable.
   * @returns null if the reply is impossible in this state. The search is fastest if a read returns
   * the same state object that it was given.
   */
  step(state: State, request: A, reply: R | null): State | null;

  /** Classifies a request. Returns null to exclude it from the check, as for a stale read. */
  kind(request: A): 'write' | 'read' | null;

  /**
   * Returns the independent part of the state that `request` touches, such as a key. Returns null
   * if it touches several, in which case the history is checked as a whole.
   */
  partition(request: A): string | null;

  /**
   * Returns true if the effect of `request` is determined by the state, even when its reply is
   * unknown. If this returns false, `step` may assume that the request took effect, and the checker
   * does not use the log to bound when it did.
   */
  isCertain(request: A): boolean;

  /**
   * Returns true if `reply` is impossible in `state` and in every later state, for example because
   * it contains a counter that only increases. This prunes the search; false is always correct.
   */
  isTooLate(state: State, reply: R): boolean;

  /** Returns a key that two states share only if they are equal. */
  name(state: State): string | number;
}

/**
 * An operation to linearize. `reply` is null if it is unknown. `returnedAt` is the time by which
 * the operation took effect, or null if it may never have.
 */
type Call<A> = {
  readonly operation: Operation<A>;
  readonly reply: ReplyFields | null;
  readonly returnedAt: number | null;
};

/**
 * Checks whether a history is linearizable: whether its acknowledged operations have a total order
 * that respects real time and that the model accepts. It uses only requests and replies. If replies
 * include their log position, `checkWitness` is much faster.
 *
 * A write with an unknown outcome may take effect at any time after its call, or never. Rejected
 * operations and reads without a reply are ignored.
 *
 * The search takes exponential time in the number of concurrent operations, especially those with
 * an unknown outcome. `undecided` is not a pass: use a smaller history.
 *
 * @returns the result for the first violated partition, or else for the first undecided one.
 * @see Horn and Kroening, "Faster linearizability checking via P-compositionality"
 */
export function checkLinearizable<State, A>(
  operations: readonly Operation<A>[],
  model: Model<State, A, ReplyFields>,
  { committed, stepsMax = STEPS_MAX }: LinearizabilityOptions<A> = {},
): LinearizabilityResult<A> {
  const bounds =
    committed && boundByLog({ operations, committed }, (request) => model.isCertain(request));
  const calls = operations.flatMap((operation): readonly Call<A>[] => {
    const { id, ask: request, answer, returnedAt } = operation;
    const kind = model.kind(request);
    if (kind === null || answer.kind === 'rejected') return [];
    if (answer.kind === 'ok') return [{ operation, reply: answer.reply, returnedAt }];
    if (kind === 'read' || bounds?.has(id) === false) return [];
    return [{ operation, reply: null, returnedAt: bounds?.get(id) ?? null }];
  });
  let verdict: LinearizabilityResult<A> = {
    result: 'linearizable',
    partition: null,
    stuck: null,
    steps: 0,
  };
  for (const [partition, part] of partitionCalls(calls, model)) {
    const { result, stuck, steps: more } = search(model, part, stepsMax);
    const steps = verdict.steps + more;
    if (result === 'violated') return { result, partition, stuck, steps };
    const isFirstUndecided = result === 'undecided' && verdict.result === 'linearizable';
    verdict = { ...verdict, steps, ...(isFirstUndecided && { result, partition }) };
  }
  return verdict;
}

/** Groups calls by partition. If any call spans partitions, all calls form a single group. */
function partitionCalls<State, A>(
  calls: readonly Call<A>[],
  model: Model<State, A, ReplyFields>,
): ReadonlyMap<string | null, readonly Call<A>[]> {
  const parts = Map.groupBy(calls, ({ operation }) => model.partition(operation.ask));
  return parts.has(null) ? new Map([[null, calls]]) : parts;
}

/**
 * Uses the committed log to bound writes with an unknown outcome, as etcd's robustness tests do. A
 * write that is not in the log never took effect. A write that is in the log took effect before the
 * reply to any later entry.
 *
 * @returns for each such write in the log, the time by which it took effect, or null if unbounded.
 */
function boundByLog<A>(
  { operations, committed }: History<A>,
  isCertain: (request: A) => boolean,
): ReadonlyMap<number, number | null> {
  const byId = new Map(operations.map((operation) => [operation.id, operation]));
  const bounds = new Map<number, number | null>();
  let earliestReturn = Number.POSITIVE_INFINITY;
  for (const { id } of committed.toReversed()) {
    const operation = byId.get(id ?? Number.NaN);
    if (!operation) continue;
    const { ask: request, answer, calledAt, returnedAt } = operation;
    if (answer.kind !== 'unknown') {
      earliestReturn = Math.min(earliestReturn, returnedAt ?? earliestReturn);
      continue;
    }
    // If a later entry returned before this call, the log itself is wrong and gives no bound.
    const isBounded =
      isCertain(request) && calledAt < earliestReturn && Number.isFinite(earliestReturn);
    bounds.set(operation.id, isBounded ? earliestReturn : null);
  }
  return bounds;
}

/**
 * A node of the search: the calls linearized so far, the resulting state, and the next candidates.
 */
type SearchState<State> = {
  readonly state: State;
  readonly linearized: Uint8Array;
  readonly candidates: number[];
};

/**
 * Searches for an order that contains all required calls and any of the optional ones, respects
 * real time, and is accepted by the model. The search is depth-first with backtracking, and never
 * visits the same state with the same set of calls twice.
 *
 * @param stepsMax the approximate number of steps after which the result is `undecided`.
 * @returns the result and, for a violation, the call that could not extend the longest order.
 * @see Wing and Gong, "Testing and verifying concurrent objects"; Lowe, "Testing for
 * linearizability"
 */
function search<State, A>(
  model: Model<State, A, ReplyFields>,
  part: readonly Call<A>[],
  stepsMax: number,
): Pick<LinearizabilityResult<A>, 'result' | 'stuck' | 'steps'> {
  const calls = part.toSorted((a, b) => a.operation.calledAt - b.operation.calledAt);
  const seen = new Set<string>();
  let steps = 0;
  const step = (state: State, call: number): State | null => {
    const { operation, reply } = calls[call] as Call<A>;
    steps += 1;
    return model.step(state, operation.ask, reply);
  };
  /**
   * Creates a search node. Reads that fit the state are linearized immediately, because they cannot
   * rule out any later order.
   */
  const enter = (state: State, linearized: Uint8Array): SearchState<State> => {
    const isMatchingRead = (call: number): boolean =>
      model.kind((calls[call] as Call<A>).operation.ask) === 'read' && step(state, call) === state;
    let candidates = findCandidates(calls, linearized);
    for (;;) {
      const reads = candidates.filter(isMatchingRead);
      if (reads.length === 0) break;
      for (const call of reads) linearized[call] = 1;
      candidates = findCandidates(calls, linearized);
    }
    const isLate = candidates.some((call) => {
      const reply = calls[call]?.reply ?? null;
      return reply !== null && model.isTooLate(state, reply);
    });
    return { state, linearized, candidates: isLate ? [] : candidates };
  };
  let fewestRemaining = Number.POSITIVE_INFINITY;
  let stuck: Operation<A> | null = null;
  const stack = [enter(model.init, new Uint8Array(calls.length))];
  for (let current = stack.at(-1); current; current = stack.at(-1)) {
    const { state: before, linearized: previous, candidates } = current;
    const required = calls.filter((call, i) => call.returnedAt !== null && previous[i] === 0);
    if (required.length === 0) return { result: 'linearizable', stuck: null, steps };
    if (steps > stepsMax) return { result: 'undecided', stuck: null, steps };
    if (required.length < fewestRemaining) stuck = firstReturned(required);
    fewestRemaining = Math.min(fewestRemaining, required.length);
    const call = candidates.shift();
    if (call === undefined) stack.pop();
    const state = call === undefined ? null : step(before, call);
    if (call === undefined || state === null) continue;
    const next = enter(state, previous.with(call, 1));
    const name = `${model.name(state)} ${encodeSet(next.linearized)}`;
    if (!seen.has(name)) stack.push(next);
    seen.add(name);
  }
  return { result: 'violated', stuck, steps };
}

function firstReturned<A>(required: readonly Call<A>[]): Operation<A> | null {
  const [first] = required.toSorted((a, b) => Number(a.returnedAt) - Number(b.returnedAt));
  return first?.operation ?? null;
}

/** Encodes the set of linearized calls compactly, by skipping the leading run of ones. */
function encodeSet(linearized: Uint8Array): string {
  const first = linearized.indexOf(0);
  return `${first} ${linearized.subarray(first, linearized.lastIndexOf(1) + 1).join('')}`;
}

/**
 * Returns the remaining calls that started before the earliest remaining return, required ones
 * first.
 */
function findCandidates(calls: readonly Call<unknown>[], linearized: Uint8Array): number[] {
  const required: number[] = [];
  const optional: number[] = [];
  let earliestReturn = Number.POSITIVE_INFINITY;
  for (const [call, { operation, returnedAt }] of calls.entries()) {
    if (linearized[call] === 1) continue;
    if (operation.calledAt > earliestReturn) break;
    if (returnedAt === null) optional.unshift(call);
    else required.push(call);
    earliestReturn = Math.min(earliestReturn, returnedAt ?? earliestReturn);
  }
  return [...required, ...optional];
}
