import { Raw } from '../../../protocol/msgpack/raw.ts';
import { U48_BYTES, writeU48BE } from '../../engine/u48.ts';
import { type Job, sliceRun } from '../job.ts';
import type { SummedTable } from './rows.ts';

/** The size limit of a shared row. It fits in one page of LMDB, so any free page can be reused for it. */
const SHARED_ROW_BYTES_MAX = 4000;
const SHARED_ROW_JOBS_MAX = 255;
const OFFSET_BYTES = 2;
/**
 * The size at which a shared row that has shrunk is stored in pieces. Those can share pages, whereas a
 * row of more than half a page takes a whole one. The first piece has all the offsets.
 */
const SPLIT_ROW_BYTES_MAX = 3000;
const PIECE_BYTES = SHARED_ROW_JOBS_MAX * OFFSET_BYTES;

const SINGLE = 0;
const SHARED = 1;
const REMAINING = 2;
const SUCCESSOR = 3;
const SECOND_PIECE = 4;

const ERASED = new Raw(Buffer.alloc(0));

/**
 * The table `jobs`, which holds the values. A key is a u48 job ID and one of these bytes:
 *
 * - `SINGLE`: the row is the value of that job.
 * - `SHARED`: the row holds consecutive jobs from that ID on: the u16 end offset of each value,
 *   followed by the values.
 * - `REMAINING`: the u8 number of jobs that still need the shared row, once some have finished. If that row
 *   is in several pieces, their u8 number follows.
 * - `SUCCESSOR`: the value that replaces that of a running job when its run ends (job-keys.ts).
 * - `SECOND_PIECE` and above: the rest of a shared row that is in pieces.
 */
export class JobValues {
  readonly #table: SummedTable;
  /** Whether a value was removed since this was last reset. */
  hasDeletes = false;

  constructor(table: SummedTable) {
    this.#table = table;
  }

  /**
   * Stores new jobs with consecutive IDs, and returns one run for each row.
   *
   * @param model The first job, whose other fields all of them get.
   */
  add(model: Job, values: readonly Raw[]): readonly Job[] {
    const runs: Job[] = [];
    for (let first = 0; first < values.length;) {
      const [id, count] = [model.id + first, countForRow(values, first)];
      if (count === 1) this.#table.put(valueKey(id, SINGLE), (values[first] as Raw).bytes);
      else this.#table.put(valueKey(id, SHARED), encodeRow(values.slice(first, first + count)));
      const run = sliceRun(model, first, count);
      run.slot = 0;
      run.rowJobs = count;
      runs.push(run);
      first += count;
    }
    return runs;
  }

