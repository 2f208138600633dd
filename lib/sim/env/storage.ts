import type { Millis } from '../../raft/types.ts';
import { StorageError } from '../../util/errors.ts';
import { type Chance, chanceOf } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import {
  type DiskFault,
  type DiskOperation,
  MemoryDisk,
  type MemoryDiskOptions,
} from './disk-memory.ts';
import type { Host } from './host.ts';
import type { Crash } from './memory-file.ts';
import { MemoryTables } from './tables-memory.ts';

const LATE_READS_PART = 0.1;

type Failure = {
  operations: number;
  readonly fault: 'ioError' | 'lie' | 'boundary';
  /** Ends the process, right before the operation. */
  readonly strike?: () => void;
};

/** What is wrong with a disk. Operations are counted until something comes. */
type Ills = {
  /** What becomes of the operation after so many, until the process ends; a lie is told by the first sync from then on. */
  readonly failure: Failure | null;
  readonly stalledUntil: Millis;
  readonly fullUntil: Millis;
  /** Syncs take so many times as long. */
  readonly slowness: number;
};

const WELL: Ills = { failure: null, stalledUntil: 0, fullUntil: 0, slowness: 1 };

/** What one machine keeps while processes come and go: the files of the log, the database's image. */
export class Storage {
  readonly #sim: Simulation;
  readonly #host: Host;
  readonly #chance: Chance;
  disk: MemoryDisk;
  snapshots: MemoryDisk;
  #tables = new MemoryTables();
  /** The image of the database is synced and says so. */
  #isClosed = false;
  #ills = WELL;
  /** When the last sync that has begun is over, at the latest. */
  busyUntil: Millis = 0;
  #isHealed = false;
  /** True if an operation has failed that was asked for since the last process began. */
  hasFailed = false;
  /** True if it ever was without power: what was not synced by then may be anything. */
  wasHurt = false;

  constructor(sim: Simulation, host: Host) {
    this.#sim = sim;
    this.#host = host;
    this.#chance = chanceOf(sim.plan.seed, 'disk', host.id);
    this.disk = new MemoryDisk(this.#options());
    this.snapshots = new MemoryDisk(this.#options());
  }

  beginProcess(): void {
    this.hasFailed = false;
  }

  /** Makes the directory empty, as it is before a server has ever run. */
  clear(): void {
    this.disk = new MemoryDisk(this.#options());
    this.snapshots = new MemoryDisk(this.#options());
    this.#tables = new MemoryTables();
  }

  /** It holds what the other one does at this moment; a database is built from that. */
  copy(other: Pick<Storage, 'disk' | 'snapshots'>): void {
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

  endProcess(): void {
    this.ail({ failure: null });
    this.disk = this.disk.restart(this.#options());
    this.snapshots = this.snapshots.restart(this.#options());
  }

  /** The machine has lost power. The image is not trusted then, unless it was closed in order. */
  losePower(crash: Crash): void {
    this.wasHurt = true;
    this.ail({ failure: null });
    const part = (): number => this.#chance.between(0, 1);
    this.disk = this.disk.crash(part, crash, this.#options());
    this.snapshots = this.snapshots.crash(part, crash, this.#options());
    if (!this.#isClosed) this.#tables = new MemoryTables();
  }

  /** Something more is wrong from now on. */
  ail(ills: Partial<Ills>): void {
    this.#ills = { ...this.#ills, ...ills };
  }

  /** Everything that is wrong with the disk and can end has ended. */
  heal(): void {
    this.#isHealed = true;
    this.#ills = WELL;
  }

  /**
   * Turns over a bit of the log, or of the newest snapshot if there is one: every other bit of a byte for either.
   *
   * @param place in all that there is, from 0 to 1. @returns where; null if there is nothing.
   */
  rot(place: number, bit: number): string | null {
    const namesIn = (disk: MemoryDisk, ending: string): readonly string[] =>
      disk.names.filter((name) => name.endsWith(ending)).sort();
    const newest = bit % 2 === 1 ? namesIn(this.snapshots, '.snapshot').at(-1) : undefined;
    const logs = namesIn(this.disk, '.wal');
    const at = newest ? place : place * logs.length;
    const name = newest ?? logs[Math.floor(at)];
    if (name === undefined) return null;
    const disk = newest ? this.snapshots : this.disk;
    const offset = Math.floor((at % 1) * disk.sizeOf(name));
    this.wasHurt ||= newest !== undefined;
    disk.flip(name, offset, bit);
    return `${name} at ${offset}`;
  }

  #options(): MemoryDiskOptions {
    return {
      fault: (operation) => this.#faultIn(operation),
      chance: () => this.#chance.between(0, 1),
      finish: (done) => {
        this.#host.after(this.#syncMs(), done);
      },
      blocked: () => this.#host.spend(this.#syncMs()),
    };
  }

  /** How long it takes to read entries back: now and then until others lead. */
  readMs(): Millis {
    const { syncMs, lateReadMs } = this.#sim.plan.disk;
    const isLate = !this.#isHealed && this.#chance.happens(LATE_READS_PART);
    return this.#chance.between(0, isLate ? lateReadMs : syncMs);
  }

  #syncMs(): Millis {
    const ms = this.#chance.between(0.3, 1) * this.#sim.plan.disk.syncMs * this.#ills.slowness;
    const stall = Math.max(0, this.#ills.stalledUntil - this.#sim.agenda.now);
    if (stall > 0) this.#sim.faults.stall += 1;
    this.busyUntil = Math.max(this.busyUntil, this.#sim.agenda.now + ms + stall);
    return ms + stall;
  }

  #faultIn(operation: DiskOperation): DiskFault | null {
    const fault = this.#drawFault(operation);
    if (fault !== null) this.hasFailed = true;
    return fault;
  }

  #drawFault({ kind, name }: DiskOperation): DiskFault | null {
    const { agenda, faults } = this.#sim;
    const { failure, fullUntil } = this.#ills;
    // a file that is being made has no room of its own yet
    const isNew = kind === 'create' || (kind === 'write' && name.endsWith('.tmp'));
    if (isNew && fullUntil > agenda.now) {
      faults.full += 1;
      return 'full';
    }
    if (!failure) return null;
    const { fault, strike } = failure;
    failure.operations -= 1;
    if (failure.operations >= 0 || (fault === 'lie' && kind !== 'sync')) return null;
    this.ail({ failure: null });
    faults[fault] += 1;
    strike?.();
    return fault === 'lie' ? 'lie' : 'io';
  }
}

/** True for an end that a process comes to when its disk fails it. */
export function isOfDisk(reason: unknown): reason is StorageError {
  return reason instanceof StorageError;
}
