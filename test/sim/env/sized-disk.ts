import type { MemoryDisk } from '../../../lib/sim/env/disk-memory.ts';
import { Volume } from '../../../lib/storage/space/volume.ts';
import type { FileSize, VolumeFiles } from '../../../lib/storage/space/volume-files.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import { listFileSizes } from './disk-images.ts';

/**
 * A file system of a fixed size. It charges the node's files, its flight recordings and
 * the files of another program.
 */
export class SizedDisk implements VolumeFiles {
  readonly size: number;
  /** The shipped code that measures the disk. */
  readonly volume = new Volume(this);
  /** The most that the node's flight recordings may take. */
  recordingBytesMax = 0;
  /** The size of the copy that a defragmentation is writing. */
  copyBytes = 0;
  foreignBytes = 0;
  /** Whether the other program takes every block as soon as it is free, like a runaway logger. */
  isRunaway = false;
  #recordingBytes = 0;
  readonly #getLog: () => MemoryDisk;
  readonly #measureFiles: () => number;

  /** @param measureFiles returns the total size of the log, the snapshots and the database. */
  constructor(size: number, measureFiles: () => number, getLog: () => MemoryDisk) {
    this.#getLog = getLog;
    this.size = size;
    this.#measureFiles = measureFiles;
  }

  get free(): number {
    const own = this.#measureFiles() + this.copyBytes + this.#recordingBytes;
    // A file asks for the free space before it grows, so the other program always comes first.
    if (this.isRunaway) this.foreignBytes = Math.max(this.foreignBytes, this.size - own);
    return Math.max(0, this.size - own - this.foreignBytes);
  }

  /** Lets another program take this share of the free space. */
  fill(share: number): void {
    this.foreignBytes += Math.floor(share * this.free);
  }

  /** Stops the other program, and frees its space. */
  removeForeignFiles(): void {
    this.isRunaway = false;
    this.foreignBytes = 0;
  }

  /** Charges a recorded turn. The recorder stops when the disk is full. */
  record(bytes: number): void {
    const room = Math.max(0, this.recordingBytesMax - this.#recordingBytes);
    this.#recordingBytes += Math.min(bytes, room, this.free);
  }

  /** @throws {StorageError} FULL if a file cannot grow by `bytes`. */
  requireFree(bytes: number, file: string): void {
    if (bytes <= this.free) return;
    throw new StorageError('FULL', `${file} needs ${bytes} bytes, and ${this.free} are free`);
  }

  measure(): { readonly free: number; readonly size: number } {
    return { free: this.free, size: this.size };
  }

  listLog(): readonly FileSize[] {
    return listFileSizes(this.#getLog());
  }

  readLog(name: string, position: number, length: number): Buffer {
    return this.#getLog().directoryState.names.get(name)?.read(position, length) ?? Buffer.alloc(0);
  }
}
