import type { ManagedStorage, StorageUsage } from '../../storage/space/managed-storage.ts';
import { PAGE_OVERHEAD } from '../../storage/space/volume.ts';
import { CountedTable } from '../engine/counted-table.ts';
import type { WriteBackStore } from '../engine/write-back-store.ts';
import { KEY_METADATA_BYTES } from '../keys/key-table.ts';
import type { KvAccounting } from '../space/accounting.ts';
import { type KvLimits, type KvStateMachine, openKvStateMachine } from '../state-machine.ts';

const JOURNAL_TABLE = 'keys journal';
const HISTORY_TABLE = 'history';

/** Whether a table counts toward the limit of the data. */
export function holdsData(table: string): boolean {
  return table !== JOURNAL_TABLE && table !== HISTORY_TABLE;
}

/** Unwinds maintenance that must give way to other work. */
export class Interrupted extends Error {}

/** A compacted copy of the file that replaces it. */
export type FileCopy = {
  /** The size of the copy so far. */
  readonly copyBytes: number;
  /** @throws {Interrupted} or {StorageError}. */
  run(): Promise<void>;
};

/** The file below the write-back cache. The simulator replaces it. */
export type MeasuredFile = {
  measure(): Pick<StorageUsage, 'fileBytes' | 'usedBytes'> & {
    readonly tables: ReadonlyMap<string, number>;
    readonly sparseBytes?: number;
  };
  /** Lets other work run between two steps of a long job. */
  pause(): Promise<void>;
};

export type OpenFile<File extends MeasuredFile = MeasuredFile> = {
  readonly file: File;
  /** The write-back cache in front of `file`. */
  readonly tables: WriteBackStore;
  readonly stateMachine: KvStateMachine;
  /** The table of keys, if its size is counted. */
  readonly keys: CountedTable | null;
};

/** Measures the LMDB file and reclaims its space. It also serializes all work on the whole file. */
export class LmdbMaintenance implements ManagedStorage {
  readonly #createCopy: (isInterrupted: () => boolean) => FileCopy;
  readonly #getOpenFile: () => OpenFile | null;
  /** Settles when the last exclusive job has ended. Null if there is none. */
  #lastJob: Promise<unknown> | null = null;
  #maintenance: Promise<unknown> = Promise.resolve();
  /** The number of reasons for which maintenance must stop. */
  #interruptions = 0;
  #isStopped = false;
  #defragmentation: FileCopy | null = null;
  #historyBytesMax = Number.POSITIVE_INFINITY;

  constructor(
    getOpenFile: () => OpenFile | null,
    createCopy: (isInterrupted: () => boolean) => FileCopy,
  ) {
    this.#createCopy = createCopy;
    this.#getOpenFile = getOpenFile;
  }

  get usage(): StorageUsage | null {
    const openFile = this.#getOpenFile();
    if (openFile === null || this.#isStopped) return null;
    const { bufferedBytes, journalBytes, memtableBytes, hasUnflushedDeletes } = openFile.tables;
    const { queues } = openFile.stateMachine.context.database;
    const { fileBytes, usedBytes, tables, sparseBytes = 0 } = openFile.file.measure();
    return {
      fileBytes,
      usedBytes,
      sparseBytes,
      journalBytes: tables.get(JOURNAL_TABLE) ?? 0,
      historyBytes: tables.get(HISTORY_TABLE) ?? 0,
      // The journal has every write to a key, but only the last one is flushed.
      unflushedBytes: bufferedBytes + Math.min(journalBytes, memtableBytes) * PAGE_OVERHEAD,
      copyBytes: this.#defragmentation?.copyBytes ?? 0,
      hasUnflushedDeletes: hasUnflushedDeletes || queues.values.hasDeletes,
      writeError: openFile.tables.writeError,
    };
  }

  get storedBytes(): number | null {
    const openFile = this.#getOpenFile();
    if (!openFile?.keys) return null;
    const { queueBytes, replyBytes } = openFile.stateMachine.accounting;
    return openFile.keys.bytes + queueBytes + replyBytes;
  }

  get accounting(): KvAccounting | null {
    return this.#getOpenFile()?.stateMachine.accounting ?? null;
  }

  limitHistory(bytes: number): void {
    this.#historyBytesMax = bytes;
  }

  /** Opens the state machine on `tables`, so that this instance can limit and count its data. */
  openStateMachine(
    tables: WriteBackStore,
    configured: KvLimits,
    isCounted: boolean,
  ): Pick<OpenFile, 'stateMachine' | 'keys'> {
    const { revs, bytes } = configured.history;
    const getBytes = (): number => Math.min(bytes, this.#historyBytesMax);
    // The limit of the change log follows later calls to `limitHistory`.
    const history = {
      revs,
      get bytes() {
        return getBytes();
      },
    };
    const limits = { ...configured, history };
    const keys = isCounted ? new CountedTable(tables.open('keys'), KEY_METADATA_BYTES) : null;
    return { stateMachine: openKvStateMachine(tables, limits, keys), keys };
  }

  async flush(): Promise<void> {
    await this.#maintain(async ({ file, tables, stateMachine }) => {
      const pause = (): Promise<void> => this.#interruptAfter(file.pause());
      const { state, queues } = stateMachine.context.database;
      const { changeLog } = state;
      queues.values.hasDeletes = false;
      let previousBytes: number;
      do {
        previousBytes = changeLog.bytes;
        // An empty batch makes the next write-back trim a part of the change log.
        stateMachine.apply([]);
        await tables.flush(pause);
        await pause();
      } while (changeLog.bytes > this.#historyBytesMax && changeLog.bytes < previousBytes);
    });
  }

  defragment(): Promise<boolean> {
    return this.#maintain(async ({ file, tables }) => {
      await tables.flush(() => this.#interruptAfter(file.pause()));
      this.#defragmentation = this.#createCopy(() => this.#interruptions > 0);
      try {
        await this.#defragmentation.run();
      } finally {
        this.#defragmentation = null;
      }
    });
  }

  /** Runs `job` after all earlier ones. If there are none, it starts synchronously. */
  exclusively<T>(job: () => Promise<T>): Promise<T> {
    const result = this.#lastJob ? this.#lastJob.then(job) : job();
    const release = (): void => {
      if (this.#lastJob === ended) this.#lastJob = null;
    };
    const ended = result.then(release, release);
    this.#lastJob = ended;
    return result;
  }

  /** Like `exclusively`, but interrupts maintenance instead of waiting for it to complete. */
  preempt<T>(job: () => Promise<T>): Promise<T> {
    this.#interruptions += 1;
    return this.exclusively(job).finally(() => {
      this.#interruptions -= 1;
    });
  }

  /** Interrupts maintenance permanently, and resolves once it no longer uses the files. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#interruptions += 1;
    await this.#maintenance;
  }

  /** Runs a maintenance job exclusively. Resolves to false if it was interrupted. */
  #maintain(job: (openFile: OpenFile) => Promise<void>): Promise<boolean> {
    return this.exclusively(async () => {
      const openFile = this.#getOpenFile();
      if (openFile === null || this.#interruptions > 0) return false;
      const result = job(openFile);
      this.#maintenance = result.catch(() => {}); // The error is handled below.
      try {
        await result;
        return true;
      } catch (error) {
        if (error instanceof Interrupted) return false;
        throw error;
      }
    });
  }

  async #interruptAfter(pause: Promise<void>): Promise<void> {
    await pause;
    if (this.#interruptions > 0) throw new Interrupted();
  }
}
