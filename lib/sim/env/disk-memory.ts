import type { Disk, DiskFile } from '../../storage/fs/disk.ts';
import { StorageError } from '../../util/errors.ts';
import { type Chance, type Crash, MemoryFile } from './memory-file.ts';

export type DiskOperation = {
  readonly kind: 'create' | 'rename' | 'remove' | 'write' | 'sync' | 'syncDirectory';
  readonly name: string;
};

/**
 * How an operation goes wrong. `io` and `full` report an error and do nothing. `lie` is for syncs:
 * it reports an error too, and afterwards the file looks as if all had been written, although at
 * most a part of it is durable and no later sync will write the rest.
 */
export type DiskFault = 'io' | 'full' | 'lie';

/** Left out: nothing fails, a failed sync has written nothing, and syncs end in a microtask. */
export type MemoryDiskOptions = {
  readonly fault?: (operation: DiskOperation) => DiskFault | null;
  readonly chance?: Chance;
  /** Runs the end of every `sync` and `syncDirectory`. */
  readonly finish?: (done: () => void) => void;
  /** Told of every `syncNow`, which takes its time in the caller's thread. */
  readonly blocked?: () => void;
};

type Names = Map<string, MemoryFile>;

export type NameChange = {
  readonly gone: string | null;
  readonly added: string | null;
  readonly file: MemoryFile;
};

type Directory = {
  readonly names: Names;
  readonly durable: Names;
  /** Changes of names since the last sync; each may or may not survive a crash. */
  changes: NameChange[];
};

function directoryOf(files: Iterable<readonly [string, MemoryFile]>): Directory {
  const names = [...files];
  return { names: new Map(names), durable: new Map(names), changes: [] };
}

export function changeNames(names: Names, { gone, added, file }: NameChange): void {
  if (gone !== null) names.delete(gone);
  if (added !== null) names.set(added, file);
}

/**
 * A directory in memory that can lose, tear and refuse what a real one can. What it does is decided
 * by its options alone, so the same calls have the same results. It belongs to one process: the
 * next one gets what `restart` or `crash` returns.
 */
export class MemoryDisk implements Disk {
  readonly path = 'memory';
  readonly #options: MemoryDiskOptions;
  readonly #directory: Directory;
  #hasEnded = false;

  constructor(options: MemoryDiskOptions = {}, directory: Directory = directoryOf([])) {
    this.#options = options;
    this.#directory = directory;
  }

