import { isDeepStrictEqual } from 'node:util';
import {
  type Condition,
  contains,
  type Fields,
  type Operation,
  type Span,
  type Step,
  spanOf,
  type Txn,
} from './program.ts';

/** The result of a call that fails by its own arguments: it increments a value of another type. */
export const NOT_AN_INTEGER: Fields = { notAnInteger: true };

type Entry = {
  readonly value: unknown;
  /** Whether the key has not been written, or not been deleted, since the program started. */
  readonly hasFirstRev: boolean;
  readonly hasFirstCreation: boolean;
};

/** Runs operations one after another, and returns the fields that their results must have. */
export class Model {
  #entries = new Map<string, Entry>();
  readonly #unordered: ReadonlySet<string>;

  /** @param unordered The keys about which the model predicts nothing. */
  constructor(stored: ReadonlyMap<string, unknown>, unordered: ReadonlySet<string> = new Set()) {
    for (const [key, value] of stored)
      this.#entries.set(key, { value, hasFirstRev: true, hasFirstCreation: true });
    this.#unordered = unordered;
  }

  get keys(): readonly string[] {
    return [...this.#entries.keys()];
  }

  read(key: string): unknown {
    return this.#entries.get(key)?.value;
  }

  listValues(span: Span): unknown[] {
    return this.#listKeys(span).map((key) => this.read(key));
  }

  /** @param observed The actual result. It decides only what depends on an unordered key. */
  apply(operation: Operation, observed: Fields = {}): Fields {
    if (operation.op === 'update' || operation.op === 'changes') return {};
    return operation.op === 'txn'
      ? this.#applyTxn(operation, observed)
      : this.#applyStep(operation);
  }

  #applyTxn(txn: Txn, observed: Fields): Fields {
    const mayBeRejected = [...txn.then, ...txn.else].some((it) => it.op === 'increment');
    const isUnordered = (it: Step | Condition) => 'key' in it && this.#unordered.has(it.key);
    if (observed === NOT_AN_INTEGER && mayBeRejected)
      if ([...txn.if, ...txn.then, ...txn.else].some(isUnordered)) return NOT_AN_INTEGER;
    const succeeded = txn.if.some(isUnordered)
      ? observed['succeeded'] === true
      : txn.if.every((it) => this.#holds(it));
    const before = mayBeRejected ? new Map(this.#entries) : this.#entries;
    const results = (succeeded ? txn.then : txn.else).map((step) => this.#applyStep(step));
    if (!results.includes(NOT_AN_INTEGER)) return { succeeded, results };
    this.#entries = before;
    return NOT_AN_INTEGER;
  }

  #applyStep(step: Step): Fields {
    if (step.op === 'range') return {};
    if (step.op === 'delete.range') return this.#deleteRange(spanOf(step));
    const { key } = step;
    if (this.#unordered.has(key)) return {};
    const current = this.read(key);
    const found = current !== undefined;
    switch (step.op) {
      case 'get':
        return { found, value: current };
      case 'delete':
        return { deleted: this.#entries.delete(key) };
      case 'put':
        return this.#write(key, step.value, {});
      case 'expire':
        return found ? this.#write(key, current, { found }) : { found };
      case 'cas':
        if (!this.#holds(step)) return { swapped: false, current };
        return this.#write(key, step.value, { swapped: true });
      default: {
        if (found && typeof current !== 'number') return NOT_AN_INTEGER;
        const value = Number(current ?? 0) + step.by;
        return this.#write(key, value, { value });
      }
    }
  }

  #write(key: string, value: unknown, result: Fields): Fields {
    const hasFirstCreation = this.#entries.get(key)?.hasFirstCreation ?? false;
    this.#entries.set(key, { value, hasFirstRev: false, hasFirstCreation });
    return result;
  }

  #deleteRange(span: Span): Fields {
    const keys = this.#listKeys(span);
    for (const key of keys) this.#entries.delete(key);
    return [...this.#unordered].some((key) => contains(span, key)) ? {} : { deleted: keys.length };
  }

  #listKeys(span: Span): string[] {
    const [from, to] = span;
    if (to === `${from}\0`) return this.#entries.has(from) ? [from] : [];
    return this.keys.filter((key) => contains(span, key));
  }

  #holds({ key, expect }: Condition): boolean {
    const entry = this.#entries.get(key);
    if (entry === undefined) return 'absent' in expect;
    if ('value' in expect) return isDeepStrictEqual(entry.value, expect.value);
    return 'rev' in expect ? entry.hasFirstRev : 'created' in expect && entry.hasFirstCreation;
  }
}
