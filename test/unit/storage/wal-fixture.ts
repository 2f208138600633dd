import { type Entry, makeEntry, payloadOf } from '../../../lib/raft/log/entry.ts';
import type { LogWrite } from '../../../lib/raft/output.ts';
import type { HardState, Index, NodeId, Term } from '../../../lib/raft/types.ts';
import { MemoryDisk } from '../../../lib/sim/env/disk-memory.ts';
import type { BackgroundTimer, Disk } from '../../../lib/storage/fs/disk.ts';
import type { LogStore, RecoveredLog } from '../../../lib/storage/log-store.ts';
import { type RecoverOptions, recoverLog } from '../../../lib/storage/wal/recover.ts';
import { type LogOwner, segmentId } from '../../../lib/storage/wal/segment.ts';
import { createLog } from '../../../lib/storage/wal/segment-writer.ts';
import { fraction, nextRandom } from '../../../lib/util/random.ts';

/** Helpers for opening, writing and reading a small WAL with a manual clock. */

export const OWNER: LogOwner = { cluster: 'test', node: 1, incarnation: 7 };

/** A timer that moves only when `advance` is called. */
export class ManualTimer implements BackgroundTimer {
  #now = 0;
  #tasks: { readonly at: number; readonly task: () => void }[] = [];

  readonly now = (): number => this.#now;

  readonly after = (ms: number, task: () => void): (() => void) => {
    const due = { at: this.#now + ms, task };
    this.#tasks.push(due);
    return () => {
      this.#tasks = this.#tasks.filter((other) => other !== due);
    };
  };

  get waiting(): number {
    return this.#tasks.length;
  }

  advance(ms: number): void {
    this.#now += ms;
    const due = this.#tasks.filter(({ at }) => at <= this.#now);
    this.#tasks = this.#tasks.filter(({ at }) => at > this.#now);
    for (const { task } of due) task();
  }
}

/** Opens the log on `disk`, creating it if necessary. */
export async function openLog(
  disk: Disk,
  options: Partial<RecoverOptions> = {},
): Promise<RecoveredLog> {
  const resolvedOptions = {
    owner: OWNER,
    segmentBytes: 64 * 1024,
    tailBytes: 1024 * 1024,
    timer: new ManualTimer(),
    inThreadBytes: 0,
    ...options,
  };
  if (!(await hasLog(disk)))
    await createLog(disk, resolvedOptions.owner, resolvedOptions.segmentBytes);
  return recoverLog(disk, resolvedOptions);
}

export async function hasLog(disk: Disk): Promise<boolean> {
  return (await disk.list()).some((name) => segmentId(name) !== null);
}

export function hard(term: Term, vote: NodeId | null = null): HardState {
  return { term, vote };
}

/** Creates one entry per payload, starting at index `first`. */
export function entries(first: Index, term: Term, ...payloads: (string | Buffer)[]): Entry[] {
  return payloads.map((payload, i) =>
    makeEntry(first + i, term, 'command', Buffer.from(payload as string)),
  );
}

export function write(newEntries: readonly Entry[], hardState: HardState | null = null): LogWrite {
  return {
    hard: hardState,
    entries: newEntries,
    onPersisted: { kind: 'LogPersisted', last: 0, term: 0, epoch: 0 },
  };
}

/** Formats an entry as `index/term payload`. */
export function showEntry(entry: Entry): string {
  return `${entry.index}/${entry.term} ${Buffer.from(payloadOf(entry)).toString('latin1')}`;
}

/** All entries of the log, read back from disk. */
export async function readAll(
  { store, base, last }: Pick<RecoveredLog, 'store' | 'base' | 'last'>,
  bytesMax = 4096,
): Promise<string[]> {
  return (await readRange(store, base.index + 1, last.index, bytesMax)).map(showEntry);
}

export async function readRange(
  store: LogStore,
  from: Index,
  to: Index,
  bytesMax = 4096,
): Promise<Entry[]> {
  const result: Entry[] = [];
  while (from + result.length <= to) {
    for (const entry of await store.read(from + result.length, bytesMax)) result.push(entry);
  }
  return result.slice(0, to - from + 1);
}

/** Returns a file's content as a process sees it, including unsynced writes. */
export async function fileBytes(disk: Disk, name: string): Promise<Buffer> {
  const file = await disk.open(name);
  return file.read(0, await file.size());
}

/** Returns a disk on which the given files are durable. */
export async function diskWith(files: Record<string, Buffer>): Promise<MemoryDisk> {
  const disk = new MemoryDisk();
  for (const [name, bytes] of Object.entries(files)) {
    const file = await disk.create(name);
    file.write(0, [bytes]);
    await file.sync();
  }
  await disk.syncDirectory();
  return disk;
}

/** Returns the content of every file on a disk, by name. */
export async function readFiles(disk: Disk): Promise<Record<string, Buffer>> {
  const files: Record<string, Buffer> = {};
  for (const name of [...(await disk.list())].sort()) files[name] = await fileBytes(disk, name);
  return files;
}

/** A seeded generator of numbers in [0, 1). */
export function seededRandom(seed: number): () => number {
  let state = nextRandom(seed + 1);
  return () => {
    state = nextRandom(state);
    return fraction(state);
  };
}

/** Resolves after all pending microtasks have run. */
export function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
