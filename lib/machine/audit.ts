/** The checks of `testCluster` and `simulateMachine` for mistakes that a running node cannot see. */
import { inspect } from 'node:util';
import {
  decodeRequest,
  type ErrorReply,
  type Reply,
  type Request,
} from '../protocol/client/request.ts';
import { type Entry, payloadOf } from '../raft/log/entry.ts';
import type { Index } from '../raft/types.ts';
import type { Applied, ApplyBudget } from '../storage/state-machine.ts';
import { UnsupportedValueError } from '../util/errors.ts';
import { SILENT } from '../util/logger.ts';
import { type AdapterOptions, MachineAdapter } from './adapter.ts';
import { digestNow } from './codec/digest.ts';
import type { AnyMachine } from './definition.ts';
import { Executor, type HandlerObserver } from './executor.ts';
import { decodeRaw, type Outcome, readText } from './messages.ts';
import { createBookkeeping } from './replicated.ts';

/** A longer log is neither kept nor checked. */
const LOG_BYTES_MAX = 256 << 20;
/** Each kind of failure is checked this often in any case, and then while the budget lasts. */
const CHECKS_PER_HANDLER = 3;
/** The number of tokens that the checks may encode, which takes about a second. */
const BUDGET_TOKENS = 4_000_000;

export const NONDETERMINISM_ADVICE =
  'Use context.now and context.random() instead of Date and Math.random(), keep all data in the ' +
  'state, and do not change the state in a query or a view';

export type Mistake = {
  readonly message: string;
  /** Set if the audit has found only that a node differs from the replay, and not why. */
  readonly isDivergence?: true;
};

/** Decides which calls are checked, since each check encodes the whole state twice. */
class CheckBudget {
  readonly #counts = new Map<string, number>();
  #tokens = BUDGET_TOKENS;

  take(handler: string): boolean {
    const count = this.#counts.get(handler) ?? 0;
    this.#counts.set(handler, count + 1);
    return count < CHECKS_PER_HANDLER || this.#tokens > 0;
  }

  /** Returns null if the state holds an unsupported value, which the nodes report themselves. */
  digest(state: unknown): number | null {
    try {
      const { sum, tokens } = digestNow(state);
      this.#tokens -= tokens;
      return sum;
    } catch (error) {
      if (error instanceof UnsupportedValueError) return null;
      throw error;
    }
  }
}

/** Keeps the log of a cluster under test, and replays it to find mistakes in the handlers. */
export class Audit {
  /** The error of the first query that threw. */
  failedQuery: string | null = null;
  /** Each entry, and the code that applied it first. */
  readonly #log = new Map<Index, { readonly entry: Entry; readonly machine: AnyMachine }>();
  readonly #queryBudget = new CheckBudget();
  #logBytes = 0;
  #queryMistake: string | null = null;

