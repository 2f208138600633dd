import { type Snapshot, toSnapshotMembership } from '../../raft/log/snapshot.ts';
import type { ConfigurationAt, EntryId, Index } from '../../raft/types.ts';
import { assert } from '../../util/assert.ts';
import { StorageError } from '../../util/errors.ts';
import type { Disk } from '../fs/disk.ts';
import { withFile } from '../fs/files.ts';
import type { Recoverable } from '../state-machine.ts';
import {
  HeldSnapshot,
  type Receiving,
  received,
  receiveSnapshot,
  writeSnapshot,
} from './content.ts';
import { kindOfName, type Label, partName, readLabel, snapshotName } from './format.ts';

/**
 * The snapshots of one node on disk. Everything handed out as a `Snapshot` is complete, was checked
 * when it was written, and is durable: the log may be compacted up to its index.
 *
 * Kept are the newest one, the one before it as long as `keepFrom` says that the log still
 * continues it, those that are yet to be installed, and those that are held.
 */
export class DiskSnapshots {
  readonly #disk: Disk;
  readonly #cluster: string;
  #held: HeldSnapshot[];
  /** Files that say nothing any more; they go with the next snapshot that is there to stay. */
  #ruined: ReadonlyMap<string, string>;
  /** The log begins after it, as far as is known. */
  #logBase: Index = 0;
  #machine: Recoverable | null = null;

  constructor(disk: Disk, cluster: string, { held, ruined }: SnapshotFiles) {
    this.#disk = disk;
    this.#cluster = cluster;
    this.#held = [...held];
    this.#ruined = ruined;
  }

  get held(): readonly HeldSnapshot[] {
    return this.#held;
  }

  /** Replaced by `take`, and by a `Receiving` that is complete. */
  get newest(): Snapshot | null {
    return this.#held.find(({ isDamaged }) => !isDamaged)?.label.snapshot ?? null;
  }

  at(id: EntryId | null): Snapshot | null {
    const isIt = ({ place }: HeldSnapshot) => place.index === id?.index && place.term === id.term;
    return this.#held.find(isIt)?.label.snapshot ?? null;
  }

  serve(machine: Recoverable): void {
    this.#machine = machine;
  }

  /**
   * Copies the state machine, which goes on applying, and makes the copy durable. One call at a time.
   *
   * @param configurationAt asked once, for the index that the copy turns out to have.
   * @returns the newest snapshot then: if nothing was applied since it, the one there was; null if
   *   nothing was applied at all, or the state machine cannot be copied.
   * @throws {StorageError} FULL or IO, with nothing changed but a temporary file.
   */
  async take(configurationAt: (index: Index) => ConfigurationAt): Promise<Snapshot | null> {
    const machine = this.#machine;
    if (!machine?.copy || machine.applied === (this.newest?.index ?? 0)) return this.newest;
    const copy = machine.copy.bind(machine);
    try {
      const label = await writeSnapshot(this.#disk, null, async (write) => {
        const { applied, rev } = await copy(write);
        const snapshot = {
          ...applied,
          ...toSnapshotMembership(configurationAt(applied.index)),
          rev,
        };
        return { cluster: this.#cluster, snapshot, isReceived: false };
      });
      await this.#add(label);
      return label.snapshot;
    } finally {
      await this.#remove((name) => kindOfName(name) === 'temporary');
    }
  }

  /** At most `length` bytes, and some; null if that snapshot is gone, or damaged, which makes it go. */
  async read(snapshot: Snapshot, offset: number, length: number): Promise<Buffer | null> {
    const held = this.#find(snapshot);
    if (!held || held.isDamaged) return null;
    held.holders += 1;
    try {
      return await held.read(offset, length);
    } finally {
      held.holders -= 1;
    }
  }

  /** Keeps a snapshot, that may be sent, from being removed, until the returned function is called: once. */
  hold(snapshot: Snapshot): () => void {
    const held = this.#find(snapshot);
    if (held) held.holders += 1;
    return () => {
      if (held) held.holders -= 1;
    };
  }

