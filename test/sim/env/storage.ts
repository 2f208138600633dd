import type { MemoryDisk, MemoryDiskOptions } from '../../../lib/sim/env/disk-memory.ts';
import type { CrashOptions } from '../../../lib/sim/env/memory-file.ts';
import { SimStorage } from '../../../lib/sim/env/storage.ts';
import type { CheckedContext } from '../context.ts';
import { flipDiskBit, forkDisk, sumFileSizes } from './disk-images.ts';
import { FileTables } from './file-tables.ts';
import { SizedDisk } from './sized-disk.ts';

/** Storage that can have a size and be copied, and whose tables act as the file of the database. */
export class FullStorage extends SimStorage {
  declare protected readonly sim: CheckedContext;
  declare protected tables: FileTables;
  /** Null unless the disk has a size. */
  sized: SizedDisk | null = null;
  /** True if a power failure has invalidated the database. Its file stays until a process opens it. */
  #isInvalid = false;

  /** The size of the database file, and of the copy that a defragmentation is writing. */
  get databaseBytes(): number {
    return this.tables.fileBytes + (this.sized?.copyBytes ?? 0);
  }

  /** Gives the disk a size. The node must not have started yet. */
  limitSize(bytes: number): SizedDisk {
    const measure = (): number =>
      sumFileSizes(this.disk) + sumFileSizes(this.snapshots) + this.tables.fileBytes;
    this.sized = new SizedDisk(bytes, measure, () => this.disk);
    return this.sized;
  }

  /** Copies the log and snapshots of another storage. The database is rebuilt from them. */
  copyFrom(other: Pick<SimStorage, 'disk' | 'snapshots'>): void {
    this.clear();
    this.disk = forkDisk(other.disk, this.options());
    this.snapshots = forkDisk(other.snapshots, this.options());
  }

  /**
   * Flips one bit. An odd `bit` targets the newest snapshot, if there is one; otherwise the log is
   * targeted.
   *
   * @param position the relative position in the data, from 0 to 1.
   * @returns a description of the location, or null if there is no file.
   */
  flipRandomBit(position: number, bit: number): string | null {
    const listFiles = (disk: MemoryDisk, suffix: string): readonly string[] =>
      disk.names.filter((name) => name.endsWith(suffix)).sort();
    const newest = bit % 2 === 1 ? listFiles(this.snapshots, '.snapshot').at(-1) : undefined;
    const logs = listFiles(this.disk, '.wal');
    const at = newest ? position : position * logs.length;
    const name = newest ?? logs[Math.floor(at)];
    if (name === undefined) return null;
    const disk = newest ? this.snapshots : this.disk;
    const offset = Math.floor((at % 1) * disk.sizeOf(name));
    this.mayBeDamaged ||= newest !== undefined;
    flipDiskBit(disk, name, offset, bit);
    return `${name} at offset ${offset}`;
  }

  override onProcessStart(): void {
    super.onProcessStart();
    if (this.sized) this.sized.copyBytes = 0;
  }

  override openTables(): FileTables {
    if (this.#isInvalid) this.tables.abandon();
    this.#isInvalid = false;
    return super.openTables() as FileTables;
  }

  override losePower(crash: CrashOptions): void {
    const before = this.tables;
    super.losePower(crash);
    if (this.tables === before) return;
    this.tables.fileBytes = before.fileBytes;
    this.#isInvalid = true;
  }

  protected override createTables(): FileTables {
    return new FileTables({
      pause: () => new Promise((resolve) => this.host.clock.defer(resolve)),
      sleep: (ms) => new Promise((resolve) => this.host.after(ms, resolve)),
      getDisk: () => this.sized,
      count: (point) => {
        this.sim.checker.coverage[point] += 1;
      },
    });
  }

  protected override options(): MemoryDiskOptions {
    return { ...super.options(), onGrowth: (bytes, name) => this.sized?.requireFree(bytes, name) };
  }
}
