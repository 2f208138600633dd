import { isDeepStrictEqual } from 'node:util';
import { isSkippedBehind } from '../../protocol/client/sessions.ts';
import { assert } from '../../util/assert.ts';
import {
  type CommittedEntry,
  type DecodedEntry,
  type Freshness,
  formatRequest,
  type History,
  type Operation,
  type ReplayModel,
  type ReplyFields,
} from './operation.ts';

export type WitnessViolation = {
  readonly rule: WitnessRule;
  readonly operationIds: readonly number[];
  /** Describes the operation, what it observed, and what was expected at which index. */
  readonly sentence: string;
};

export type WitnessRule =
  'log' | 'once' | 'acknowledged' | 'rejected' | 'reply' | 'real time' | 'fresh' | 'monotone';

/**
 * Checks a history against the order that its replies claim. Each write reports its log index and
 * each read reports the rev that it saw, so no search is needed and the check takes O(n log n)
 * time.
 *
 * If there are no violations, the history is linearizable except for its stale reads, and:
 *
 * - The log has no gaps, and each request in it was sent by a client and appears once.
 * - Every acknowledged write is in the log, and no rejected write took effect.
 * - Replaying the log reproduces every field of every reply. No read sees an intermediate state of
 *   a transaction.
 * - An operation that starts after another returned sees at least what that one saw. This includes
 *   writes with an unknown outcome. Stale reads may see the past, but never the future.
 * - Each read is as fresh as it required, and the reads at each node are monotonic.
 *
 * @param replay the model in its initial state. The check modifies it.
 * @throws {InvariantViolation} if the operations are malformed, which is a bug in the caller.
 * @see Herlihy and Wing, "Linearizability: a correctness condition for concurrent objects"
 */
export function checkWitness<A>(
  history: History<A>,
  replay: ReplayModel<A>,
): readonly WitnessViolation[] {
  assertWellFormed(history.operations);
  const witness = new Witness(history.operations, replay);
  witness.replayLog(history.committed);
  witness.checkRealTime();
  return witness.violations;
}

function assertWellFormed(operations: readonly Operation<unknown>[]): void {
  const ids = operations.map(({ id }) => id);
  assert(new Set(ids).size === ids.length, 'two operations have the same id');
  const events = operations.flatMap(({ calledAt, returnedAt }) =>
    returnedAt === null ? [calledAt] : [calledAt, returnedAt],
  );
  assert(new Set(events).size === events.length, 'two events have the same timestamp');
  for (const { id, calledAt, returnedAt } of operations) {
    const isLater = returnedAt === null || returnedAt > calledAt;
    assert(isLater, `operation ${id} returns before it is called`);
  }
}

type ObservedRead<A> = {
  readonly operation: Operation<A>;
  readonly reply: ReplyFields;
  readonly at: number;
};

/**
 * The position in the log at which an operation took effect. For a write, `first` and `last` are
 * its index. A read took effect after entry `first` and before entry `last + 1`.
 */
type LogRange = { readonly first: number; last: number };

/** A read whose position is narrowed down by testing it after each entry (`ReplayModel.matcher`). */
type OpenRead<A> = ObservedRead<A> & { readonly matches: () => boolean };

/** A log index that the reply to an operation has shown to be committed. */
type ObservedIndex = { readonly index: number; readonly by: Operation<unknown> };

class Witness<A> {
  readonly violations: WitnessViolation[] = [];
  /** The position of each operation. Operations that had no effect or are invalid have none. */
  readonly #ranges = new Map<number, LogRange>();
  readonly #operations: readonly Operation<A>[];
  readonly #replay: ReplayModel<A> & { skipTo?(rev: number): void };
  /** The reads, sorted by the rev that they saw. Those before `#nextRead` have been checked. */
  readonly #reads: readonly ObservedRead<A>[];
  #nextRead = 0;
  readonly #openReads: OpenRead<A>[] = [];
  /** The range of entries over which the current state holds. All reads of that state share it. */
  #currentRange: LogRange = { first: 0, last: Number.POSITIVE_INFINITY };

