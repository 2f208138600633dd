/**
 * Notes on disk which handler is running. A handler that exhausts the memory, exits or never returns
 * does so again at every start, and leaves no other trace of the entry that is to blame.
 *
 * The file holds one record: `f64 index`, `u8 length` and the name of the handler. The index is 0
 * between batches. The file is not synced, because only a crash of the process matters.
 */
import { closeSync, constants, openSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import type { Index } from '../raft/types.ts';

export const CRASH_MARKER_FILE = 'running-1';
const NAME_OFFSET = 9;
const NAME_BYTES_MAX = 255;

export type InterruptedHandler = { readonly handler: string; readonly index: Index };

export class CrashMarker {
  /** The handler that was running when the previous process ended, if any. */
  readonly interrupted: InterruptedHandler | null = null;
  readonly #record = Buffer.alloc(NAME_OFFSET + NAME_BYTES_MAX);
  #file: number | null = null;
  /** The index in the file. The timers of one entry need only one write. */
  #index = 0;

  constructor(directory: string) {
    const path = join(directory, CRASH_MARKER_FILE);
    try {
      this.#file = openSync(path, constants.O_RDWR | constants.O_CREAT, 0o600);
      this.interrupted = decode(readFileSync(this.#file));
      this.#index = this.interrupted ? -1 : 0;
    } catch {
      // The node runs without the marker. The replay check reports that the directory is unusable.
    }
  }

  set(handler: string, index: Index): void {
    if (index === this.#index) return;
    const record = this.#record;
    const length = record.write(handler, NAME_OFFSET);
    record.writeDoubleLE(index);
    record[NAME_OFFSET - 1] = length;
    this.#write(NAME_OFFSET + length);
    this.#index = index;
  }

  clear(): void {
    if (this.#index === 0) return;
    this.#record.writeDoubleLE(0);
    this.#write(NAME_OFFSET);
    this.#index = 0;
  }

  close(): void {
    if (this.#file !== null) closeSync(this.#file);
    this.#file = null;
  }

  #write(length: number): void {
    try {
      if (this.#file !== null) writeSync(this.#file, this.#record, 0, length, 0);
    } catch {
      // A full disk must not stop the node.
    }
  }
}

function decode(bytes: Buffer): InterruptedHandler | null {
  const index = bytes.length > NAME_OFFSET ? bytes.readDoubleLE() : 0;
  if (!Number.isSafeInteger(index) || index <= 0) return null;
  const end = NAME_OFFSET + (bytes[NAME_OFFSET - 1] as number);
  return { index, handler: bytes.toString('utf8', NAME_OFFSET, end) };
}
