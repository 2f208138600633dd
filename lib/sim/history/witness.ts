import { isDeepStrictEqual } from 'node:util';
import { assert } from '../../util/assert.ts';
import {
  type Committed,
  type Freshness,
  type History,
  type Members,
  type Operation,
  type Replay,
  tellAsk,
} from './operation.ts';

export type Violation = {
  readonly rule: Rule;
  readonly operationIds: readonly number[];
  /** Who saw what, what must be, and at which index. */
  readonly sentence: string;
};

export type Rule =
  | 'log'
  | 'once'
  | 'acknowledged'
  | 'rejected'
  | 'reply'
  | 'real time'
  | 'fresh'
  | 'monotone';

/**
 * Checks a history against the order that the replies themselves claim: every write tells its place
 * in the log, every read the rev it saw, so nothing has to be searched for. Takes n log n time.
 *
 * If no rule is broken, the history is linearizable but for its stale reads, and
 *
 * - the log is whole, and all that is in it was asked, once each;
 * - what was acknowledged is in it, and what was rejected is not;
 * - carrying out the log gives every reply, member for member, and every read the state it claims,
 *   never one in the middle of a transaction;
 * - who asks after another was answered sees what that one saw. That holds for writes of unknown
 *   outcome too, and stale reads, which may see the past, never saw the future;
 * - a read is as fresh as it asked to be, and no node goes back in time.
 *
 * @param replay the state machine before its first entry; it is used up.
 * @throws {InvariantViolation} if the operations are no history: then whoever wrote them down is wrong.
 * @see Herlihy and Wing, "Linearizability: a correctness condition for concurrent objects"
 */
export function checkWitness<A>(history: History<A>, replay: Replay<A>): readonly Violation[] {
  assertWellFormed(history.operations);
  const witness = new Witness(history.operations, replay);
  witness.followLog(history.committed);
  witness.followTime();
  return witness.violations;
}

function assertWellFormed(operations: readonly Operation<unknown>[]): void {
  const ids = operations.map(({ id }) => id);
  assert(new Set(ids).size === ids.length, 'two operations have one id');
  const events = operations.flatMap(({ calledAt, returnedAt }) =>
    returnedAt === null ? [calledAt] : [calledAt, returnedAt],
  );
  assert(new Set(events).size === events.length, 'two events have one place');
  for (const { id, calledAt, returnedAt } of operations) {
    const isLater = returnedAt === null || returnedAt > calledAt;
    assert(isLater, `operation ${id} returns before it is called`);
  }
}

type Seen<A> = { readonly operation: Operation<A>; readonly reply: Members; readonly at: number };

/**
 * Where an operation took effect: a write at its entry of the log (`first` and `last` are its
 * index), a read anywhere after entry `first` and before the one that follows `last`.
 */
type Place = { readonly first: number; last: number };

/** What an answer has shown to be in the log already. */
type Shown = { readonly index: number; readonly by: Operation<unknown> };

class Witness<A> {
  readonly violations: Violation[] = [];
  /** Operations that did not take effect, or broke a rule, have no place. */
  readonly #places = new Map<number, Place>();
  readonly #operations: readonly Operation<A>[];
  readonly #replay: Replay<A>;
  /** By the rev they saw. Those before `#nextRead` were looked at. */
  readonly #reads: readonly Seen<A>[];
  #nextRead = 0;
  /** Between which entries the state is as it is now. Shared by all who see it. */
  #now: Place = { first: 0, last: Number.POSITIVE_INFINITY };

