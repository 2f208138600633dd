import type { LogWrite } from '../../../lib/raft/output.ts';
import type { Term } from '../../../lib/raft/types.ts';
import type {
  DiskFault,
  DiskOperation,
  MemoryDisk,
  MemoryDiskOptions,
} from '../../../lib/sim/env/disk-memory.ts';
import type { RecoveredLog } from '../../../lib/storage/log-store.ts';
import { isTemporary } from '../../../lib/storage/wal/segment.ts';
import { applyWrites, type LogModel, readModel } from '../../integration/storage/wal-model.ts';
import { entries, hard, ManualTimer, openLog, write } from '../../unit/storage/wal-fixture.ts';

/**
 * An operation that a node performs on its log. The names are short because they are typed on the
 * command line to reproduce a failure.
 */
export type LogOperation =
  /** Appends one entry, in a batch of one sector. */
  | 'small'
  /** Appends one entry that needs three sectors, most of them zeros. */
  | 'large'
  /** Replaces up to two entries with one entry of a new term. */
  | 'replace'
  /**
   * Stores a vote, or a new term if the node has already voted. The write starts just as a seal is
   * being written.
   */
  | 'vote'
  /** Two writes in one commit; the second replaces what the first appended. */
  | 'two'
  /** Stays idle until the log writes a seal. */
  | 'seal';

export const OPERATIONS: readonly LogOperation[] = [
  'small',
  'large',
  'replace',
  'vote',
  'two',
  'seal',
];

const LARGE_BYTES = 900;

/**
 * Returns the writes that `operation` commits to a log with the given contents. A seal has none.
 *
 * @param number the operation's position in the sequence, which makes its payload unique.
 */
export function createWrites(
  operation: LogOperation,
  model: LogModel,
  number: number,
): readonly LogWrite[] {
  const { term, vote } = model.hard;
  const length = model.entries.length;
  const letter = String.fromCharCode(97 + number);
  switch (operation) {
    case 'small':
      return [append(model, letter)];
    case 'large':
      return [append(model, letter + '\0'.repeat(LARGE_BYTES))];
    case 'replace':
      return [newLeader(Math.max(1, length - 1), term, letter)];
    case 'vote':
      return [write([], vote === null ? hard(Math.max(1, term), 2) : hard(term + 1))];
    case 'two':
      return [append(model, letter), newLeader(length + 1, Math.max(1, term), letter, letter)];
    case 'seal':
      return [];
  }
}

function append({ hard: { term }, entries: { length } }: LogModel, payload: string): LogWrite {
  if (term > 0) return write(entries(length + 1, term, payload));
  return write(entries(length + 1, 1, payload), hard(1));
}

function newLeader(first: number, term: Term, ...payloads: string[]): LogWrite {
  return write(entries(first, term + 1, ...payloads), hard(term + 1));
}

/** Yields every sequence of `length` operations. */
export function* enumerateSequences(length: number): Generator<readonly LogOperation[]> {
  if (length === 0) {
    yield [];
    return;
  }
  for (const before of enumerateSequences(length - 1)) {
    for (const operation of OPERATIONS) yield [...before, operation];
  }
}

/** The WAL options and scheduling of a process. */
export type ProcessSetting = {
  readonly segmentBytes: number;
  /**
   * With 0, every sync is asynchronous. Otherwise small batches are synced in the calling thread.
   */
  readonly inThreadBytes: number;
  /**
   * When the next segment is preallocated: between operations, during the next one, or when it is
   * needed.
   */
  readonly spare: 'between' | 'during' | 'late';
};

/**
 * After a crash, the log must equal `acknowledged`, or `attempted`, which adds the commit in
 * progress.
 */
export type ExpectedLog = { readonly acknowledged: LogModel; readonly attempted: LogModel };

/**
 * Called before each disk operation, and may return a fault to inject. It is also called with null
 * whenever the expected contents change or an operation ends.
 */
export type DiskObserver = (
  logProcess: LogProcess,
  operation: DiskOperation | null,
) => DiskFault | null;

/** Longer than the idle time after which the log writes a seal. */
const IDLE_MS = 60;

type PendingSync = { readonly isPreallocation: boolean; readonly end: () => void };

