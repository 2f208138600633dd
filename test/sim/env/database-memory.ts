import { type WriteBackLimits, WriteBackStore } from '../../../lib/kv/engine/write-back-store.ts';
import { KEY_DRAFT_MERGER } from '../../../lib/kv/keys/key-table.ts';
import { type FileCopy, LmdbMaintenance, type OpenFile } from '../../../lib/kv/lmdb/maintenance.ts';
import {
  type DatabaseFile,
  SnapshottableKvStateMachine,
  type WriteBytes,
} from '../../../lib/kv/snapshot-support.ts';
import type { KvLimits, KvStateMachine } from '../../../lib/kv/state-machine.ts';
import { HEADROOM_BYTES, noSpaceError } from '../../../lib/storage/space/volume.ts';
import type { SnapshotPoint } from '../../../lib/storage/state-machine.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import type { FileTables } from './file-tables.ts';
import type { SizedDisk } from './sized-disk.ts';

/** The stored name of the table of keys and values. */
const KEY_TABLE = 'keys';

/** Small limits, so that even short runs use both the memtable and the backing store. */
const WRITE_BACK_LIMITS: WriteBackLimits = { rows: 32, bytes: 64 * 1024, generationBytes: 4096 };

/** Counts the transactions that leave a flush half done, so that the next writes overlap it. */
class ObservedStore extends WriteBackStore {
  readonly #tables: FileTables;

  constructor(tables: FileTables, limits: WriteBackLimits) {
    const { pause, sleep, getDisk } = tables.host;
    super(tables, { ...limits, sleep }, getDisk()?.volume, pause);
    this.#tables = tables;
  }

  override transaction(...args: Parameters<WriteBackStore['transaction']>): void {
    const { journalBytes } = this;
    const writes = this.#tables.countWrites(KEY_TABLE);
    super.transaction(...args);
    // Only a flush writes to the key table, and its last step shortens the journal.
    const hasFlushed = this.#tables.countWrites(KEY_TABLE) > writes;
    if (hasFlushed && this.journalBytes >= journalBytes) this.#tables.host.count('flushOverlapped');
  }
}

/** The speed at which a defragmentation copies the file. */
const COPIED_BYTES_PER_MS = 50_000;

/** The file of a database in `FileTables`, with the shipped code that measures and reclaims it. */
class MemoryDatabaseFile implements DatabaseFile {
  /** Omitted unless the disk has a size. */
  declare readonly storage?: LmdbMaintenance;
  readonly #maintenance: LmdbMaintenance;
  readonly #tables: FileTables;
  readonly #limits: KvLimits;
  readonly #writeBack: WriteBackLimits;
  #openFile: OpenFile | null = null;

  constructor(tables: FileTables, limits: KvLimits, writeBack: WriteBackLimits) {
    this.#tables = tables;
    this.#limits = limits;
    this.#writeBack = writeBack;
    const disk = tables.host.getDisk();
    const createCopy = (): FileCopy => createDefragmentation(tables, disk as SizedDisk);
    this.#maintenance = new LmdbMaintenance(() => this.#openFile, createCopy);
    if (disk) this.storage = this.#maintenance;
  }

  open(): KvStateMachine {
    const backing = this.#tables;
    const tables = new ObservedStore(backing, this.#writeBack);
    tables.open(KEY_TABLE, KEY_DRAFT_MERGER);
    const opened = this.#maintenance.openStateMachine(tables, this.#limits, !!this.storage);
    const measure = () => backing.measure();
    // The workloads of small disks have so few keys that the count ends without a pause.
    void opened.keys?.count(async () => {});
    if (opened.keys) for (const _ of opened.stateMachine.accounting.count());
    this.#openFile = { ...opened, tables, file: { measure, pause: backing.host.pause } };
    return opened.stateMachine;
  }

  copy(write: WriteBytes): Promise<SnapshotPoint> {
    return this.storage?.exclusively(() => this.#copy(write)) ?? this.#copy(write);
  }

  replace(content: AsyncIterable<Uint8Array>): Promise<KvStateMachine> {
    return this.storage?.preempt(() => this.#replace(content)) ?? this.#replace(content);
  }

  stopMaintenance(): Promise<void> {
    return this.#maintenance.stop();
  }

  async #copy(write: WriteBytes): Promise<SnapshotPoint> {
    const { tables: store, stateMachine } = this.#openFile as OpenFile;
    const { host } = this.#tables;
    const startRev = stateMachine.rev;
    const capture = (): readonly [Buffer, SnapshotPoint] => {
      const { applied: index, appliedTerm: term, rev } = stateMachine;
      return [this.#tables.image(), { applied: { index, term }, rev }];
    };
    const [content, point] = await store.checkpoint(capture, host.pause);
    if (point.rev > startRev) host.count('snapshotOverlapped');
    await write(content);
    return point;
  }

  async #replace(content: AsyncIterable<Uint8Array>): Promise<KvStateMachine> {
    this.#openFile?.tables.abandon();
    this.#openFile = null;
    this.#tables.abandon();
    const parts: Uint8Array[] = [];
    for await (const part of content) parts.push(Uint8Array.from(part));
    if (!this.#tables.restore(Buffer.concat(parts))) {
      throw new StorageError('CORRUPT', 'the snapshot does not contain serialized tables');
    }
    return this.open();
  }
}

/** Occupies the space for a copy of the pages in use for a while, and then shrinks the file. */
function createDefragmentation(tables: FileTables, disk: SizedDisk): FileCopy {
  return {
    get copyBytes() {
      return disk.copyBytes;
    },
    async run() {
      const { usedBytes } = tables;
      if (disk.free < usedBytes + HEADROOM_BYTES) {
        throw noSpaceError('copy the database', disk.volume);
      }
      disk.copyBytes = usedBytes;
      await tables.host.sleep(usedBytes / COPIED_BYTES_PER_MS);
      disk.copyBytes = 0;
      tables.fileBytes = tables.usedBytes;
    },
  };
}

/** Opens the key-value database in memory. `tables` lacks the latest writes until it is closed. */
export function openInMemory(
  tables: FileTables,
  limits: KvLimits,
  writeBack: WriteBackLimits = WRITE_BACK_LIMITS,
): SnapshottableKvStateMachine {
  const file = new MemoryDatabaseFile(tables, limits, writeBack);
  return new SnapshottableKvStateMachine(file.open(), file);
}
