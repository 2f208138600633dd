import { type Snapshot, toSnapshotMembership } from '../../raft/log/snapshot.ts';
import type { ConfigurationAt, EntryId, Index } from '../../raft/types.ts';
import { assert } from '../../util/assert.ts';
import { StorageError } from '../../util/errors.ts';
import { SerialQueue } from '../../util/serial-queue.ts';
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
 * The snapshots of one node. Every `Snapshot` that this class returns is complete, durable and
 * checksummed, so the log may be compacted up to its index.
 *
 * The store keeps the newest snapshot, the previous one while the log still continues from it (see
 * `setLogBase`), snapshots that are waiting to be installed, and pinned snapshots.
 */
export class DiskSnapshots {
  readonly #disk: Disk;
  readonly #cluster: string;
  readonly #creations = new SerialQueue();
  #files: SnapshotFile[];
  /**
   * Maps the name of each file with unusable metadata to a description of the problem. These files
   * are removed when the next snapshot is added.
   */
  #unusable: ReadonlyMap<string, string>;
  /** The last known base of the log. The log holds the entries after this index. */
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

  /** The newest snapshot that is not known to be damaged. */
  get newest(): Snapshot | null {
    return this.#files.find(({ isDamaged }) => !isDamaged)?.metadata.snapshot ?? null;
  }

  /** Returns the snapshot whose last entry is `id`, or null if there is none. */
  at(id: EntryId | null): Snapshot | null {
    const matches = ({ position }: SnapshotFile) =>
      position.index === id?.index && position.term === id.term;
    return this.#files.find(matches)?.metadata.snapshot ?? null;
  }

  /** Sets the state machine that `create` copies and `install` restores. */
  attach(stateMachine: RecoverableStateMachine): void {
    this.#stateMachine = stateMachine;
  }

  /**
   * Creates a durable snapshot while the state machine keeps applying entries. A call waits for the
   * previous one.
   *
   * @param configurationAt called once, with the index that the snapshot turns out to have.
   * @returns the new snapshot, or the existing one if nothing was applied since. Returns null if
   * nothing was ever applied or the state machine does not support snapshots.
   * @throws {StorageError} FULL or IO. Only a temporary file has been written in that case.
   */
  create(configurationAt: (index: Index) => ConfigurationAt): Promise<Snapshot | null> {
    return this.#creations.run(() => this.#create(configurationAt));
  }

  async #create(configurationAt: (index: Index) => ConfigurationAt): Promise<Snapshot | null> {
    const stateMachine = this.#stateMachine;
    if (!stateMachine?.copy || stateMachine.applied === (this.newest?.index ?? 0))
      return this.newest;
    const copy = stateMachine.copy.bind(stateMachine);
    try {
      const metadata = await writeSnapshot(this.#disk, null, async (write) => {
        const { applied, rev } = await copy(write);
        const membership = toSnapshotMembership(configurationAt(applied.index));
        const snapshot = { ...applied, ...membership, rev };
        return { cluster: this.#cluster, snapshot, isReceived: false };
      });
      await this.#add(metadata);
      return metadata.snapshot;
    } finally {
      await this.#remove((name) => classifyFileName(name) === 'temporary');
    }
  }

  /**
   * Reads between 1 and `length` bytes. Returns null if the snapshot has been removed or is
   * damaged. A damaged snapshot is no longer used.
   */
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

  /**
   * Prevents a snapshot from being removed while it is sent. Returns a function that unpins it,
   * which must be called exactly once.
   */
  pin(snapshot: Snapshot): () => void {
    const file = this.#find(snapshot);
    if (file) file.pinCount += 1;
    return () => {
      if (file) file.pinCount -= 1;
    };
  }

  /**
   * Starts or resumes receiving a snapshot, even across a restart. Partial files of other snapshots
   * are removed. Only one download may be open at a time.
   */
  async receive(snapshot: Snapshot): Promise<SnapshotDownload> {
    if (this.#find(snapshot)?.isDamaged === false) return completedDownload(snapshot);
    const ownName = partialName(snapshot);
    await this.#remove((name) => classifyFileName(name) === 'part' && name !== ownName);
    return receiveSnapshot(this.#disk, this.#cluster, snapshot, (metadata) => this.#add(metadata));
  }

  /**
   * Verifies a snapshot, unless the caller has just done so, and restores the state machine from it.
   * The caller must not apply entries meanwhile.
   */
  async install(snapshot: Snapshot, { isVerified = false } = {}): Promise<void> {
    const file = this.#find(snapshot);
    const stateMachine = this.#stateMachine;
    assert(
      file !== undefined && stateMachine?.install !== undefined,
      'cannot install a snapshot: it is not on disk, or the state machine has no install method',
    );
    const corruptError = (detail: string) =>
      new StorageError('CORRUPT', `the snapshot ${file.path} ${detail}`);
    if (!isVerified && !(await file.verify())) throw corruptError('is damaged');
    await stateMachine.install(file.content());
    const { applied } = stateMachine;
    if (applied === snapshot.index) return;
    throw corruptError(
      `is labeled with entry ${snapshot.index}, but its content is at entry ${applied}`,
    );
  }

  /** Records that the log starts after `base`, and removes snapshots that are no longer needed. */
  async setLogBase(base: Index): Promise<void> {
    this.#logBase = base;
    await this.#prune();
  }

  /** Removes the previous snapshot, which is kept only in case the newest one is damaged. */
  removeFallback(): Promise<void> {
    return this.#prune(false);
  }

  #find(snapshot: Snapshot): SnapshotFile | undefined {
    return this.#files.find(({ name }) => name === snapshotName(snapshot));
  }

  async #add(metadata: SnapshotMetadata): Promise<void> {
    const added = new SnapshotFile(this.#disk, metadata);
    const others = this.#files.filter(({ name }) => name !== added.name);
    this.#files = [...others, added].sort((a, b) => b.position.index - a.position.index);
    const unusable = this.#unusable;
    this.#unusable = new Map();
    await this.#remove((name) => unusable.has(name));
    await this.#prune();
  }

  /**
   * Removes the snapshots that are no longer needed (see the class comment). A damaged snapshot is
   * removed only when a newer one exists, because until then its metadata may be the only record of
   * the configuration.
   */
  async #prune(keepsFallback = true): Promise<void> {
    const [newest, previous] = this.#files.filter(({ isDamaged }) => !isDamaged);
    if (newest === undefined) return;
    const applied = this.#stateMachine?.applied ?? 0;
    const isNeeded = (file: SnapshotFile): boolean =>
      file === newest ||
      (keepsFallback && file === previous && file.position.index >= this.#logBase) ||
      file.position.index > Math.min(applied, newest.position.index) ||
      file.pinCount > 0;
    const obsolete = this.#files.filter((file) => !isNeeded(file)).map(({ name }) => name);
    this.#files = this.#files.filter(isNeeded);
    if (obsolete.length > 0) await this.#remove((name) => obsolete.includes(name));
  }

  async #remove(shouldRemove: (name: string) => boolean): Promise<void> {
    const obsolete = (await this.#disk.list()).filter(shouldRemove);
    for (const name of obsolete) await this.#disk.remove(name);
  }
}