  constructor(operations: readonly Operation<A>[], replay: Replay<A>) {
    this.#operations = operations;
    this.#replay = replay;
    this.#reads = operations
      .flatMap((operation) => this.#claimOf(operation))
      .sort((a, b) => a.at - b.at);
  }

  #claimOf(operation: Operation<A>): readonly Seen<A>[] {
    const { ask, answer } = operation;
    if (answer.kind !== 'ok' || !this.#replay.freshness(ask)) return [];
    const at = answer.reply['at'];
    if (typeof at === 'number') return [{ operation, reply: answer.reply, at }];
    this.#says('reply', operation, 'was not told which rev it saw');
    return [];
  }

  /** Carries out the log, and compares on the way. */
  followLog(committed: readonly Committed<A>[]): void {
    const byId = new Map(this.#operations.map((operation) => [operation.id, operation]));
    let last = 0;
    this.#look(0);
    for (const entry of committed) {
      if (entry.index !== last + 1)
        this.#breaks('log', [], `entry ${entry.index} of the log follows entry ${last}`);
      last = entry.index;
      const { rev } = this.#replay;
      this.#apply(entry, byId);
      if (this.#replay.rev === rev) continue;
      this.#now.last = last - 1;
      this.#look(last);
    }
    for (const { operation, at } of this.#reads.slice(this.#nextRead)) {
      this.#says('reply', operation, `saw rev ${at}; the log ends with rev ${this.#replay.rev}`);
    }
    for (const operation of this.#operations) {
      const { id, ask, answer } = operation;
      if (answer.kind !== 'ok' || this.#replay.freshness(ask) || this.#places.has(id)) continue;
      const { index } = answer.reply;
      this.#says('acknowledged', operation, `was told index ${index}; no entry holds it`);
    }
  }

  #apply(
    { index, id, ask, clockMs, history }: Committed<A>,
    byId: ReadonlyMap<number, Operation<A>>,
  ): void {
    if (clockMs !== undefined) this.#replay.pass?.(clockMs);
    if (history !== undefined) this.#replay.begin?.(history);
    if (id === null || ask === null) return;
    const reply = this.#replay.apply(ask, index);
    const operation = byId.get(id);
    if (!operation)
      return this.#breaks('log', [id], `entry ${index} is request ${id}, which nobody asked`);
    if (ask !== operation.ask && !isDeepStrictEqual(ask, operation.ask))
      this.#says('log', operation, `is ${tellAsk(ask)} in entry ${index}`);
    const before = this.#places.get(id);
    if (before) {
      if (this.#replay.mayRepeat?.(ask)) return;
      return this.#says('once', operation, `is in the log at ${before.first} and at ${index}`);
    }
    this.#places.set(id, { first: index, last: index });
    const { answer } = operation;
    if (answer.kind === 'ok') this.#compare(operation, answer.reply, reply, `entry ${index} gives`);
    else if (answer.kind === 'rejected' && reply['code'] !== answer.code)
      this.#says('rejected', operation, `was told ${answer.code}, and took effect at ${index}`);
  }

  /** Compares all who saw the state that entry `index` left. */
  #look(index: number): void {
    this.#now = { first: index, last: Number.POSITIVE_INFINITY };
    const { rev } = this.#replay;
    for (; this.#nextRead < this.#reads.length; this.#nextRead += 1) {
      const { operation, reply, at } = this.#reads[this.#nextRead] as Seen<A>;
      if (at > rev) return;
      if (at < rev) {
        this.#says('reply', operation, `saw rev ${at}, a state in the middle of entry ${index}`);
        continue;
      }
      this.#places.set(operation.id, this.#now);
      const truth = this.#replay.read(operation.ask);
      this.#compare(operation, reply, truth, `the state after entry ${index} has`);
    }
  }

  #compare(operation: Operation<A>, told: Members, truth: Members, source: string): void {
    const wrong = Object.keys({ ...told, ...truth }).filter(
      (name) => name !== 'ok' && !isDeepStrictEqual(told[name], truth[name]),
    );
    if (wrong.length === 0) return;
    const some = (members: Members): string =>
      wrong.map((name) => `${name} ${JSON.stringify(members[name]) ?? 'left out'}`).join(', ');
    this.#says('reply', operation, `was told ${some(told)}; ${source} ${some(truth)}`);
  }

  /**
   * Holds places in the log against real time: an operation takes effect after all that was shown, by any
   * answer, before it was asked. Then an order of all operations exists that keeps to real time: each read
   * stands as early as what it saw, and what was shown before its call, let it.
   */
  followTime(): void {
    const returns = this.#operations
      .filter(({ answer }) => answer.kind === 'ok')
      .sort((a, b) => Number(a.returnedAt) - Number(b.returnedAt));
    let highest: Shown | undefined;
    const highestOf = new Map<string, Shown>();
    let next = 0;
    for (const operation of this.#operations.toSorted((a, b) => a.calledAt - b.calledAt)) {
      for (; Number(returns[next]?.returnedAt) < operation.calledAt; next += 1) {
        const by = returns[next] as Operation<A>;
        const index = this.#places.get(by.id)?.first ?? 0;
        if (index > (highest?.index ?? 0)) highest = { index, by };
        const { servedBy = '' } = by;
        if (index > (highestOf.get(servedBy)?.index ?? 0)) highestOf.set(servedBy, { index, by });
      }
      const place = this.#places.get(operation.id);
      if (!place) continue;
      const freshness = this.#replay.freshness(operation.ask);
      const { servedBy } = operation;
      if (freshness) {
        this.#checkRead(operation, place, freshness, highest);
        const shown = servedBy && highestOf.get(servedBy);
        if (shown && place.last < shown.index)
          this.#says('monotone', operation, `goes back in time at ${servedBy}`, shown);
      } else if (highest && place.first <= highest.index)
        this.#says('real time', operation, `took effect at ${place.first}`, highest);
    }
  }

  #checkRead(
    read: Operation<A>,
    { last }: Place,
    { isStale, atLeast }: Freshness,
    highest: Shown | undefined,
  ): void {
    const at = read.answer.kind === 'ok' ? Number(read.answer.reply['at']) : 0;
    const saw = `saw rev ${at}`;
    if (at < atLeast) this.#says('fresh', read, `${saw}; it asked for ${atLeast} at least`);
    if (!isStale && highest && last < highest.index)
      this.#says('real time', read, `${saw}, which ends with entry ${last}`, highest);
  }

  #says(rule: Rule, operation: Operation<A>, what: string, shown?: Shown): void {
    const ids = shown ? [operation.id, shown.by.id] : [operation.id];
    const before = shown
      ? `; before it was asked, ${tellOperation(shown.by)} had shown entry ${shown.index}`
      : '';
    this.#breaks(rule, ids, `${tellOperation(operation)} ${what}${before}`);
  }

  #breaks(rule: Rule, operationIds: readonly number[], sentence: string): void {
    this.violations.push({ rule, operationIds, sentence });
  }
}

function tellOperation({ id, client, ask }: Operation<unknown>): string {
  return `client ${client}'s ${tellAsk(ask)} (operation ${id})`;
}
