import { type Snapshot, toSnapshotMembership } from '../../raft/log/snapshot.ts';
import type { ConfigurationAt, EntryId, Index } from '../../raft/types.ts';
import { assert } from '../../util/assert.ts';
import { StorageError } from '../../util/errors.ts';
import type { Disk } from '../fs/disk.ts';
import { withFile } from '../fs/files.ts';
import type { RecoverableStateMachine } from '../state-machine.ts';
import {
  completedDownload,
  receiveSnapshot,
  type SnapshotDownload,
  SnapshotFile,
  writeSnapshot,
} from './content.ts';
import {
  classifyFileName,
  partialName,
  readMetadata,
  type SnapshotMetadata,
  snapshotName,
} from './format.ts';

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
  #files: SnapshotFile[];
  /** Files that say nothing any more; they go with the next snapshot that is there to stay. */
  #unusable: ReadonlyMap<string, string>;
  /** The log begins after it, as far as is known. */
  #logBase: Index = 0;
  #stateMachine: RecoverableStateMachine | null = null;

  constructor(disk: Disk, cluster: string, { snapshotFiles, unusable }: SnapshotListing) {
    this.#disk = disk;
    this.#cluster = cluster;
    this.#files = [...snapshotFiles];
    this.#unusable = unusable;
  }

  get files(): readonly SnapshotFile[] {
    return this.#files;
  }

  /** Replaced by `take`, and by a `Receiving` that is complete. */
  get newest(): Snapshot | null {
    return this.#files.find(({ isDamaged }) => !isDamaged)?.metadata.snapshot ?? null;
  }

  at(id: EntryId | null): Snapshot | null {
    const matches = ({ position }: SnapshotFile) =>
      position.index === id?.index && position.term === id.term;
    return this.#files.find(matches)?.metadata.snapshot ?? null;
  }

  attach(stateMachine: RecoverableStateMachine): void {
    this.#stateMachine = stateMachine;
  }

  /**
   * Copies the state machine, which goes on applying, and makes the copy durable. One call at a time.
   *
   * @param configurationAt asked once, for the index that the copy turns out to have.
   * @returns the newest snapshot then: if nothing was applied since it, the one there was; null if
   *   nothing was applied at all, or the state machine cannot be copied.
   * @throws {StorageError} FULL or IO, with nothing changed but a temporary file.
   */
  async create(configurationAt: (index: Index) => ConfigurationAt): Promise<Snapshot | null> {
    const stateMachine = this.#stateMachine;
    if (!stateMachine?.copy || stateMachine.applied === (this.newest?.index ?? 0))
      return this.newest;
    const copy = stateMachine.copy.bind(stateMachine);
    try {
      const metadata = await writeSnapshot(this.#disk, null, async (write) => {
        const { applied, rev } = await copy(write);
        const snapshot = {
          ...applied,
          ...toSnapshotMembership(configurationAt(applied.index)),
          rev,
        };
        return { cluster: this.#cluster, snapshot, isReceived: false };
      });
      await this.#add(metadata);
      return metadata.snapshot;
    } finally {
      await this.#remove((name) => classifyFileName(name) === 'temporary');
    }
  }

  /** At most `length` bytes, and some; null if that snapshot is gone, or damaged, which makes it go. */
  async read(snapshot: Snapshot, offset: number, length: number): Promise<Buffer | null> {
    const file = this.#find(snapshot);
    if (!file || file.isDamaged) return null;
    file.pinCount += 1;
    try {
      return await file.read(offset, length);
    } finally {
      file.pinCount -= 1;
    }
  }

  /** Keeps a snapshot, that may be sent, from being removed, until the returned function is called: once. */
  pin(snapshot: Snapshot): () => void {
    const file = this.#find(snapshot);
    if (file) file.pinCount += 1;
    return () => {
      if (file) file.pinCount -= 1;
    };
  }

  /** Goes on with what was received of exactly this one, maybe before a restart; others are dropped. One at a time. */
  async receive(snapshot: Snapshot): Promise<SnapshotDownload> {
    if (this.#find(snapshot)?.isDamaged === false) return completedDownload(snapshot);
    const ownName = partialName(snapshot);
    await this.#remove((name) => classifyFileName(name) === 'part' && name !== ownName);
    return receiveSnapshot(this.#disk, this.#cluster, snapshot, (metadata) => this.#add(metadata));
  }

  /** Replaces the whole state of the state machine, to which nothing may be applied meanwhile. */
  async install(snapshot: Snapshot): Promise<void> {
    const file = this.#find(snapshot);
    const stateMachine = this.#stateMachine;
    assert(
      file !== undefined && stateMachine?.install !== undefined,
      'what is installed is there, and can be',
    );
    const corruptError = (detail: string) =>
      new StorageError('CORRUPT', `the snapshot ${file.path} ${detail}`);
    if (!(await file.verify())) throw corruptError('is damaged');
    await stateMachine.install(file.content());
    const { applied } = stateMachine;
    if (applied === snapshot.index) return;
    throw corruptError(`is of entry ${snapshot.index}, and its content of entry ${applied}`);
  }

  /** The log now begins after `base`: what can no longer be continued by it may go. */
  async setLogBase(base: Index): Promise<void> {
    this.#logBase = base;
    await this.#prune();
  }

  #find(snapshot: Snapshot): SnapshotFile | undefined {
    return this.#files.find(({ name }) => name === snapshotName(snapshot));
  }

  async #add(metadata: SnapshotMetadata): Promise<void> {
    const added = new SnapshotFile(this.#disk, metadata);
    const others = this.#files.filter(({ name }) => name !== added.name);
    this.#files = [...others, added].sort(newestFirst);
    const unusable = this.#unusable;
    this.#unusable = new Map();
    await this.#remove((name) => unusable.has(name));
    await this.#prune();
  }

  /**
   * Removes what nobody needs: all but the newest, the one before it as long as the log goes on from
   * there, and those that are being sent. A damaged one goes when there is a newer one: until then
   * its label may be all that tells the configuration.
   */
  async #prune(): Promise<void> {
    const [newest, previous] = this.#files.filter(({ isDamaged }) => !isDamaged);
    if (newest === undefined) return;
    const applied = this.#stateMachine?.applied ?? 0;
    const isNeeded = (file: SnapshotFile): boolean =>
      file === newest ||
      (file === previous && file.position.index >= this.#logBase) ||
      file.position.index > Math.min(applied, newest.position.index) ||
      file.pinCount > 0;
    const obsolete = this.#files.filter((file) => !isNeeded(file)).map(({ name }) => name);
    this.#files = this.#files.filter(isNeeded);
    await this.#remove((name) => obsolete.includes(name));
  }

  async #remove(shouldRemove: (name: string) => boolean): Promise<void> {
    const obsolete = (await this.#disk.list()).filter(shouldRemove);
    for (const name of obsolete) await this.#disk.remove(name);
  }
}