/** One process and its log. Each sync completes only after all other runnable work has run. */
export class LogProcess {
  readonly disk: MemoryDisk;
  expected: ExpectedLog;
  readonly #setting: ProcessSetting;
  readonly #observe: DiskObserver;
  readonly #timer = new ManualTimer();
  #pendingSyncs: PendingSync[] = [];
  #lastOperation: DiskOperation | null = null;
  #log: RecoveredLog | null = null;

  constructor(
    disk: (options: MemoryDiskOptions) => MemoryDisk,
    expected: ExpectedLog,
    setting: ProcessSetting,
    observe: DiskObserver,
  ) {
    this.expected = expected;
    this.#setting = setting;
    this.#observe = observe;
    this.disk = disk({
      fault: (operation) => {
        this.#lastOperation = operation;
        return observe(this, operation);
      },
      scheduleSync: (end) => {
        const { kind, name } = this.#lastOperation as DiskOperation;
        const isPreallocation = kind === 'syncDirectory' || isTemporary(name);
        this.#pendingSyncs.push({ isPreallocation, end });
      },
    });
  }

  /** Opens the log. From then on, the recovered contents count as acknowledged. */
  async recover(): Promise<LogModel> {
    const { segmentBytes, inThreadBytes } = this.#setting;
    const options = { segmentBytes, inThreadBytes, timer: this.#timer };
    this.#log = await this.#finish(openLog(this.disk, options));
    const recovered = await readModel(this.#log);
    this.expected = { acknowledged: recovered, attempted: recovered };
    this.#observe(this, null);
    return recovered;
  }

  /**
   * Runs one operation to completion. Depending on the setting, preallocation may remain pending.
   *
   * @throws {StorageError} if the disk fails, or has failed before.
   */
  async do(operation: LogOperation, number: number): Promise<void> {
    if (operation === 'vote') this.#timer.advance(IDLE_MS);
    if (operation === 'seal') await this.#idle();
    else await this.#commit(createWrites(operation, this.expected.acknowledged, number));
    this.#observe(this, null);
    const preallocatesNow = this.#setting.spare === 'between';
    await this.#settle(() =>
      this.#pendingSyncs.find(({ isPreallocation }) => preallocatesNow || !isPreallocation),
    );
    this.#observe(this, null);
  }

  async #commit(writes: readonly LogWrite[]): Promise<void> {
    const before = this.expected;
    const { acknowledged } = before;
    const attempted = applyWrites(acknowledged, writes);
    this.expected = { acknowledged, attempted };
    try {
      const committing = this.#log?.store.commit(writes);
      if (committing !== undefined) await this.#finish(committing);
    } catch (error) {
      // A log that had already failed accepted nothing, so the earlier commit is still the one in
      // doubt.
      if (before.attempted !== acknowledged) this.expected = before;
      throw error;
    }
    this.expected = { acknowledged: attempted, attempted };
  }

  /** Waits for two idle periods, because the first timer may only notice a recent commit. */
  async #idle(): Promise<void> {
    for (let i = 0; i < 2; i += 1) {
      this.#timer.advance(IDLE_MS);
      await this.#settle(() => this.#pendingSyncs.find(({ isPreallocation }) => !isPreallocation));
    }
  }

  /** Completes pending syncs one at a time until `work` settles. */
  async #finish<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    const done = (): void => {
      isDone = true;
    };
    work.then(done, done);
    await this.#settle(() => (isDone ? undefined : this.#next()));
    if (!isDone) throw new Error('the log is stuck: no sync is pending');
    return work;
  }

  #next(): PendingSync | undefined {
    const prefersPreallocation = this.#setting.spare === 'during';
    return (
      this.#pendingSyncs.find(({ isPreallocation }) => isPreallocation === prefersPreallocation) ??
      this.#pendingSyncs[0]
    );
  }

  async #settle(next: () => PendingSync | undefined): Promise<void> {
    for (;;) {
      await flushMicrotasks();
      const pending = next();
      if (pending === undefined) return;
      this.#pendingSyncs = this.#pendingSyncs.filter((other) => other !== pending);
      pending.end();
    }
  }
}

/** Resolves after all pending microtasks have run. */
function flushMicrotasks(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
