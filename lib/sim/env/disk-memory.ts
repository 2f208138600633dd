import type { Disk, DiskFile } from '../../storage/fs/disk.ts';
import { StorageError } from '../../util/errors.ts';
import { type CrashOptions, MemoryFile, type RandomSource } from './memory-file.ts';

export type DiskOperation = {
  readonly kind: 'create' | 'rename' | 'remove' | 'write' | 'sync' | 'syncDirectory';
  readonly name: string;
};

/**
 * The ways in which a disk operation can fail. `io` and `full` return an error and have no effect.
 * `lie` applies to syncs: it also returns an error, and the file then looks fully written, but only
 * part of it may be durable and no later sync writes the rest.
 */
export type DiskFault = 'io' | 'full' | 'lie';

/** By default nothing fails, a failed sync persists nothing, and syncs complete in a microtask. */
export type MemoryDiskOptions = {
  readonly fault?: (operation: DiskOperation) => DiskFault | null;
  readonly random?: RandomSource;
  /** Schedules the completion of each `sync` and `syncDirectory`. */
  readonly scheduleSync?: (done: () => void) => void;
  /** Called for each `syncBlocking`, which blocks the caller's thread. */
  readonly onBlockingSync?: () => void;
  /** Called before a write makes a file longer. It throws if there is no space. */
  readonly onGrowth?: (bytes: number, name: string) => void;
};

export type FileMap = Map<string, MemoryFile>;

export type DirectoryChange = {
  readonly removed: string | null;
  readonly added: string | null;
  readonly file: MemoryFile;
};

type Directory = {
  readonly names: FileMap;
  readonly durable: FileMap;
  /** Directory changes since the last sync. Each may or may not survive a crash. */
  changes: DirectoryChange[];
};

export function createDirectory(files: Iterable<readonly [string, MemoryFile]>): Directory {
  const names = [...files];
  return { names: new Map(names), durable: new Map(names), changes: [] };
}

export function applyDirectoryChange(
  names: FileMap,
  { removed, added, file }: DirectoryChange,
): void {
  if (removed !== null) names.delete(removed);
  if (added !== null) names.set(added, file);
}

/**
 * An in-memory directory that can lose, tear and fail writes like a real one. Its behavior depends
 * only on its options, so it is deterministic. An instance belongs to one process; the next process
 * uses the disk that `restart` or `crash` returns.
 */
export class MemoryDisk implements Disk {
  readonly path = 'memory';
  readonly #options: MemoryDiskOptions;
  /** The durable files, and the directory changes that may or may not survive a crash. */
  readonly directoryState: Directory;
  #isDetached = false;

  constructor(options: MemoryDiskOptions = {}, directory: Directory = createDirectory([])) {
    this.#options = options;
    this.directoryState = directory;
  }

  get names(): readonly string[] {
    return [...this.directoryState.names.keys()];
  }

  sizeOf(name: string): number {
    return this.#file(name).size;
  }

  async list(): Promise<readonly string[]> {
    return this.names;
  }

  async open(name: string): Promise<DiskFile> {
    return this.#createHandle(name, this.#file(name));
  }

  async create(name: string): Promise<DiskFile> {
    this.#startOperation({ kind: 'create', name });
    if (this.directoryState.names.has(name))
      throw new StorageError('IO', `${this.path}/${name} already exists`);
    const file = new MemoryFile();
    this.#recordChange({ removed: null, added: name, file });
    return this.#createHandle(name, file);
  }

  async rename(from: string, to: string): Promise<void> {
    this.#startOperation({ kind: 'rename', name: from });
    this.#recordChange({ removed: from, added: to, file: this.#file(from) });
  }

  async remove(name: string): Promise<void> {
    this.#startOperation({ kind: 'remove', name });
    this.#recordChange({ removed: name, added: null, file: this.#file(name) });
  }

  syncDirectory(): Promise<void> {
    return this.#sync({ kind: 'syncDirectory', name: '' }, () => {
      const included = new Set(this.directoryState.changes);
      return () => {
        const { changes, durable } = this.directoryState;
        for (const change of changes)
          if (included.has(change)) applyDirectoryChange(durable, change);
        this.directoryState.changes = changes.filter((change) => !included.has(change));
      };
    });
  }

  /**
   * Simulates a process exit. Returns the disk for the next process, with all writes, synced or
   * not.
   */
  restart(options: MemoryDiskOptions = this.#options): MemoryDisk {
    this.#isDetached = true;
    return new MemoryDisk(options, this.directoryState);
  }

  /**
   * Simulates a power failure. Returns the disk for the next process, with a random subset of the
   * unsynced writes.
   */
  crash(random: RandomSource, crash: CrashOptions, options: MemoryDiskOptions = {}): MemoryDisk {
    this.#isDetached = true;
    const names: FileMap = new Map(this.directoryState.durable);
    for (const change of this.directoryState.changes) {
      if (random() < crash.kept) applyDirectoryChange(names, change);
    }
    const files = [...names].map(([name, file]) => [name, file.afterCrash(random, crash)] as const);
    return new MemoryDisk(options, createDirectory(files));
  }

  #file(name: string): MemoryFile {
    const file = this.directoryState.names.get(name);
    if (file === undefined) throw new StorageError('IO', `${this.path}/${name} does not exist`);
    return file;
  }

  #recordChange(change: DirectoryChange): void {
    change.file.name = change.added ?? change.file.name;
    applyDirectoryChange(this.directoryState.names, change);
    this.directoryState.changes.push(change);
  }

  #startOperation(operation: DiskOperation, file?: MemoryFile): void {
    if (this.#isDetached)
      throw new StorageError('IO', 'the process that owned this disk has exited');
    const fault = this.#options.fault?.(operation) ?? null;
    if (fault === null) return;
    if (fault === 'lie') file?.failSync(this.#options.random ?? (() => 1));
    const code = fault === 'full' ? 'FULL' : 'IO';
    const reason = fault === 'full' ? 'failed: the disk is full' : 'failed';
    throw new StorageError(code, `${operation.kind} of ${this.path}/${operation.name} ${reason}`);
  }

  async #sync(operation: DiskOperation, start: () => () => void, file?: MemoryFile): Promise<void> {
    this.#startOperation(operation, file);
    const complete = start();
    const schedule = this.#options.scheduleSync ?? queueMicrotask;
    await new Promise<void>((resolve) => {
      schedule(() => {
        complete();
        resolve();
      });
    });
  }

  #createHandle(name: string, file: MemoryFile): DiskFile {
    file.name = name;
    return {
      name,
      size: async () => file.size,
      read: async (position, length) => file.read(position, length),
      write: (position, parts) => {
        this.#startOperation({ kind: 'write', name: file.name });
        const growth = parts.reduce((end, { length }) => end + length, position) - file.size;
        if (growth > 0) this.#options.onGrowth?.(growth, file.name);
        for (const part of parts) {
          file.write(position, part);
          position += part.length;
        }
      },
      sync: () => this.#sync({ kind: 'sync', name: file.name }, () => file.sync(), file),
      syncBlocking: () => {
        this.#startOperation({ kind: 'sync', name: file.name }, file);
        this.#options.onBlockingSync?.();
        file.sync()();
      },
      close: async () => {},
    };
  }
}