  /** Goes on with what was received of exactly this one, maybe before a restart; others are dropped. One at a time. */
  async receive(snapshot: Snapshot): Promise<Receiving> {
    if (this.#find(snapshot)?.isDamaged === false) return received(snapshot);
    const own = partName(snapshot);
    await this.#remove((name) => kindOfName(name) === 'part' && name !== own);
    return receiveSnapshot(this.#disk, this.#cluster, snapshot, (label) => this.#add(label));
  }

  /** Replaces the whole state of the state machine, to which nothing may be applied meanwhile. */
  async install(snapshot: Snapshot): Promise<void> {
    const held = this.#find(snapshot);
    const machine = this.#machine;
    assert(
      held !== undefined && machine?.install !== undefined,
      'what is installed is there, and can be',
    );
    const fault = (what: string) =>
      new StorageError('CORRUPT', `the snapshot ${held.path} ${what}`);
    if (!(await held.isWhole())) throw fault('is damaged');
    await machine.install(held.content());
    const { applied } = machine;
    if (applied === snapshot.index) return;
    throw fault(`is of entry ${snapshot.index}, and its content of entry ${applied}`);
  }

  /** The log now begins after `base`: what can no longer be continued by it may go. */
  async keepFrom(base: Index): Promise<void> {
    this.#logBase = base;
    await this.#retire();
  }

  #find(snapshot: Snapshot): HeldSnapshot | undefined {
    return this.#held.find(({ name }) => name === snapshotName(snapshot));
  }

  async #add(label: Label): Promise<void> {
    const added = new HeldSnapshot(this.#disk, label);
    const others = this.#held.filter(({ name }) => name !== added.name);
    this.#held = [...others, added].sort(byIndex);
    const ruined = this.#ruined;
    this.#ruined = new Map();
    await this.#remove((name) => ruined.has(name));
    await this.#retire();
  }

  /**
   * Removes what nobody needs: all but the newest, the one before it as long as the log goes on from
   * there, and those that are being sent. A damaged one goes when there is a newer one: until then
   * its label may be all that tells the configuration.
   */
  async #retire(): Promise<void> {
    const [newest, before] = this.#held.filter(({ isDamaged }) => !isDamaged);
    if (newest === undefined) return;
    const applied = this.#machine?.applied ?? 0;
    const isUseful = (held: HeldSnapshot): boolean =>
      held === newest ||
      (held === before && held.place.index >= this.#logBase) ||
      held.place.index > Math.min(applied, newest.place.index) ||
      held.holders > 0;
    const useless = this.#held.filter((held) => !isUseful(held)).map(({ name }) => name);
    this.#held = this.#held.filter(isUseful);
    await this.#remove((name) => useless.includes(name));
  }

  async #remove(isUseless: (name: string) => boolean): Promise<void> {
    const useless = (await this.#disk.list()).filter(isUseless);
    for (const name of useless) await this.#disk.remove(name);
  }
}

/** What the loop of a node asks of them. */
export type SnapshotStore = Pick<
  DiskSnapshots,
  'newest' | 'take' | 'read' | 'hold' | 'receive' | 'install' | 'keepFrom'
>;

function byIndex(a: HeldSnapshot, b: HeldSnapshot): number {
  return b.label.snapshot.index - a.label.snapshot.index;
}

/**
 * Opens the directory of the snapshots of a node of `cluster`. A snapshot whose label cannot be
 * read, or that is of another cluster, is as good as none. What is left of one that was being
 * made is removed; what is left of one that was being received stays, so that it may go on.
 *
 * The content of those that other servers sent is read and checked, because the log may have to make
 * way for it; that of those taken here when it is used.
 */
export async function openSnapshots(disk: Disk, cluster: string) {
  const files = await surveySnapshots(disk, cluster);
  for (const name of files.temporary) await disk.remove(name);
  // Also for the names that are there: the process that made them may have ended before its sync.
  await disk.syncDirectory();
  for (const held of files.held) if (held.label.isReceived) await held.isWhole();
  const others = files.unknown.map((name) => {
    return `${disk.path}/${name}: not a file of this program, left alone`;
  });
  const notes = [...others, ...files.ruined.values()];
  return { snapshots: new DiskSnapshots(disk, cluster, files), notes };
}

export type SnapshotFiles = Awaited<ReturnType<typeof surveySnapshots>>;

/**
 * Snapshots whose labels can be read, the newest first, and the names of others. Changes nothing.
 *
 * @param cluster null if it does not matter whose they are.
 */
export async function surveySnapshots(disk: Disk, cluster: string | null) {
  const names = [...(await disk.list())].sort();
  const of = (kind: ReturnType<typeof kindOfName>) =>
    names.filter((name) => kindOfName(name) === kind);
  const held: HeldSnapshot[] = [];
  /** By their names, what is wrong with those that say nothing, or nothing for this cluster. */
  const ruined = new Map<string, string>();
  for (const name of of('snapshot')) {
    const label = await withFile(disk, name, readLabel);
    const problem = problemOf(label, name, cluster);
    if (problem === null) held.unshift(new HeldSnapshot(disk, label as Label));
    else ruined.set(name, `${disk.path}/${name}: of no use: ${problem}`);
  }
  return { held, ruined, unknown: of('unknown'), temporary: of('temporary'), parts: of('part') };
}

function problemOf(label: Label | string, name: string, cluster: string | null): string | null {
  if (typeof label === 'string') return label;
  if (cluster !== null && label.cluster !== cluster) return `it is of cluster "${label.cluster}"`;
  return snapshotName(label.snapshot) === name ? null : 'its name is that of another';
}