/** The snapshot operations that a running node uses. */
export type SnapshotStore = Pick<
  DiskSnapshots,
  'newest' | 'create' | 'read' | 'pin' | 'receive' | 'install' | 'setLogBase' | 'removeFallback'
>;

/**
 * Opens a node's snapshot directory. Snapshots with unreadable metadata or from another cluster are
 * ignored. Temporary files are removed, but partial downloads are kept so that they can resume.
 *
 * Received snapshots are verified here, because one of them may have to replace the log. Locally
 * created snapshots are verified when they are used.
 */
export async function openSnapshots(disk: Disk, cluster: string) {
  const listing = await listSnapshots(disk, cluster);
  for (const name of listing.temporary) await disk.remove(name);
  // Sync even if nothing was removed, because the previous process may have exited before it synced
  // the directory.
  await disk.syncDirectory();
  for (const file of listing.snapshotFiles) if (file.metadata.isReceived) await file.verify();
  const ignoredNotes = listing.unknown.map((name) => {
    return `${disk.path}/${name}: ignored because it is not a raftmq file`;
  });
  const notes = [...ignoredNotes, ...listing.unusable.values()];
  return { snapshots: new DiskSnapshots(disk, cluster, listing), notes };
}

export type SnapshotListing = Awaited<ReturnType<typeof listSnapshots>>;

/**
 * Lists the snapshots with readable metadata, newest first, and the names of all other files. It
 * does not modify the directory.
 *
 * @param cluster the expected cluster name, or null to accept any.
 */
export async function listSnapshots(disk: Disk, cluster: string | null) {
  const names = [...(await disk.list())].sort();
  const namesOfKind = (kind: ReturnType<typeof classifyFileName>) =>
    names.filter((name) => classifyFileName(name) === kind);
  const snapshotFiles: SnapshotFile[] = [];
  /**
   * Maps the name of each unreadable or foreign snapshot to a message that explains the problem.
   */
  const unusable = new Map<string, string>();
  for (const name of namesOfKind('snapshot')) {
    const metadata = await withFile(disk, name, readMetadata);
    const problem = findProblem(metadata, name, cluster);
    if (problem === null)
      snapshotFiles.unshift(new SnapshotFile(disk, metadata as SnapshotMetadata));
    else unusable.set(name, `${disk.path}/${name}: unusable snapshot: ${problem}`);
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
    return `it belongs to cluster "${metadata.cluster}"`;
  return snapshotName(metadata.snapshot) === name ? null : 'its name does not match its metadata';
}
