import { assert } from '../../util/assert.ts';
import type { Span } from './byte-slice.ts';
import type { Blocks, Rows } from './memtable.ts';
import type { Bounds, Drafts, Revision, Row, Table } from './store.ts';

/** Takes down that what was written to the store below is there for good; called once its transaction has ended. */
export type Done = () => void;

/** What tables have in common: whether a transaction is under way, and how much was written and is kept back. */
export type Stage = { isOpen: boolean; rows: number; bytes: number; readonly memory: Blocks };

/** A table below, and rows in memory that count before it. */
export abstract class LayeredTable implements Table {
  protected readonly below: Table;
  protected readonly drafts: Drafts | null;
  readonly #stage: Stage;

  constructor(below: Table, stage: Stage, drafts: Drafts | null = null) {
    this.below = below;
    this.drafts = drafts;
    this.#stage = stage;
  }

  /** The newest first, which is written to. */
  protected abstract readonly layers: readonly [Rows, ...Rows[]];

  get(key: Uint8Array): Buffer | null {
    const held = this.#held(key);
    return held === undefined ? this.below.get(key) : held;
  }

  /** What is in memory; undefined for nothing. */
  #held(key: Uint8Array): Buffer | null | undefined {
    for (const rows of this.layers) {
      const row = rows.find(key);
      if (row >= 0) return this.finished(key, rows.valueOf(row));
    }
    return undefined;
  }

  /** The value of a row with this key, if need be with what the store below knows: no layer before that has the key. */
  protected finished(key: Uint8Array, value: Buffer | null): Buffer | null {
    if (value && this.drafts?.isDraft(value, 0)) this.drafts.finish(value, this.below.get(key));
    return value;
  }

  /** Is told of each row of the newest layer that was written. */
  protected wrote(_row: number): void {}

  put(key: Uint8Array, value: Uint8Array): void {
    this.#write(key, value);
  }

  revise(key: Span, length: number, revision: Revision): void {
    const newest = this.layers[0];
    this.#note(key.length + length);
    let row = newest.revise(key, length, revision);
    if (row < 0) {
      const { view } = key;
      const before = revision.mayDraft && this.drafts ? this.#held(view) : this.get(view);
      row = newest.bring(view, length, revision, before);
    }
    this.wrote(row);
  }

  expect(hashes: Int32Array): void {
    for (const rows of this.layers) rows.expect(hashes);
  }

  remove(key: Uint8Array): void {
    this.#write(key, null);
  }

  rows(...bounds: Bounds): Iterable<Row> {
    return this.layers.reduceRight(
      (older, rows) => (rows.size === 0 ? older : this.#covered(older, rows, bounds)),
      this.below.rows(...bounds),
    );
  }

  *keys(...bounds: Bounds): Iterable<Buffer> {
    if (this.layers.every(({ size }) => size === 0)) yield* this.below.keys(...bounds);
    else for (const { key } of this.rows(...bounds)) yield key;
  }

  /** What `older` gives, with `newer` before it: of each key only what is newer, and nothing if that was removed. */
  *#covered(older: Iterable<Row>, newer: Rows, [from, to, order]: Bounds): Iterable<Row> {
    const sign = order === 'falling' ? -1 : 1;
    const found = newer.between(from, to, order === 'falling')[Symbol.iterator]();
    let next = found.next();
    for (const one of older) {
      let distance = 1;
      for (; !next.done && distance > 0; next = found.next()) {
        distance = sign * one.key.compare(newer.keyOf(next.value));
        if (distance < 0) break;
        yield* this.#copyOf(newer, next.value);
      }
      if (distance !== 0) yield one;
    }
    for (; !next.done; next = found.next()) yield* this.#copyOf(newer, next.value);
  }

  /** Nothing if it was removed. */
  #copyOf(rows: Rows, row: number): readonly Row[] {
    const key = Buffer.from(rows.keyOf(row));
    const value = this.finished(key, rows.valueOf(row));
    return value ? [{ key, value: Buffer.from(value) }] : [];
  }

  #write(key: Uint8Array, value: Uint8Array | null): void {
    this.#note(key.length + (value?.length ?? 0));
    this.wrote(this.layers[0].write(key, value));
  }

  #note(bytes: number): void {
    assert(this.#stage.isOpen, 'a write needs a transaction');
    this.#stage.rows += 1;
    this.#stage.bytes += bytes;
  }
}
