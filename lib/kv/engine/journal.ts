import { StorageError } from '../../util/errors.ts';
import type { Blocks, Rows } from './memtable.ts';
import type { Done } from './overlay-table.ts';
import { KEY_BYTES_MAX, type Table } from './store.ts';
import { readU48, U48_BYTES, u48, writeU48 } from './u48.ts';

const HEADER_BYTES = 6;
const REMOVED = 0xffff_ffff;
/** The value is in the table already. */
const PASSED = 0xffff_fffe;
/** From here on LMDB gives a value pages of its own, and it is no use to write it twice. */
const LARGE_BYTES = 8192;

/** Some of what was written, in its order. */
type Run = { readonly block: Buffer; bytes: number };

/**
 * What was written to a table and is not in it yet, in this order: runs of rows under numbers that count up. Each
 * row is added when it is written, while the processor has it at hand, as
 *
 *     u16 bytes of the key   u32 bytes of the value, REMOVED or PASSED   key   value
 */
export class Journal {
  readonly #table: Table;
  readonly #memory: Blocks;
  /** Those that are not in the table of the journal yet. */
  #runs: Run[] = [];
  /** Numbers of the first run that is there, and of the next one; set here alone. */
  first = 1;
  next = 1;

  constructor(table: Table, memory: Blocks) {
    this.#table = table;
    this.#memory = memory;
  }

  /** Bytes of what `write` writes next. */
  get bytes(): number {
    return this.#runs.reduce((sum, run) => sum + run.bytes, 0);
  }

  /**
   * Reads the runs that an earlier process left, and returns their size in bytes.
   *
   * @throws {StorageError} CORRUPT if a run is malformed or missing. LMDB has no checksums.
   */
  read(into: Rows): number {
    let bytes = 0;
    for (const { key, value } of this.#table.rows(null, null)) {
      if (key.length !== U48_BYTES) throw corrupt(`a run has a key of ${key.length} bytes`);
      const number = readU48(key, 0);
      if (bytes === 0) this.first = number;
      else if (number !== this.next) throw corrupt(`run ${this.next} is missing`);
      this.next = number + 1;
      readRun(number, value, into);
      bytes += value.length;
    }
    return bytes;
  }

  /** @returns false if the value is large: whoever writes the journal brings it to its table at once. */
  add(rows: Rows, row: number): boolean {
    const [keyBytes, valueBytes] = [rows.keyBytes(row), rows.valueBytes(row)];
    const isLarge = valueBytes >= LARGE_BYTES;
    const length = HEADER_BYTES + keyBytes + (isLarge ? 0 : Math.max(0, valueBytes));
    let run = this.#runs.at(-1);
    if (!run || run.bytes + length > run.block.length) {
      run = { block: this.#memory.take(length), bytes: 0 };
      this.#runs.push(run);
    }
    const { block, bytes: at } = run;
    const told = isLarge ? PASSED : valueBytes < 0 ? REMOVED : valueBytes;
    writeU48(block, keyBytes * 2 ** 32 + told, at); // both lengths at once
    rows.copy(row, block, at + HEADER_BYTES, length - HEADER_BYTES);
    run.bytes += length;
    return !isLarge;
  }

  /** Within a transaction below. */
  write(): Done {
    for (const [i, { block, bytes }] of this.#runs.entries()) {
      this.#table.put(u48(this.next + i), block.subarray(0, bytes));
    }
    return () => {
      this.next += this.#runs.length;
      this.#memory.give(this.#runs.map(({ block }) => block));
      this.#runs = [];
    };
  }

  /**
   * Within a transaction below: removes runs before the number `needed`, a few of the oldest. A later one has whatever
   * else was written of the same keys.
   */
  remove(needed: number): Done {
    const end = Math.min(needed, this.first + RUNS_MAX);
    for (let run = this.first; run < end; run += 1) this.#table.remove(u48(run));
    return () => {
      this.first = end;
    };
  }
}

/** Runs removed in one transaction, so that none takes long. */
const RUNS_MAX = 4;

function readRun(number: number, run: Buffer, into: Rows): void {
  for (let at = 0; at < run.length; ) {
    const keyAt = at + HEADER_BYTES;
    if (keyAt > run.length) throw corrupt(`run ${number} ends inside a row header`);
    const keyEnd = keyAt + run.readUInt16BE(at);
    const bytes = run.readUInt32BE(at + 2);
    const key = run.subarray(keyAt, keyEnd);
    at = bytes >= PASSED ? keyEnd : keyEnd + bytes;
    if (at > run.length) throw corrupt(`run ${number} ends inside a row`);
    if (key.length < 1 || key.length > KEY_BYTES_MAX) {
      throw corrupt(`run ${number} has a row with a key of ${key.length} bytes`);
    }
    if (bytes === PASSED) into.pass(key);
    else into.write(key, bytes === REMOVED ? null : run.subarray(keyEnd, at));
  }
}

function corrupt(problem: string): StorageError {
  return new StorageError('CORRUPT', `the journal of the database is damaged: ${problem}`);
}
