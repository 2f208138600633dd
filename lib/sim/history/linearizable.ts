import type { CommittedEntry, History, Operation, ReplyFields } from './operation.ts';

export type LinearizabilityResult<A> = {
  readonly result: 'linearizable' | 'violated' | 'undecided';
  /** Which part of the history the rest is of; null if it is one part, or linearizable. */
  readonly partition: string | null;
  /** The operation that had to be next in the longest order there is, and fits nowhere; null unless `violated`. */
  readonly stuck: Operation<A> | null;
  readonly steps: number;
};

export type LinearizabilityOptions<A> = {
  /** The log of the run, to bound writes of unknown outcome (see `boundByLog`); not used if left out. */
  readonly committed?: readonly CommittedEntry<A>[];
  /** After about so many steps in one part the result is `undecided`: 500,000 if left out. */
  readonly stepsMax?: number;
};

const STEPS_MAX = 500_000;

/**
 * A state machine as the linearizability checker sees it: a black box that is asked and replies.
 * `A` is what can be asked of it, `R` what it replies. States are never edited: a step gives the next one.
 */
export interface Model<State, A, R> {
  readonly init: State;

  /**
   * What the machine is after it was asked `ask` and replied `reply`.
   *
   * @param reply null if it is unknown: any will do.
   * @returns null if it cannot have replied so in this state. A read that returns the very state it
   *   was given costs the least.
   */
  step(state: State, request: A, reply: R | null): State | null;

  /** Null for what need not be linearizable, and is left out: a stale read. */
  kind(request: A): 'write' | 'read' | null;

  /**
   * Which part of the state `ask` has to do with, if parts have nothing to do with each other: a
   * key. Null if it has to do with several, and then the history is one part.
   */
  partition(request: A): string | null;

  /**
   * Whether what `ask` does follows from the state, even if its reply is unknown. If not, `step` may
   * assume that it took effect, and it is never bounded by the log (see `boundByLog`).
   */
  isCertain(request: A): boolean;

  /**
   * Whether the machine can never again reply `reply`, once it is in `state`: because it tells a
   * number that only rises, say. False is always right; true saves a search from going on in vain.
   */
  isTooLate(state: State, reply: R): boolean;

  /** A string or number that two states share only if they are the same. */
  name(state: State): string | number;
}

/** What is known of an operation whose reply may be unknown: by when it took effect, or null if that may be never. */
type Call<A> = {
  readonly operation: Operation<A>;
  readonly reply: ReplyFields | null;
  readonly returnedAt: number | null;
};

/**
 * Whether a history is linearizable: whether all that was acknowledged can be put into one order
 * that keeps to real time and that the model can have gone through. Looks at what was asked and
 * replied only, so it knows nothing of what a run was told about its own order (`checkWitness` does).
 *
 * A write of unknown outcome may take effect at any time after its call, or never. What was rejected
 * has no effect, a read without an answer no meaning: both are left out.
 *
 * Deciding takes exponential time in the number of operations that overlap, those of unknown outcome
 * above all. `undecided` is no success: make the history smaller.
 *
 * @returns what was found in the first part that is violated, else in the first that is undecided.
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
    const isFirst = result === 'undecided' && verdict.result === 'linearizable';
    verdict = { ...verdict, steps, ...(isFirst && { result, partition }) };
  }
  return verdict;
}

/** The calls of each part, or all of them as one if one call has to do with several. */
function partitionCalls<State, A>(
  calls: readonly Call<A>[],
  model: Model<State, A, ReplyFields>,
): ReadonlyMap<string | null, readonly Call<A>[]> {
  const parts = new Map<string, Call<A>[]>();
  for (const call of calls) {
    const partition = model.partition(call.operation.ask);
    if (partition === null) return new Map([[null, calls]]);
    const part = parts.get(partition) ?? [];
    parts.set(partition, part);
    part.push(call);
  }
  return parts;
}

/**
 * What the committed log knows of writes whose outcome their clients do not know, as etcd's tests
 * ask it of the files of their servers: one that is not in the log never took effect, and one that
 * is took effect before anybody was answered about a later entry.
 *
 * @returns by when each that is in the log has taken effect; null if that may be at any time.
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
    // in the log before it was called: the log is wrong, so it is no help
    const isBounded =
      isCertain(request) && calledAt < earliestReturn && Number.isFinite(earliestReturn);
    bounds.set(operation.id, isBounded ? earliestReturn : null);
  }
  return bounds;
}

/** Where the search is: which calls are in the order, the state they leave, and what may come next. */
type SearchState<State> = {
  readonly state: State;
  readonly linearized: Uint8Array;
  readonly candidates: number[];
};

/**
 * Looks for an order of all calls that must take effect, and some of the others, that keeps to real
 * time and that the model can have gone through: takes whatever may come next until nothing fits, then
 * goes back, and never goes on twice from the same state with the same calls.
 *
 * @param stepsMax after about so many steps nothing is decided.
 * @returns also what had to come next in the longest order, and could not.
 * @see Wing and Gong, "Testing and verifying concurrent objects"; Lowe, "Testing for linearizability"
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
  /** A read that fits and changes nothing is no choice: whatever can follow without it can follow it. */
  const enter = (state: State, linearized: Uint8Array): SearchState<State> => {
    const isFree = (call: number): boolean =>
      model.kind((calls[call] as Call<A>).operation.ask) === 'read' && step(state, call) === state;
    let candidates = findCandidates(calls, linearized);
    for (let free = candidates.filter(isFree); free.length > 0; free = candidates.filter(isFree)) {
      for (const call of free) linearized[call] = 1;
      candidates = findCandidates(calls, linearized);
    }
    const isLate = candidates.some((call) => {
      const reply = calls[call]?.reply ?? null;
      return reply !== null && model.isTooLate(state, reply);
    });
    return { state, linearized, candidates: isLate ? [] : candidates };
  };
  let fewest = Number.POSITIVE_INFINITY;
  let stuck: Operation<A> | null = null;
  const stack = [enter(model.init, new Uint8Array(calls.length))];
  for (let current = stack.at(-1); current; current = stack.at(-1)) {
    const { state: before, linearized: previous, candidates } = current;
    const required = calls.filter((call, i) => call.returnedAt !== null && previous[i] === 0);
    if (required.length === 0) return { result: 'linearizable', stuck: null, steps };
    if (steps > stepsMax) return { result: 'undecided', stuck: null, steps };
    if (required.length < fewest) stuck = firstReturned(required);
    fewest = Math.min(fewest, required.length);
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

/** What is taken, but for the many at the beginning. */
function encodeSet(linearized: Uint8Array): string {
  const first = linearized.indexOf(0);
  return `${first} ${linearized.subarray(first, linearized.lastIndexOf(1) + 1).join('')}`;
}

/** All that was called before the first of those that are left returned; what need not be comes last. */
function findCandidates(calls: readonly Call<unknown>[], linearized: Uint8Array): number[] {
  const required: number[] = [];
  const optional: number[] = [];
  let due = Number.POSITIVE_INFINITY;
  for (const [call, { operation, returnedAt }] of calls.entries()) {
    if (linearized[call] === 1) continue;
    if (operation.calledAt > due) break;
    if (returnedAt === null) optional.unshift(call);
    else required.push(call);
    due = Math.min(due, returnedAt ?? due);
  }
  return [...required, ...optional];
}
