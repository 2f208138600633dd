import { deepStrictEqual, ok } from 'node:assert/strict';
import { copyFileSync, existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { COPY_NAMES } from '../../../lib/kv/lmdb/defragment.ts';
import { openDatabase } from '../../../lib/kv/open.ts';
import type { SnapshottableKvStateMachine } from '../../../lib/kv/snapshot-support.ts';
import type { ManagedStorage } from '../../../lib/storage/space/managed-storage.ts';
import { MODEL_LIMITS } from './model-log.ts';

export type Task = 'flush' | 'snapshot' | 'defragmentation';
/** The stage of the tasks in progress. Every task starts with a flush. */
export type Stage = 'flushing' | 'copying a snapshot' | 'copying the file' | 'updating the copy';

type Snapshot = { readonly index: number; readonly chunks: readonly Buffer[] };

/** The database of one node in real files, with its latest snapshot, across restarts. */
export class DatabaseNode {
  machine!: SnapshottableKvStateMachine;
  readonly #root: string;
  readonly #memtableBytes: number;
  readonly #tasks = new Set<Promise<unknown>>();
  readonly #errors: unknown[] = [];
  #directory: string;
  #crashes = 0;
  #boot = 0;
  #snapshot: Snapshot | null = null;
  #isCopyingSnapshot = false;
  #isInterrupting = false;
  /** The entries up to this index have reached the file, so a process crash must keep them. */
  #flushedIndex = 0;

  constructor(root: string, memtableBytes: number) {
    this.#root = root;
    this.#memtableBytes = memtableBytes;
    this.#directory = join(root, '0');
  }

  /** Null if no task is in progress. */
  get stage(): Stage | null {
    if (this.#tasks.size === 0) return null;
    if (this.#isCopyingSnapshot) return 'copying a snapshot';
    if (existsSync(join(this.#directory, COPY_NAMES[1]))) return 'updating the copy';
    return this.#storage.usage?.copyBytes ? 'copying the file' : 'flushing';
  }

  get #storage(): ManagedStorage {
    return this.machine.managedStorage as ManagedStorage;
  }

  /** Opens the database, and installs the snapshot if the database had to be discarded. */
  async open(expected: 'kept' | 'discarded' = 'kept'): Promise<void> {
    const { machine, notes } = await openDatabase({
      directory: this.#directory,
      lastLogIndex: Number.MAX_SAFE_INTEGER,
      limits: MODEL_LIMITS,
      cache: { boot: `${this.#boot}`, mount: 'mount' },
      memtableBytes: this.#memtableBytes,
      countsStoredBytes: true,
    });
    this.machine = machine;
    ok(notes.length > 0 === (expected === 'discarded'), `expected it to be ${expected}: ${notes}`);
    if (expected === 'discarded') await this.install();
    const { applied } = machine;
    ok(applied >= this.#flushedIndex, `entry ${this.#flushedIndex} was flushed, but not kept`);
  }

  start(task: Task): void {
    const { applied } = this.machine;
    const running: Promise<unknown> = this.#run(task)
      .then(() => {
        if (!this.#isInterrupting) this.#flushedIndex = applied;
      })
      .catch((error: Error) => {
        const isAborted = this.#isInterrupting && /database was closed/.test(error.message);
        if (!isAborted) this.#errors.push(error);
      })
      .finally(() => this.#tasks.delete(running));
    this.#tasks.add(running);
  }

  /** Waits for the tasks, and throws the error of any that failed. */
  async finishTasks(): Promise<void> {
    await Promise.all(this.#tasks);
    this.#isInterrupting = false;
    if (this.#errors.length > 0) throw this.#errors[0];
  }

  /** Replaces the database with the latest snapshot. `onChunk` runs while the file is incomplete. */
  async install(onChunk = (): void => {}): Promise<void> {
    const { index, chunks } = this.#snapshot as Snapshot;
    this.#isInterrupting = true;
    await this.machine.install(
      (async function* () {
        for (const chunk of chunks) {
          yield chunk;
          onChunk();
        }
      })(),
    );
    await this.finishTasks();
    deepStrictEqual({ installed: this.machine.applied }, { installed: index });
    this.#flushedIndex = index;
  }

  async restart(): Promise<void> {
    const describe = () => ({ applied: this.machine.applied, bytes: this.#storage.storedBytes });
    const before = describe();
    await this.close();
    await this.open();
    deepStrictEqual(describe(), before);
  }

  async kill(): Promise<void> {
    await this.#continueFrom(this.#copyFiles(), 'kept');
  }

  async killDuringInstall(): Promise<void> {
    let files: string | undefined;
    await this.install(() => {
      files ??= this.#copyFiles();
    });
    await this.#continueFrom(files as string, 'discarded');
  }

  async cutPower(): Promise<void> {
    this.#boot += 1;
    await this.#continueFrom(this.#copyFiles(), 'discarded');
  }

  async close(): Promise<void> {
    this.#isInterrupting = true;
    await this.machine.close();
    await this.finishTasks();
  }

  async #run(task: Task): Promise<void> {
    if (task === 'flush') return this.#storage.flush();
    if (task === 'snapshot') return this.#takeSnapshot();
    const isComplete = await this.#storage.defragment();
    ok(isComplete || this.#isInterrupting, 'the defragmentation gave up');
  }

  async #takeSnapshot(): Promise<void> {
    const chunks: Buffer[] = [];
    try {
      const { applied } = await this.machine.copy(async (bytes) => {
        this.#isCopyingSnapshot = true;
        chunks.push(Buffer.from(bytes));
      });
      this.#snapshot = { index: applied.index, chunks };
    } finally {
      this.#isCopyingSnapshot = false;
    }
  }

  /** Copies the files as `kill -9` would leave them at this moment, and returns their directory. */
  #copyFiles(): string {
    this.#crashes += 1;
    const directory = join(this.#root, `${this.#crashes}`);
    mkdirSync(directory);
    for (const name of readdirSync(this.#directory)) {
      try {
        copyFileSync(join(this.#directory, name), join(directory, name));
      } catch (error) {
        // A task may be removing the file on another thread.
        if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      }
    }
    return directory;
  }

  async #continueFrom(directory: string, expected: 'kept' | 'discarded'): Promise<void> {
    await this.close();
    rmSync(this.#directory, { recursive: true });
    this.#directory = directory;
    await this.open(expected);
  }
}
