import { isSameSnapshot, type Snapshot } from '../../lib/raft/log/snapshot.ts';
import { votersOnly } from '../../lib/raft/membership/quorum.ts';
import type { SnapshotDownload } from '../../lib/storage/snapshot/content.ts';
import type { SnapshotStore } from '../../lib/storage/snapshot/store.ts';
import { checksum } from '../../lib/util/checksum.ts';

/** Creates a snapshot of `length` bytes whose content depends on the offset and on `index`. */
export function createSnapshotFile(
  index: number,
  length: number,
): { snapshot: Snapshot; content: Buffer } {
  const content = Buffer.from(Array.from({ length }, (_, i) => (i * 7 + index) % 251));
  const metadata = { index, term: 1, configuration: votersOnly([1, 2, 3]), rev: index };
  return { snapshot: { ...metadata, bytes: length, checksum: checksum(content) }, content };
}

/** An in-memory snapshot store, which also keeps partially received snapshots. */
export class MemorySnapshots implements SnapshotStore {
  newest: Snapshot | null = null;
  /** The complete files, by snapshot checksum. */
  readonly contents = new Map<number, Buffer>();
  /** The partially received files, by snapshot checksum. */
  readonly partialFiles = new Map<number, Buffer>();
  readonly taken: Snapshot[] = [];
  /** Produces the result of the next call to `create`. */
  createNext: () => Promise<Snapshot | null> = async () => null;
  pinCount = 0;

  add({ snapshot, content }: ReturnType<typeof createSnapshotFile>): Snapshot {
    this.contents.set(snapshot.checksum, content);
    this.newest = snapshot;
    return snapshot;
  }

  async create(): Promise<Snapshot | null> {
    const snapshot = await this.createNext();
    if (snapshot) {
      this.newest = snapshot;
      this.taken.push(snapshot);
    }
    return snapshot;
  }

  async read({ checksum: sum }: Snapshot, offset: number, length: number): Promise<Buffer | null> {
    return this.contents.get(sum)?.subarray(offset, offset + length) ?? null;
  }

  pin(): () => void {
    this.pinCount += 1;
    return () => {
      this.pinCount -= 1;
    };
  }

  async receive(snapshot: Snapshot): Promise<SnapshotDownload> {
    const { partialFiles, contents } = this;
    const written = (): Buffer => partialFiles.get(snapshot.checksum) ?? Buffer.alloc(0);
    return {
      get offset() {
        return written().length;
      },
      write: async (bytes) => {
        partialFiles.set(snapshot.checksum, Buffer.concat([written(), bytes]));
      },
      finish: async () => {
        const content = written();
        partialFiles.delete(snapshot.checksum);
        if (checksum(content) !== snapshot.checksum) return 'damaged';
        contents.set(snapshot.checksum, content);
        if (!this.newest || !isSameSnapshot(this.newest, snapshot)) this.newest = snapshot;
        return 'complete';
      },
      suspend: async () => undefined,
    };
  }

  async install(): Promise<void> {}

  async setLogBase(): Promise<void> {}

  async removeFallback(): Promise<void> {}
}