  get names(): readonly string[] {
    return [...this.#directory.names.keys()];
  }

  sizeOf(name: string): number {
    return this.#file(name).size;
  }

  static holding(
    files: Iterable<readonly [string, Uint8Array]>,
    options: MemoryDiskOptions = {},
  ): MemoryDisk {
    const made = [...files].map(([name, bytes]) => [name, new MemoryFile(bytes)] as const);
    return new MemoryDisk(options, directoryOf(made));
  }

  async list(): Promise<readonly string[]> {
    return this.names;
  }

  async open(name: string): Promise<DiskFile> {
    return this.#handle(name, this.#file(name));
  }

  async create(name: string): Promise<DiskFile> {
    this.#begin({ kind: 'create', name });
    if (this.#directory.names.has(name))
      throw new StorageError('IO', `${this.path}/${name} exists already`);
    const file = new MemoryFile();
    this.#change({ gone: null, added: name, file });
    return this.#handle(name, file);
  }

  async rename(from: string, to: string): Promise<void> {
    this.#begin({ kind: 'rename', name: from });
    this.#change({ gone: from, added: to, file: this.#file(from) });
  }

  async remove(name: string): Promise<void> {
    this.#begin({ kind: 'remove', name });
    this.#change({ gone: name, added: null, file: this.#file(name) });
  }

  syncDirectory(): Promise<void> {
    return this.#sync({ kind: 'syncDirectory', name: '' }, () => {
      const begun = new Set(this.#directory.changes);
      return () => {
        const { changes, durable } = this.#directory;
        for (const change of changes) if (begun.has(change)) changeNames(durable, change);
        this.#directory.changes = changes.filter((change) => !begun.has(change));
      };
    });
  }

  /** The process ends. @returns the disk for the next one, with everything that this one wrote, synced or not. */
  restart(options: MemoryDiskOptions = this.#options): MemoryDisk {
    this.#hasEnded = true;
    return new MemoryDisk(options, this.#directory);
  }

  /** The power fails. @returns the disk for the next process, with any part of what was not synced. */
  crash(chance: Chance, crash: Crash, options: MemoryDiskOptions = {}): MemoryDisk {
    this.#hasEnded = true;
    const names: Names = new Map(this.#directory.durable);
    for (const change of this.#directory.changes) {
      if (chance() < crash.kept) changeNames(names, change);
    }
    const files = [...names].map(([name, file]) => [name, file.crashed(chance, crash)] as const);
    return new MemoryDisk(options, directoryOf(files));
  }

  /** What the next process would find if this one were killed now. Syncs that are under way never end there. */
  fork(options: MemoryDiskOptions = {}): MemoryDisk {
    const { names, durable, changes } = this.#directory;
    const copies = new Map<MemoryFile, MemoryFile>();
    const copyOf = (file: MemoryFile): MemoryFile => {
      const copy = copies.get(file) ?? file.copy();
      copies.set(file, copy);
      return copy;
    };
    const copied = (from: Names): Names =>
      new Map([...from].map(([name, file]) => [name, copyOf(file)]));
    return new MemoryDisk(options, {
      names: copied(names),
      durable: copied(durable),
      changes: changes.map((change) => ({ ...change, file: copyOf(change.file) })),
    });
  }

  /** What is durable, and which changes of names may or may not survive a crash; to look at only. */
  get atStake(): Readonly<Directory> {
    return this.#directory;
  }

  failSync(name: string, chance: Chance): void {
    this.#file(name).failSync(chance);
  }

  flip(name: string, offset: number, bit: number): void {
    this.#file(name).flip(offset, bit);
  }

  #file(name: string): MemoryFile {
    const file = this.#directory.names.get(name);
    if (file === undefined) throw new StorageError('IO', `${this.path}/${name} does not exist`);
    return file;
  }

  #change(change: NameChange): void {
    change.file.name = change.added ?? change.file.name;
    changeNames(this.#directory.names, change);
    this.#directory.changes.push(change);
  }

  #begin(operation: DiskOperation, file?: MemoryFile): void {
    if (this.#hasEnded) throw new StorageError('IO', 'the process that had this disk has ended');
    const fault = this.#options.fault?.(operation) ?? null;
    if (fault === null) return;
    if (fault === 'lie') file?.failSync(this.#options.chance ?? (() => 1));
    const code = fault === 'full' ? 'FULL' : 'IO';
    const why = fault === 'full' ? 'failed: the disk is full' : 'failed';
    throw new StorageError(code, `${operation.kind} of ${this.path}/${operation.name} ${why}`);
  }

  async #sync(operation: DiskOperation, begin: () => () => void, file?: MemoryFile): Promise<void> {
    this.#begin(operation, file);
    const end = begin();
    const finish = this.#options.finish ?? queueMicrotask;
    await new Promise<void>((resolve) => {
      finish(() => {
        end();
        resolve();
      });
    });
  }

  #handle(name: string, file: MemoryFile): DiskFile {
    file.name = name;
    return {
      name,
      size: async () => file.size,
      read: async (position, length) => file.read(position, length),
      write: (position, parts) => {
        this.#begin({ kind: 'write', name: file.name });
        for (const part of parts) {
          file.write(position, part);
          position += part.length;
        }
      },
      sync: () => this.#sync({ kind: 'sync', name: file.name }, () => file.sync(), file),
      syncBlocking: () => {
        this.#begin({ kind: 'sync', name: file.name }, file);
        this.#options.blocked?.();
        file.sync()();
      },
      close: async () => {},
    };
  }
}
