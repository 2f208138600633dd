import type { Millis } from '../../raft/types.ts';
import { StorageError } from '../../util/errors.ts';
import { derivePrng, type Prng } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import {
  type DiskFault,
  type DiskOperation,
  MemoryDisk,
  type MemoryDiskOptions,
} from './disk-memory.ts';
import type { SimHost } from './host.ts';
import type { CrashOptions } from './memory-file.ts';
import { MemoryTables } from './tables-memory.ts';

const SLOW_READ_PROBABILITY = 0.1;

type ScheduledFailure = {
  operations: number;
  readonly fault: 'ioError' | 'lie' | 'boundary';
  /** Ends the process, right before the operation. */
  readonly crash?: () => void;
};

/** What is wrong with a disk. Operations are counted until something comes. */
type DiskFaults = {
  /** What becomes of the operation after so many, until the process ends; a lie is told by the first sync from then on. */
  readonly failure: ScheduledFailure | null;
  readonly stalledUntil: Millis;
  readonly fullUntil: Millis;
  /** Syncs take so many times as long. */
  readonly slowness: number;
};

const NO_FAULTS: DiskFaults = { failure: null, stalledUntil: 0, fullUntil: 0, slowness: 1 };

/** What one machine keeps while processes come and go: the files of the log, the database's image. */
export class SimStorage {
  readonly #sim: Simulation;
  readonly #host: SimHost;
  readonly #prng: Prng;
  disk: MemoryDisk;
  snapshots: MemoryDisk;
  #tables = new MemoryTables();
  /** The image of the database is synced and says so. */
  #isClosed = false;
  #faults = NO_FAULTS;
  /** When the last sync that has begun is over, at the latest. */
  busyUntil: Millis = 0;
  #isHealed = false;
  /** True if an operation has failed that was asked for since the last process began. */
  hasFailed = false;
  /** True if it ever was without power: what was not synced by then may be anything. */
  mayBeDamaged = false;

  constructor(sim: Simulation, host: SimHost) {
    this.#sim = sim;
    this.#host = host;
    this.#prng = derivePrng(sim.plan.seed, 'disk', host.id);
    this.disk = new MemoryDisk(this.#options());
    this.snapshots = new MemoryDisk(this.#options());
  }

  onProcessStart(): void {
    this.hasFailed = false;
  }

  /** Makes the directory empty, as it is before a server has ever run. */
  clear(): void {
    this.disk = new MemoryDisk(this.#options());
    this.snapshots = new MemoryDisk(this.#options());
    this.#tables = new MemoryTables();
  }

  /** It holds what the other one does at this moment; a database is built from that. */
  copyFrom(other: Pick<SimStorage, 'disk' | 'snapshots'>): void {
    this.clear();
    this.disk = other.disk.fork(this.#options());
    this.snapshots = other.snapshots.fork(this.#options());
  }

  /** Opened by the process that runs now, so that nothing vouches for it any more. */
  openTables(): MemoryTables {
    this.#isClosed = false;
    return this.#tables;
  }

  closeTables(): void {
    this.#isClosed = true;
  }

  onProcessExit(): void {
    this.injectFaults({ failure: null });
    this.disk = this.disk.restart(this.#options());
    this.snapshots = this.snapshots.restart(this.#options());
  }

  /** The machine has lost power. The image is not trusted then, unless it was closed in order. */
  losePower(crash: CrashOptions): void {
    this.mayBeDamaged = true;
    this.injectFaults({ failure: null });
    const random = (): number => this.#prng.between(0, 1);
    this.disk = this.disk.crash(random, crash, this.#options());
    this.snapshots = this.snapshots.crash(random, crash, this.#options());
    if (!this.#isClosed) this.#tables = new MemoryTables();
  }

  /** Something more is wrong from now on. */
  injectFaults(faults: Partial<DiskFaults>): void {
    this.#faults = { ...this.#faults, ...faults };
  }

  /** Everything that is wrong with the disk and can end has ended. */
  heal(): void {
    this.#isHealed = true;
    this.#faults = NO_FAULTS;
  }

  /**
   * Turns over a bit of the log, or of the newest snapshot if there is one: every other bit of a byte for either.
   *
   * @param place in all that there is, from 0 to 1. @returns where; null if there is nothing.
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
    disk.flipBit(name, offset, bit);
    return `${name} at offset ${offset}`;
  }

  #options(): MemoryDiskOptions {
    return {
      fault: (operation) => this.#injectFault(operation),
      random: () => this.#prng.between(0, 1),
      scheduleSync: (done) => {
        this.#host.after(this.#syncMs(), done);
      },
      onBlockingSync: () => this.#host.spend(this.#syncMs()),
    };
  }

  /** How long it takes to read entries back: now and then until others lead. */
  readMs(): Millis {
    const { syncMs, lateReadMs } = this.#sim.plan.disk;
    const isSlow = !this.#isHealed && this.#prng.happens(SLOW_READ_PROBABILITY);
    return this.#prng.between(0, isSlow ? lateReadMs : syncMs);
  }

  #syncMs(): Millis {
    const ms = this.#prng.between(0.3, 1) * this.#sim.plan.disk.syncMs * this.#faults.slowness;
    const stall = Math.max(0, this.#faults.stalledUntil - this.#sim.eventQueue.now);
    if (stall > 0) this.#sim.faults.stall += 1;
    this.busyUntil = Math.max(this.busyUntil, this.#sim.eventQueue.now + ms + stall);
    return ms + stall;
  }

  #injectFault(operation: DiskOperation): DiskFault | null {
    const fault = this.#selectFault(operation);
    if (fault !== null) this.hasFailed = true;
    return fault;
  }

  #selectFault({ kind, name }: DiskOperation): DiskFault | null {
    const { eventQueue, faults } = this.#sim;
    const { failure, fullUntil } = this.#faults;
    // a file that is being made has no room of its own yet
    const isNew = kind === 'create' || (kind === 'write' && name.endsWith('.tmp'));
    if (isNew && fullUntil > eventQueue.now) {
      faults.full += 1;
      return 'full';
    }
    if (!failure) return null;
    const { fault, crash } = failure;
    failure.operations -= 1;
    if (failure.operations >= 0 || (fault === 'lie' && kind !== 'sync')) return null;
    this.injectFaults({ failure: null });
    faults[fault] += 1;
    crash?.();
    return fault === 'lie' ? 'lie' : 'io';
  }
}

/** True for an end that a process comes to when its disk fails it. */
export function isStorageError(reason: unknown): reason is StorageError {
  return reason instanceof StorageError;
}
