const SECTOR_BYTES = 512;
/** A sector tears only at a word boundary, because a disk transfers several bytes at once. */
const WORD_BYTES = 8;

export type RandomSource = () => number;

/** Controls what happens to unsynced sectors in a power failure. */
export type CrashOptions = {
  /** The probability that an unsynced sector reaches the disk. */
  readonly kept: number;
  /** The probability that such a sector is torn: partly new and partly old. */
  readonly torn: number;
};

/** The content of a sector after one write. `write` is that write's sequence number in the file. */
export type SectorVersion = { readonly write: number; readonly content: Buffer };

/**
 * A file of a `MemoryDisk`. It tracks the page cache, the durable content, and every version of
 * each sector since its last sync. A crash can leave any of those versions, independently for each
 * sector.
 */
export class MemoryFile {
  /** The current name of the file, or its last name if it was removed. */
  name = '';
  /** The content in the page cache, which reads return. */
  cached: Buffer;
  /** The content that is certain to be durable. Callers must not modify it. */
  durable: Buffer;
  /** The versions of each sector since the last sync, oldest first. */
  readonly unsynced = new Map<number, SectorVersion[]>();
  writeCount = 0;

  constructor(content: Uint8Array = Buffer.alloc(0)) {
    this.cached = Buffer.from(content);
    this.durable = Buffer.from(content);
  }

  get size(): number {
    return this.cached.length;
  }

  read(position: number, length: number): Buffer {
    return Buffer.from(this.cached.subarray(position, position + length));
  }

  write(position: number, bytes: Uint8Array): void {
    const end = position + bytes.length;
    if (end > this.cached.length) this.cached = extend(this.cached, end);
    this.cached.set(bytes, position);
    this.writeCount += 1;
    const first = Math.floor(position / SECTOR_BYTES);
    const last = Math.floor((end - 1) / SECTOR_BYTES);
    // Copy the written sectors once. Each version is a view into that copy.
    const written = Buffer.from(
      this.cached.subarray(first * SECTOR_BYTES, (last + 1) * SECTOR_BYTES),
    );
    for (let sector = first; sector <= last; sector += 1) {
      const start = (sector - first) * SECTOR_BYTES;
      const content = written.subarray(start, start + SECTOR_BYTES);
      this.unsynced.getOrInsert(sector, []).push({ write: this.writeCount, content });
    }
  }

  /**
   * Starts a sync. Returns a function that completes it, which makes all earlier writes durable.
   */
  sync(): () => void {
    const size = this.size;
    const lastSyncedWrite = this.writeCount;
    return () => {
      if (this.durable.length < size) this.durable = extend(this.durable, size);
      for (const [sector, versions] of this.unsynced) {
        const newest = versions.findLastIndex(({ write }) => write <= lastSyncedWrite);
        if (newest < 0) continue;
        this.#persistSector(sector, (versions[newest] as SectorVersion).content);
        if (newest === versions.length - 1) this.unsynced.delete(sector);
        else this.unsynced.set(sector, versions.slice(newest + 1));
      }
    };
  }

  /**
   * Fails a sync as Linux does: some sectors are persisted, and the others stay readable but are
   * marked clean, so that no later sync writes them.
   */
  failSync(random: RandomSource): void {
    for (const [sector, versions] of this.unsynced) {
      if (random() < 0.5) this.#persistSector(sector, (versions.at(-1) as SectorVersion).content);
    }
    this.unsynced.clear();
  }

  afterCrash(random: RandomSource, { kept, torn }: CrashOptions): MemoryFile {
    const file = new MemoryFile(this.durable);
    for (const [sector, versions] of [...this.unsynced].sort(([a], [b]) => a - b)) {
      if (random() >= kept) continue;
      const { content } = versions[Math.floor(random() * versions.length)] as SectorVersion;
      file.#persistSector(
        sector,
        random() < torn ? file.#tearSector(sector, content, random) : content,
      );
    }
    file.cached = Buffer.from(file.durable);
    return file;
  }

  #persistSector(sector: number, content: Buffer): void {
    const start = sector * SECTOR_BYTES;
    const end = start + content.length;
    if (this.durable.length < end) this.durable = extend(this.durable, end);
    this.durable.set(content, start);
  }

  #tearSector(sector: number, content: Buffer, random: RandomSource): Buffer {
    const start = sector * SECTOR_BYTES;
    const torn = Buffer.alloc(content.length);
    torn.set(this.durable.subarray(start, start + content.length));
    const words = Math.ceil(content.length / WORD_BYTES);
    const tearOffset = Math.floor(random() * (words + 1)) * WORD_BYTES;
    if (random() < 0.5) torn.set(content.subarray(0, tearOffset));
    else torn.set(content.subarray(tearOffset), Math.min(tearOffset, content.length));
    return torn;
  }
}

/** The buffers that `extend` has allocated. Their bytes after the end of the file are zero. */
const EXTENDED = new WeakSet<ArrayBufferLike>();

/** Doubles the capacity when it runs out, so that appending to a large file takes linear time. */
function extend(bytes: Buffer, length: number): Buffer {
  const { buffer } = bytes;
  if (EXTENDED.has(buffer) && length <= buffer.byteLength) return Buffer.from(buffer, 0, length);
  const longer = Buffer.from(new ArrayBuffer(Math.max(length, 2 * bytes.length)), 0, length);
  EXTENDED.add(longer.buffer);
  longer.set(bytes);
  return longer;
}
