import type { LogWrite } from '../../../lib/raft/output.ts';
import type { Term } from '../../../lib/raft/types.ts';
import type {
  DiskFault,
  DiskOperation,
  MemoryDisk,
  MemoryDiskOptions,
} from '../../../lib/sim/env/disk-memory.ts';
import type { Recovered } from '../../../lib/storage/log-store.ts';
import { isTemporary } from '../../../lib/storage/wal/segment.ts';
import { entries, hard, ManualTimer, openLog, write } from '../../unit/storage/wal-fixture.ts';
import { after, imageOf, type LogImage } from '../../unit/storage/wal-model.ts';

/** What a server may ask of its log. Short names, because they are typed to replay a failure. */
export type Operation =
  /** Appends one entry: a batch of one sector. */
  | 'small'
  /** Appends one entry that needs three sectors, most of them zeros. */
  | 'large'
  /** Takes away up to two entries and puts one of a new term in their place. */
  | 'replace'
  /** A vote in this term, or the next term if the vote is given; just when a mark is begun. */
  | 'vote'
  /** Two writes in one commit; the second replaces what the first appended. */
  | 'two'
  /** Nothing for a while, so that the log writes a mark. */
  | 'mark';

export const OPERATIONS: readonly Operation[] = [
  'small',
  'large',
  'replace',
  'vote',
  'two',
  'mark',
];

const LARGE_BYTES = 900;

/**
 * What `operation` commits to a log that holds `image`; nothing for a mark.
 *
 * @param number of the operation, so that no two of them store the same.
 */
export function writesOf(
  operation: Operation,
  image: LogImage,
  number: number,
): readonly LogWrite[] {
  const { term, vote } = image.hard;
  const length = image.entries.length;
  const letter = String.fromCharCode(97 + number);
  switch (operation) {
    case 'small':
      return [append(image, letter)];
    case 'large':
      return [append(image, letter + '\0'.repeat(LARGE_BYTES))];
    case 'replace':
      return [newLeader(Math.max(1, length - 1), term, letter)];
    case 'vote':
      return [write([], vote === null ? hard(Math.max(1, term), 2) : hard(term + 1))];
    case 'two':
      return [append(image, letter), newLeader(length + 1, Math.max(1, term), letter, letter)];
    case 'mark':
      return [];
  }
}

function append({ hard: { term }, entries: { length } }: LogImage, payload: string): LogWrite {
  if (term > 0) return write(entries(length + 1, term, payload));
  return write(entries(length + 1, 1, payload), hard(1));
}

function newLeader(first: number, term: Term, ...payloads: string[]): LogWrite {
  return write(entries(first, term + 1, ...payloads), hard(term + 1));
}

/** Every sequence of `length` operations, in order. */
export function* sequencesOf(length: number): Generator<readonly Operation[]> {
  if (length === 0) {
    yield [];
    return;
  }
  for (const before of sequencesOf(length - 1)) {
    for (const operation of OPERATIONS) yield [...before, operation];
  }
}

/** How a process runs. */
export type Setting = {
  readonly segmentBytes: number;
  /** 0: every sync is waited for; else small batches are synced in the thread. */
  readonly inThreadBytes: number;
  /** When the next segment is made: between operations, during the next one, when it is needed. */
  readonly spare: 'between' | 'during' | 'late';
};

/** What a log must hold after a power cut: this, or that and all of the commit under way. */
export type Promised = { readonly acknowledged: LogImage; readonly attempted: LogImage };

/**
 * Told before each disk operation, which may be made to fail, and with null when something was
 * promised or came to its end.
 */
export type Watch = (life: Life, operation: DiskOperation | null) => DiskFault | null;

/** Longer than it takes until a mark is written. */
const QUIET_MS = 60;

type Held = { readonly isOfSpare: boolean; readonly end: () => void };

/** One process and its log. No sync ends before all else that could happen before it has happened. */
export class Life {
  readonly disk: MemoryDisk;
  promised: Promised;
  readonly #setting: Setting;
  readonly #watch: Watch;
  readonly #timer = new ManualTimer();
  #held: Held[] = [];
  #asked: DiskOperation | null = null;
  #log: Recovered | null = null;

  constructor(
    disk: (options: MemoryDiskOptions) => MemoryDisk,
    promised: Promised,
    setting: Setting,
    watch: Watch,
  ) {
    this.promised = promised;
    this.#setting = setting;
    this.#watch = watch;
    this.disk = disk({
      fault: (operation) => {
        this.#asked = operation;
        return watch(this, operation);
      },
      finish: (end) => {
        const { kind, name } = this.#asked as DiskOperation;
        const isOfSpare = kind === 'syncDirectory' || isTemporary(name);
        this.#held.push({ isOfSpare, end });
      },
    });
  }

  /** Opens the log, and from then on promises what is found in it. */
  async recover(): Promise<LogImage> {
    const { segmentBytes, inThreadBytes } = this.#setting;
    const options = { segmentBytes, inThreadBytes, timer: this.#timer };
    this.#log = await this.#finish(openLog(this.disk, options));
    const found = await imageOf(this.#log);
    this.promised = { acknowledged: found, attempted: found };
    this.#watch(this, null);
    return found;
  }

  /**
   * Does one operation, the whole of it unless the next segment may be made later.
   *
   * @throws {StorageError} if the disk fails, or has failed before.
   */
  async do(operation: Operation, number: number): Promise<void> {
    if (operation === 'vote') this.#timer.pass(QUIET_MS);
    if (operation === 'mark') await this.#beQuiet();
    else await this.#commit(writesOf(operation, this.promised.acknowledged, number));
    this.#watch(this, null);
    const isPrompt = this.#setting.spare === 'between';
    await this.#settle(() => this.#held.find(({ isOfSpare }) => isPrompt || !isOfSpare));
    this.#watch(this, null);
  }

  async #commit(writes: readonly LogWrite[]): Promise<void> {
    const before = this.promised;
    const { acknowledged } = before;
    const attempted = after(acknowledged, writes);
    this.promised = { acknowledged, attempted };
    try {
      const committing = this.#log?.store.commit(writes);
      if (committing !== undefined) await this.#finish(committing);
    } catch (reason) {
      // If the log had failed before, it took nothing now: what was under way then still is.
      if (before.attempted !== acknowledged) this.promised = before;
      throw reason;
    }
    this.promised = { acknowledged: attempted, attempted };
  }

  /** Twice the idle time: the first may only find that there was a commit meanwhile. */
  async #beQuiet(): Promise<void> {
    for (let i = 0; i < 2; i += 1) {
      this.#timer.pass(QUIET_MS);
      await this.#settle(() => this.#held.find(({ isOfSpare }) => !isOfSpare));
    }
  }

  /** Lets syncs end, one by one, until `work` is done. */
  async #finish<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    const done = (): void => {
      isDone = true;
    };
    work.then(done, done);
    await this.#settle(() => (isDone ? undefined : this.#next()));
    if (!isDone) throw new Error('the log waits for nothing');
    return work;
  }

  #next(): Held | undefined {
    const first = this.#setting.spare === 'during';
    return this.#held.find(({ isOfSpare }) => isOfSpare === first) ?? this.#held[0];
  }

  async #settle(next: () => Held | undefined): Promise<void> {
    for (;;) {
      await turn();
      const held = next();
      if (held === undefined) return;
      this.#held = this.#held.filter((other) => other !== held);
      held.end();
    }
  }
}

/** Until everything that waits for nothing else has run. */
function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