  constructor(operations: readonly Operation<A>[], replay: ReplayModel<A>) {
    this.#operations = operations;
    this.#replay = replay;
    this.#reads = operations
      .flatMap((operation) => this.#toObservedRead(operation))
      .sort((a, b) => a.at - b.at);
  }

  #toObservedRead(operation: Operation<A>): readonly ObservedRead<A>[] {
    const { ask: request, answer } = operation;
    if (answer.kind !== 'ok' || !this.#replay.freshness(request)) return [];
    const at = answer.reply['at'];
    if (typeof at === 'number') return [{ operation, reply: answer.reply, at }];
    this.#report('reply', operation, 'has a reply without the rev that it read');
    return [];
  }

  /** Replays the log, and compares each reply with the model's. */
  replayLog(committed: readonly CommittedEntry<A>[]): void {
    const byId = new Map(this.#operations.map((operation) => [operation.id, operation]));
    let last = 0;
    this.#checkReadsAt(0);
    this.#matchOpenReads(0);
    for (const entry of committed) {
      if (entry.index !== last + 1)
        this.#reportLog([], `entry ${entry.index} of the log follows entry ${last}`);
      last = entry.index;
      const { rev } = this.#replay;
      this.#apply(entry, byId);
      if (this.#replay.rev !== rev) {
        this.#currentRange.last = last - 1;
        this.#closeReads();
        this.#checkReadsAt(last);
      }
      this.#matchOpenReads(last);
    }
    this.#closeReads();
    for (const { operation, at } of this.#reads.slice(this.#nextRead)) {
      this.#report(
        'reply',
        operation,
        `read rev ${at}, but the log ends at rev ${this.#replay.rev}`,
      );
    }
    for (const operation of this.#operations) {
      const { id, ask: request, answer } = operation;
      if (answer.kind !== 'ok' || this.#replay.freshness(request) || this.#ranges.has(id)) continue;
      const { index } = answer.reply;
      this.#report(
        'acknowledged',
        operation,
        `was acknowledged with index ${index}, but is not in the log`,
      );
    }
  }

  #apply(
    { index, id, ask: request, clockMs, history, version, skipsToRev, ...wall }: DecodedEntry<A>,
    byId: ReadonlyMap<number, Operation<A>>,
  ): void {
    if (skipsToRev !== undefined) this.#replay.skipTo?.(skipsToRev);
    if (clockMs !== undefined) this.#replay.pass?.(clockMs, wall.wallMs, wall.latestWallMs);
    if (history !== undefined) this.#replay.begin?.(history);
    if (version !== undefined) this.#replay.enable?.(version);
    if (request === null) return;
    const reply = this.#replay.apply(request, index);
    if (id === null) return;
    const operation = byId.get(id);
    if (!operation)
      return this.#reportLog([id], `entry ${index} contains request ${id}, which no client sent`);
    if (request !== operation.ask && !isDeepStrictEqual(request, operation.ask))
      this.#report('log', operation, `appears as ${formatRequest(request)} in entry ${index}`);
    const before = this.#ranges.get(id);
    if (before) {
      if (this.#replay.mayRepeat?.(request)) return;
      return this.#report(
        'once',
        operation,
        `is in the log twice, at index ${before.first} and ${index}`,
      );
    }
    const { answer } = operation;
    // A write that was skipped behind another has had no effect, so a later attempt can give the reply.
    const isAnsweredLater = answer.kind === 'ok' && Number(answer.reply['index']) > index;
    if (isAnsweredLater && isSkippedBehind(reply)) return;
    this.#ranges.set(id, { first: index, last: index });
    if (answer.kind === 'ok')
      this.#compare(operation, answer.reply, reply, `replaying entry ${index} gives`);
    else if (answer.kind === 'rejected' && reply['code'] !== answer.code)
      this.#report(
        'rejected',
        operation,
        `was rejected with ${answer.code}, but took effect at index ${index}`,
      );
  }

  /** Checks the reads that saw the state after entry `index`. */
  #checkReadsAt(index: number): void {
    this.#currentRange = { first: index, last: Number.POSITIVE_INFINITY };
    const { rev } = this.#replay;
    for (; this.#nextRead < this.#reads.length; this.#nextRead += 1) {
      const { operation, reply, at } = this.#reads[this.#nextRead] as ObservedRead<A>;
      if (at > rev) return;
      if (at < rev) {
        this.#report('reply', operation, `read rev ${at}, an intermediate state of entry ${index}`);
        continue;
      }
      const matches = this.#replay.matcher?.(operation.ask, reply);
      if (matches) {
        this.#openReads.push({ operation, reply, at, matches });
        continue;
      }
      this.#ranges.set(operation.id, this.#currentRange);
      const expected = this.#replay.read(operation.ask);
      this.#compare(operation, reply, expected, `the state after entry ${index} has`);
    }
  }

  #matchOpenReads(index: number): void {
    for (const { operation, matches } of this.#openReads) {
      if (!matches()) continue;
      const first = this.#ranges.get(operation.id)?.first ?? index;
      this.#ranges.set(operation.id, { first, last: index });
    }
  }

  /** Reports the open reads that matched no state with their rev. */
  #closeReads(): void {
    for (const { operation, reply, at } of this.#openReads.splice(0)) {
      if (this.#ranges.has(operation.id)) continue;
      const problem = `returned ${JSON.stringify(reply)}, which matches no state at rev ${at}`;
      this.#report('reply', operation, problem);
    }
  }

  #compare(
    operation: Operation<A>,
    actual: ReplyFields,
    expected: ReplyFields,
    source: string,
  ): void {
    const differingFields = Object.keys({ ...actual, ...expected }).filter(
      (name) => name !== 'ok' && !isDeepStrictEqual(actual[name], expected[name]),
    );
    if (differingFields.length === 0) return;
    const formatFields = (fields: ReplyFields): string =>
      differingFields
        .map((name) => `${name} ${JSON.stringify(fields[name]) ?? 'missing'}`)
        .join(', ');
    this.#report(
      'reply',
      operation,
      `returned ${formatFields(actual)}, but ${source} ${formatFields(expected)}`,
    );
  }

  /**
   * Checks log positions against real time: each operation must take effect after every entry that
   * a reply revealed before its call. If that holds, a valid total order exists, in which each read
   * is placed as early as its rev and the earlier replies allow.
   */
  checkRealTime(): void {
    const returns = this.#operations
      .filter(({ answer }) => answer.kind === 'ok')
      .sort((a, b) => Number(a.returnedAt) - Number(b.returnedAt));
    let highest: ObservedIndex | undefined;
    const highestByNode = new Map<string, ObservedIndex>();
    let next = 0;
    for (const operation of this.#operations.toSorted((a, b) => a.calledAt - b.calledAt)) {
      for (; Number(returns[next]?.returnedAt) < operation.calledAt; next += 1) {
        const by = returns[next] as Operation<A>;
        const index = this.#ranges.get(by.id)?.first ?? 0;
        if (index > (highest?.index ?? 0)) highest = { index, by };
        const { servedBy = '' } = by;
        if (index > (highestByNode.get(servedBy)?.index ?? 0))
          highestByNode.set(servedBy, { index, by });
      }
      const range = this.#ranges.get(operation.id);
      if (!range) continue;
      const freshness = this.#replay.freshness(operation.ask);
      const { servedBy } = operation;
      if (freshness) {
        this.#checkRead(operation, range, freshness, highest);
        const observed = servedBy && highestByNode.get(servedBy);
        if (observed && range.last < observed.index)
          this.#report(
            'monotone',
            operation,
            `read an older state than an earlier read at ${servedBy}`,
            observed,
          );
      } else if (highest && range.first <= highest.index)
        this.#report('real time', operation, `took effect at index ${range.first}`, highest);
    }
  }

  #checkRead(
    read: Operation<A>,
    { last }: LogRange,
    { isStale, atLeast }: Freshness,
    highest: ObservedIndex | undefined,
  ): void {
    const at = read.answer.kind === 'ok' ? Number(read.answer.reply['at']) : 0;
    const description = `read rev ${at}`;
    if (at < atLeast)
      this.#report('fresh', read, `${description}, but required at least rev ${atLeast}`);
    if (!isStale && highest && last < highest.index)
      this.#report(
        'real time',
        read,
        `${description}, which was current only up to entry ${last}`,
        highest,
      );
  }

  #report(
    rule: WitnessRule,
    operation: Operation<A>,
    problem: string,
    observed?: ObservedIndex,
  ): void {
    const operationIds = observed ? [operation.id, observed.by.id] : [operation.id];
    const before = observed
      ? `; before it started, ${formatOperation(observed.by)} had observed entry ${observed.index}`
      : '';
    const sentence = `${formatOperation(operation)} ${problem}${before}`;
    this.violations.push({ rule, operationIds, sentence });
  }

  #reportLog(operationIds: readonly number[], sentence: string): void {
    this.violations.push({ rule: 'log', operationIds, sentence });
  }
}

function formatOperation({ id, client, ask: request }: Operation<unknown>): string {
  return `client ${client}'s ${formatRequest(request)} (operation ${id})`;
}