  *entries(): Generator<Entry> {
    for (let index = 1; this.#log.has(index); index += 1)
      yield this.#log.get(index)?.entry as Entry;
  }

  addEntry(entry: Entry, machine: AnyMachine): void {
    if (this.#log.has(entry.index) || this.#logBytes > LOG_BYTES_MAX) return;
    this.#log.set(entry.index, { entry, machine });
    this.#logBytes += entry.bytes;
  }

  /** Runs a query, and notes if it changes the state. */
  watchQuery<T>(name: string, state: unknown, run: () => T): T {
    const budget = this.#queryBudget;
    if (this.#queryMistake !== null || !budget.take(name)) return run();
    const before = budget.digest(state);
    const result = run();
    if (budget.digest(state) !== before) {
      this.#queryMistake = `query ${name} changed the state, which only commands and timers may do`;
    }
    return result;
  }

  /** Describes the first mistake that the log and the queries show, or returns null. */
  findMistake(): string | null {
    return this.checkNodes(new Map())?.message ?? null;
  }

  /**
   * Like `findMistake`, but also compares nodes with the replay.
   *
   * @param nodes stopped nodes, whose last state and results must equal those of the replay.
   */
  checkNodes(nodes: ReadonlyMap<number, MachineAdapter>): Mistake | null {
    if (this.#queryMistake !== null) return { message: this.#queryMistake };
    const unfinished = new Map<Index, string>();
    const observer: HandlerObserver = {
      afterHandler(handler, index, outcome) {
        const thrown = describeThrown(outcome);
        if (thrown !== null) unfinished.set(index, `${handler} ${thrown}`);
      },
    };
    let difference: Mistake | null = null;
    for (const executor of this.#replay(() => observer)) difference ??= compare(executor, nodes);
    const message = unfinished.size > 0 ? this.#findPartialChange(unfinished) : null;
    return message === null ? difference : { message };
  }

  /** Replays the log again, and compares the state before and after the handlers that threw. */
  #findPartialChange(unfinished: ReadonlyMap<Index, string>): string | null {
    const budget = new CheckBudget();
    let mistake: string | null = null;
    let before: number | null = null;
    const observe = (getState: () => unknown): HandlerObserver => ({
      beforeHandler(_, index) {
        const kind = unfinished.get(index);
        before = kind !== undefined && budget.take(kind) ? budget.digest(getState()) : null;
      },
      afterHandler: (handler, index, outcome, failure) => {
        const thrown = before === null ? null : describeThrown(outcome);
        if (thrown === null || budget.digest(getState()) === before) return;
        const detail = failure === null ? '' : ` (${failure})`;
        mistake ??=
          `${handler} changed the state and then threw ${thrown}${detail} at ` +
          `${describeEntry(this.#log.get(index)?.entry as Entry)}. Nothing is rolled back, so make ` +
          'every check before the first change';
      },
    });
    for (const _ of this.#replay(observe)) if (mistake !== null) break;
    return mistake;
  }

  /** Yields after each entry. It ends early at an entry that has also stopped the nodes. */
  *#replay(observe: (getState: () => unknown) => HandlerObserver): Generator<Executor> {
    let executor: Executor | undefined;
    const observer = observe(() => executor?.state);
    for (let next = this.#log.get(1); next; next = this.#log.get(next.entry.index + 1)) {
      const { entry, machine } = next;
      try {
        if (executor?.machine !== machine) {
          const bookkeeping = executor?.bookkeeping ?? createBookkeeping(machine.name);
          const options = { machine, logger: SILENT, observer };
          executor = new Executor(options, bookkeeping, executor?.state);
          for (const _ of executor.load());
        }
        executor.apply(entry);
      } catch {
        return;
      }
      yield executor;
    }
  }
}

/** Returns null if the handler returned. Each result is a kind of failure with its own checks. */
function describeThrown(outcome: Outcome): string | null {
  if (outcome.field === 'failed') return 'an exception';
  if (outcome.field !== 'rejected') return null;
  return `the Rejection ${(decodeRaw(outcome) as { code: string }).code}`;
}

/** Compares the replay with the nodes that stopped at the same entry. */
function compare(
  { state, bookkeeping }: Executor,
  nodes: ReadonlyMap<number, MachineAdapter>,
): Mistake | null {
  const { index, version, outcomeSum } = bookkeeping;
  for (const [id, node] of nodes) {
    if (node.applied !== index || version === 0) continue;
    try {
      const isSame = digestNow(node.state).sum === digestNow(state).sum;
      if (isSame && node.bookkeeping.outcomeSum === outcomeSum) continue;
    } catch (error) {
      const reason = (error as Error).message;
      return { message: `no snapshot can be taken after entry ${index}: ${reason}` };
    }
    const message =
      `a handler is not deterministic: the state or a result of node ${id} after entry ${index} ` +
      `differs from a replay of the log. ${NONDETERMINISM_ADVICE}`;
    return { message, isDivergence: true };
  }
  return null;
}

/** An adapter that reports its entries and queries to an audit. */
export class AuditedAdapter extends MachineAdapter {
  readonly #machine: AnyMachine;
  /** A barrier would restart the checksum of the results, which the audit compares with a replay. */
  override readonly comparesAtStart = false;
  readonly #audit: Audit;

  constructor(machine: AnyMachine, options: AdapterOptions, audit: Audit) {
    super(machine, options);
    this.#machine = machine;
    this.#audit = audit;
  }

  override apply(entries: readonly Entry[], budget?: ApplyBudget): readonly Applied[] {
    const results = super.apply(entries, budget);
    for (const entry of entries.slice(0, results.length))
      this.#audit.addEntry(entry, this.#machine);
    return results;
  }

  /** A restarted node replays its log, so that a test also shows whether new code can do that. */
  override needsSnapshot(): boolean {
    return false;
  }

  override read(request: Request): Reply | ErrorReply {
    const name = readText(request.args.get('name'));
    const reply = this.#audit.watchQuery(name, this.state, () => super.read(request));
    if (!reply.ok && reply.code === 'FAILED') this.#audit.failedQuery ??= reply.message;
    return reply;
  }
}

/** Returns the index of an entry, with the name and the input of its command. */
export function describeEntry(entry: Entry): string {
  const request = entry.kind === 'command' ? decodeRequest(payloadOf(entry)) : null;
  const args =
    request && 'args' in request ? [request.args.get('name'), request.args.get('input')] : [];
  const words = args
    .filter((arg) => arg !== undefined)
    .map((arg) => inspect(decodeRaw(arg), { breakLength: Infinity }));
  return words.length === 0 ? `entry ${entry.index}` : `entry ${entry.index} (${words.join(', ')})`;
}