  /** Returns the size of each value of a run. */
  measure(run: Job): readonly number[] {
    if (run.bytes > 0) return [run.bytes];
    if (run.rowJobs === 1) return [this.#table.lengthOf(valueKey(run.id, SINGLE))];
    const row = this.#table.require(valueKey(run.id - run.slot, SHARED));
    const sizes: number[] = [];
    for (let slot = run.slot; slot < run.slot + run.count; slot += 1) {
      sizes.push(offsetOf(row, run.rowJobs, slot + 1) - offsetOf(row, run.rowJobs, slot));
    }
    return sizes;
  }

  /** Returns a copy of the value of each job. */
  read(jobs: readonly Job[]): readonly Raw[] {
    let shared: { readonly id: number; readonly row: Buffer } | null = null;
    return jobs.map(({ id, slot, rowJobs }) => {
      if (rowJobs === 1) return new Raw(Buffer.from(this.#table.require(valueKey(id, SINGLE))));
      // Copying the whole row pays only for several jobs.
      const piece = jobs.length === 1 ? this.#table.require(pieceKey(id - slot, 0)) : null;
      if (piece && offsetOf(piece, rowJobs, slot + 1) <= piece.length)
        return new Raw(Buffer.from(valueAt(piece, rowJobs, slot).bytes));
      if (shared?.id !== id - slot)
        shared = { id: id - slot, row: this.#readRow(id - slot, rowJobs) };
      return valueAt(shared.row, rowJobs, slot);
    });
  }

  /** Removes the values of these jobs and runs. A shared row goes with its last job. */
  remove(jobs: readonly Job[]): void {
    this.hasDeletes = true;
    let count = 0;
    for (const [i, job] of jobs.entries()) {
      const next = jobs[i + 1];
      count += job.count;
      const rowId = job.id - job.slot;
      if (job.rowJobs > 1 && next && next.rowJobs > 1 && next.id - next.slot === rowId) continue;
      if (job.rowJobs === 1) this.#table.remove(valueKey(job.id, SINGLE));
      else this.#leaveRow(rowId, job.rowJobs, count);
      count = 0;
    }
  }

  /**
   * Erases the values of removed jobs from the rows that other jobs still need. Workers soon finish
   * a whole row, but the neighbors of a job in the middle of a backlog may wait for long.
   */
  erase(jobs: readonly Job[]): void {
    const rows = new Map<number, { readonly rowJobs: number; readonly slots: Set<number> }>();
    for (const { id, slot, rowJobs } of jobs.filter((job) => job.rowJobs > 1)) {
      const row = rows.getOrInsertComputed(id - slot, () => ({ rowJobs, slots: new Set() }));
      row.slots.add(slot);
    }
    for (const [rowId, { rowJobs, slots }] of rows) this.#eraseSlots(rowId, rowJobs, slots);
  }

  #eraseSlots(rowId: number, rowJobs: number, slots: ReadonlySet<number>): void {
    const key = valueKey(rowId, REMAINING);
    const [remaining, oldPieces = 1] = this.#table.get(key) ?? [];
    if (remaining === undefined) return;
    const old = this.#readRow(rowId, rowJobs);
    const row = encodeRow(
      Array.from({ length: rowJobs }, (_, i) => (slots.has(i) ? ERASED : valueAt(old, rowJobs, i))),
    );
    const step = row.length > SPLIT_ROW_BYTES_MAX ? row.length : PIECE_BYTES;
    const pieces = Math.ceil(row.length / step);
    for (let i = 0; i < pieces; i += 1) {
      this.#table.put(pieceKey(rowId, i), row.subarray(i * step, (i + 1) * step));
    }
    for (let i = pieces; i < oldPieces; i += 1) this.#table.remove(pieceKey(rowId, i));
    this.#table.put(key, encodeRemaining(remaining, pieces));
  }

  /** Returns a copy of a shared row. */
  #readRow(rowId: number, rowJobs: number): Buffer {
    let row = Buffer.from(this.#table.require(pieceKey(rowId, 0)));
    for (let i = 1; row.length < offsetOf(row, rowJobs, rowJobs); i += 1) {
      row = Buffer.concat([row, this.#table.require(pieceKey(rowId, i))]);
    }
    return row;
  }

  /**
   * Gives each job a row of its own, and updates the job. Otherwise a few jobs that wait for long
   * would retain the values of all their neighbors.
   */
  separate(jobs: readonly Job[]): void {
    const sharing = jobs.filter(({ rowJobs }) => rowJobs > 1);
    if (sharing.length === 0) return;
    const values = this.read(sharing);
    this.remove(sharing);
    for (const [i, job] of sharing.entries()) {
      this.#table.put(valueKey(job.id, SINGLE), (values[i] as Raw).bytes);
      job.slot = 0;
      job.rowJobs = 1;
    }
  }

  setSuccessor(id: number, { bytes }: Raw): void {
    this.#table.put(valueKey(id, SUCCESSOR), bytes);
  }

  readSuccessor(id: number): Raw {
    return new Raw(Buffer.from(this.#table.require(valueKey(id, SUCCESSOR))));
  }

  removeSuccessor(id: number): void {
    this.hasDeletes = true;
    this.#table.remove(valueKey(id, SUCCESSOR));
  }

  #leaveRow(rowId: number, rowJobs: number, count: number): void {
    const key = valueKey(rowId, REMAINING);
    const stored = count === rowJobs ? null : this.#table.get(key);
    const remaining = (stored?.[0] ?? rowJobs) - count;
    const pieces = stored?.[1] ?? 1;
    if (remaining > 0) return this.#table.put(key, encodeRemaining(remaining, pieces));
    if (stored !== null) this.#table.remove(key);
    for (let i = 0; i < pieces; i += 1) this.#table.remove(pieceKey(rowId, i));
  }
}

function valueKey(id: number, form: number): Buffer {
  const key = Buffer.allocUnsafe(U48_BYTES + 1);
  writeU48BE(key, id, 0);
  key[U48_BYTES] = form;
  return key;
}

function pieceKey(rowId: number, piece: number): Buffer {
  return valueKey(rowId, piece === 0 ? SHARED : SECOND_PIECE + piece - 1);
}

function encodeRemaining(jobs: number, pieces: number): Buffer {
  return Buffer.from(pieces === 1 ? [jobs] : [jobs, pieces]);
}

/** Returns how many values, starting at `first`, go into one row. */
function countForRow(values: readonly Raw[], first: number): number {
  const countMax = Math.min(values.length - first, SHARED_ROW_JOBS_MAX);
  let bytes = 0;
  for (let count = 0; count < countMax; count += 1) {
    bytes += OFFSET_BYTES + (values[first + count] as Raw).bytes.length;
    if (bytes > SHARED_ROW_BYTES_MAX) return Math.max(1, count);
  }
  return countMax;
}

const SCRATCH_ROW = Buffer.allocUnsafeSlow(SHARED_ROW_BYTES_MAX);

/** Encodes a shared row. The result is valid until the next call. */
function encodeRow(values: readonly Raw[]): Buffer {
  let at = values.length * OFFSET_BYTES;
  for (const [slot, { bytes }] of values.entries()) {
    SCRATCH_ROW.set(bytes, at);
    at += bytes.length;
    SCRATCH_ROW.writeUInt16BE(at, slot * OFFSET_BYTES);
  }
  return SCRATCH_ROW.subarray(0, at);
}

function valueAt(row: Buffer, rowJobs: number, slot: number): Raw {
  return new Raw(row.subarray(offsetOf(row, rowJobs, slot), offsetOf(row, rowJobs, slot + 1)));
}

function offsetOf(row: Buffer, rowJobs: number, slot: number): number {
  return slot === 0 ? rowJobs * OFFSET_BYTES : row.readUInt16BE((slot - 1) * OFFSET_BYTES);
}
