import type { Millis } from '../../raft/types.ts';
import type { SimContext } from '../context.ts';
import { derivePrng, type Prng } from '../prng.ts';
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
  /** The number of disk operations that still succeed before the failure. */
  operations: number;
  readonly fault: 'ioError' | 'lie' | 'boundary';
  /** Crashes the process just before the operation. */
  readonly crash?: () => void;
};

/** The active faults of a disk. */
type DiskFaults = {
  /**
   * A failure that occurs after a number of operations, unless the process exits first. A `lie`
   * fault (see `DiskFault`) is delayed further, until the next sync.
   */
  readonly failure: ScheduledFailure | null;
  readonly stalledUntil: Millis;
  readonly fullUntil: Millis;
  /** The factor by which syncs are slowed down. */
  readonly slowness: number;
  /** The extra time that installing a snapshot takes. */
  readonly installDelayMs: Millis;
};

const NO_FAULTS: DiskFaults = {
  failure: null,
  stalledUntil: 0,
  fullUntil: 0,
  slowness: 1,
  installDelayMs: 0,
};

/** The storage of one host, which outlives its processes: log, snapshots and database. */
export class SimStorage {
  protected readonly sim: SimContext;
  protected readonly host: SimHost;
  readonly #prng: Prng;
  disk: MemoryDisk;
  snapshots: MemoryDisk;
  protected tables: MemoryTables;
  /** True if the database was closed cleanly, and is therefore durable. */
  #isClosed = false;
  #faults = NO_FAULTS;
  /** The latencies that the active `slowDisk` faults add. */
  readonly #delaysMs: Millis[] = [];
  /** The time by which all syncs in progress will have completed. */
  busyUntil: Millis = 0;
  #isHealed = false;
  /** True if a disk operation has failed since the current process started. */
  hasFailed = false;
  /** True if a power failure or bit rot may have damaged a snapshot. */
  mayBeDamaged = false;

  constructor(sim: SimContext, host: SimHost) {
    this.sim = sim;
    this.host = host;
    this.#prng = derivePrng(sim.plan.seed, 'disk', host.id);
    this.disk = new MemoryDisk(this.options());
    this.snapshots = new MemoryDisk(this.options());
    this.tables = this.createTables();
  }

  protected createTables(): MemoryTables {
    return new MemoryTables();
  }

  onProcessStart(): void {
    this.hasFailed = false;
  }

  /** Resets the storage to an empty data directory. */
  clear(): void {
    this.disk = new MemoryDisk(this.options());
    this.snapshots = new MemoryDisk(this.options());
    this.tables = this.createTables();
  }

  /** Opens the database, which clears its clean-shutdown marker. */
  openTables(): MemoryTables {
    this.#isClosed = false;
    return this.tables;
  }

  closeTables(): void {
    this.#isClosed = true;
  }

  onProcessExit(): void {
    this.injectFaults({ failure: null });
    this.disk = this.disk.restart(this.options());
    this.snapshots = this.snapshots.restart(this.options());
  }

  /** Simulates a power failure. The database is discarded unless it was closed cleanly. */
  losePower(crash: CrashOptions): void {
    this.mayBeDamaged = true;
    this.injectFaults({ failure: null });
    const random = (): number => this.#prng.between(0, 1);
    this.disk = this.disk.crash(random, crash, this.options());
    this.snapshots = this.snapshots.crash(random, crash, this.options());
    if (!this.#isClosed) this.tables = this.createTables();
  }

  get isFull(): boolean {
    return this.#faults.fullUntil > this.sim.eventQueue.now;
  }

  /** Adds faults to those that are already active. */
  injectFaults(faults: Partial<DiskFaults>): void {
    this.#faults = { ...this.#faults, ...faults };
  }

  /** Adds `ms` to every sync and read. Returns a function that restores the speed. */
  slowDown(ms: Millis): () => void {
    this.#delaysMs.push(ms);
    return () => void this.#delaysMs.splice(this.#delaysMs.indexOf(ms), 1);
  }

  get #delayMs(): Millis {
    return Math.max(0, ...this.#delaysMs);
  }

  /** Clears all active faults. Damaged data stays damaged. */
  heal(): void {
    this.#isHealed = true;
    this.#faults = NO_FAULTS;
  }

  protected options(): MemoryDiskOptions {
    return {
      fault: (operation) => this.#injectFault(operation),
      random: () => this.#prng.between(0, 1),
      scheduleSync: (done) => {
        this.host.after(this.#syncMs(), done);
      },
      onBlockingSync: () => this.host.spend(this.#syncMs()),
    };
  }

  /** Returns the latency of a log read. Some reads are slow enough to outlast a leader change. */
  readMs(): Millis {
    const { syncMs, lateReadMs } = this.sim.plan.disk;
    const isSlow = !this.#isHealed && this.#prng.happens(SLOW_READ_PROBABILITY);
    return this.#prng.between(0, isSlow ? lateReadMs : syncMs) + this.#delayMs;
  }

  /** Returns the time that installing a snapshot takes, which may also outlast a leader change. */
  installMs(): Millis {
    return this.readMs() + this.#faults.installDelayMs;
  }

  #syncMs(): Millis {
    const ms =
      this.#prng.between(0.3, 1) * this.sim.plan.disk.syncMs * this.#faults.slowness +
      this.#delayMs;
    const stall = Math.max(0, this.#faults.stalledUntil - this.sim.eventQueue.now);
    if (stall > 0) this.sim.faults.stall += 1;
    this.busyUntil = Math.max(this.busyUntil, this.sim.eventQueue.now + ms + stall);
    return ms + stall;
  }

  #injectFault({ kind, name }: DiskOperation): DiskFault | null {
    const { eventQueue, faults } = this.sim;
    const { failure, fullUntil } = this.#faults;
    // Only new files need space, because existing ones are preallocated.
    const isNew = kind === 'create' || (kind === 'write' && name.endsWith('.tmp'));
    if (isNew && fullUntil > eventQueue.now) {
      faults.full += 1;
      this.hasFailed = true;
      return 'full';
    }
    if (!failure) return null;
    const { fault, crash } = failure;
    failure.operations -= 1;
    if (failure.operations >= 0 || (fault === 'lie' && kind !== 'sync')) return null;
    this.injectFaults({ failure: null });
    faults[fault] += 1;
    crash?.();
    this.hasFailed = true;
    return fault === 'lie' ? 'lie' : 'io';
  }
}
