const SECTOR_BYTES = 512;
/** A torn sector is torn between words: a disk moves several bytes at once. */
const WORD_BYTES = 8;

export type RandomSource = () => number;

/** What the disk does with sectors that were never synced when the power goes. */
export type CrashOptions = {
  /** Chance that a sector which was written but not synced is on the disk. */
  readonly kept: number;
  /** Chance that such a sector is half new, half old. */
  readonly torn: number;
};

export type SectorVersion = { readonly write: number; readonly content: Buffer };

/**
 * One file of the disk in memory: what programs see, what is on the platter, and between them
 * every content that a sector had since it was last synced. Any of those may be what a crash
 * leaves, and each sector decides for itself.
 */
export class MemoryFile {
  /** What it is called now, or was last. */
  name = '';
  cached: Buffer;
  /** What is durable for certain; to look at only. */
  durable: Buffer;
  readonly #dirty = new Map<number, SectorVersion[]>();
  #writes = 0;

  constructor(content: Uint8Array = Buffer.alloc(0)) {
    this.cached = Buffer.from(content);
    this.durable = Buffer.from(content);
  }

  get size(): number {
    return this.cached.length;
  }

  /** Contents that a sector had since the last sync, oldest first: a crash may leave any of them. */
  get unsynced(): ReadonlyMap<number, readonly SectorVersion[]> {
    return this.#dirty;
  }

  copy(): MemoryFile {
    const copy = new MemoryFile(this.durable);
    copy.cached = Buffer.from(this.cached);
    copy.#writes = this.#writes;
    for (const [sector, versions] of this.#dirty) copy.#dirty.set(sector, [...versions]);
    return copy;
  }

  read(position: number, length: number): Buffer {
    return Buffer.from(this.cached.subarray(position, position + length));
  }

  write(position: number, bytes: Uint8Array): void {
    const end = position + bytes.length;
    if (end > this.cached.length) this.cached = extend(this.cached, end);
    this.cached.set(bytes, position);
    this.#writes += 1;
    const first = Math.floor(position / SECTOR_BYTES);
    const last = Math.floor((end - 1) / SECTOR_BYTES);
    // one copy of all sectors that were written to: what each holds is a part of it
    const written = Buffer.from(
      this.cached.subarray(first * SECTOR_BYTES, (last + 1) * SECTOR_BYTES),
    );
    for (let sector = first; sector <= last; sector += 1) {
      const versions = this.#dirty.get(sector) ?? [];
      const start = (sector - first) * SECTOR_BYTES;
      const content = written.subarray(start, start + SECTOR_BYTES);
      versions.push({ write: this.#writes, content });
      this.#dirty.set(sector, versions);
    }
  }

  /** Begins a sync. @returns what ends it: everything written before it began is on the platter. */
  sync(): () => void {
    const size = this.size;
    const upTo = this.#writes;
    return () => {
      if (this.durable.length < size) this.durable = extend(this.durable, size);
      for (const [sector, versions] of this.#dirty) {
        const newest = versions.findLastIndex(({ write }) => write <= upTo);
        if (newest < 0) continue;
        this.#persistSector(sector, (versions[newest] as SectorVersion).content);
        if (newest === versions.length - 1) this.#dirty.delete(sector);
        else this.#dirty.set(sector, versions.slice(newest + 1));
      }
    };
  }

  /** As on Linux: some sectors arrive, the others stay visible but count as clean, so that no later sync writes them. */
  failSync(random: RandomSource): void {
    for (const [sector, versions] of this.#dirty) {
      if (random() < 0.5) this.#persistSector(sector, (versions.at(-1) as SectorVersion).content);
    }
    this.#dirty.clear();
  }

  afterCrash(random: RandomSource, { kept, torn }: CrashOptions): MemoryFile {
    const file = new MemoryFile(this.durable);
    for (const [sector, versions] of [...this.#dirty].sort(([a], [b]) => a - b)) {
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

  flipBit(offset: number, bit: number): void {
    for (const bytes of [this.cached, this.durable]) {
      if (offset < bytes.length) bytes[offset] = (bytes[offset] as number) ^ (1 << bit);
    }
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
    const cut = Math.floor(random() * (words + 1)) * WORD_BYTES;
    if (random() < 0.5) torn.set(content.subarray(0, cut));
    else torn.set(content.subarray(cut), Math.min(cut, content.length));
    return torn;
  }
}

function extend(bytes: Buffer, length: number): Buffer {
  const longer = Buffer.alloc(length);
  longer.set(bytes);
  return longer;
}