/** What the loop of a node asks of them. */
export type SnapshotStore = Pick<
  DiskSnapshots,
  'newest' | 'create' | 'read' | 'pin' | 'receive' | 'install' | 'setLogBase'
>;

function newestFirst(a: SnapshotFile, b: SnapshotFile): number {
  return b.metadata.snapshot.index - a.metadata.snapshot.index;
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
  const listing = await listSnapshots(disk, cluster);
  for (const name of listing.temporary) await disk.remove(name);
  // Also for the names that are there: the process that made them may have ended before its sync.
  await disk.syncDirectory();
  for (const file of listing.snapshotFiles) if (file.metadata.isReceived) await file.verify();
  const others = listing.unknown.map((name) => {
    return `${disk.path}/${name}: not a file of this program, left alone`;
  });
  const notes = [...others, ...listing.unusable.values()];
  return { snapshots: new DiskSnapshots(disk, cluster, listing), notes };
}

export type SnapshotListing = Awaited<ReturnType<typeof listSnapshots>>;

/**
 * Snapshots whose labels can be read, the newest first, and the names of others. Changes nothing.
 *
 * @param cluster null if it does not matter whose they are.
 */
export async function listSnapshots(disk: Disk, cluster: string | null) {
  const names = [...(await disk.list())].sort();
  const namesOfKind = (kind: ReturnType<typeof classifyFileName>) =>
    names.filter((name) => classifyFileName(name) === kind);
  const snapshotFiles: SnapshotFile[] = [];
  /** By their names, what is wrong with those that say nothing, or nothing for this cluster. */
  const unusable = new Map<string, string>();
  for (const name of namesOfKind('snapshot')) {
    const metadata = await withFile(disk, name, readMetadata);
    const problem = findProblem(metadata, name, cluster);
    if (problem === null)
      snapshotFiles.unshift(new SnapshotFile(disk, metadata as SnapshotMetadata));
    else unusable.set(name, `${disk.path}/${name}: of no use: ${problem}`);
  }
  return {
    snapshotFiles,
    unusable,
    unknown: namesOfKind('unknown'),
    temporary: namesOfKind('temporary'),
    parts: namesOfKind('part'),
  };
}

function findProblem(
  metadata: SnapshotMetadata | string,
  name: string,
  cluster: string | null,
): string | null {
  if (typeof metadata === 'string') return metadata;
  if (cluster !== null && metadata.cluster !== cluster)
    return `it is of cluster "${metadata.cluster}"`;
  return snapshotName(metadata.snapshot) === name ? null : 'its name is that of another';
}
