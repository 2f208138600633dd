import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openDatabase } from '../../../lib/kv/open.ts';
import type { SnapshottableKvStateMachine } from '../../../lib/kv/snapshot-support.ts';
import type { ErrorReply } from '../../../lib/protocol/client/request.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import { type GuardContext, SpaceGuard } from '../../../lib/server/service/space/guard.ts';
import type { SpaceReport } from '../../../lib/server/service/space/reports.ts';
import { manualClock } from '../../support/manual-clock.ts';
import {
  apply,
  enableVersion,
  LIMITS,
  request,
  type TestRequest,
} from '../../unit/kv/state-machine-fixture.ts';

const AMPLE_BYTES = 2 ** 40;

/** The database and the guard of a single node, whose admitted writes the test applies. */
export class Leader {
  machine: SnapshottableKvStateMachine;
  readonly clock = manualClock();
  /** The writes that were admitted and not applied. */
  readonly pending: TestRequest[] = [];
  readonly #directory: string;
  #guard!: SpaceGuard;
  #disk = { writable: AMPLE_BYTES, largestWrite: AMPLE_BYTES };
  #lastId = 0;
  /** False stands for a disk that another program has filled. */
  canCopy = false;

  static async open(version = NEWEST_VERSION): Promise<Leader> {
    const directory = mkdtempSync(join(tmpdir(), 'raftmq-quota-'));
    return new Leader(directory, enableVersion(await openMachine(directory), version));
  }

  private constructor(directory: string, machine: SnapshottableKvStateMachine) {
    this.#directory = directory;
    this.machine = machine;
  }

  get storedBytes(): number {
    return this.machine.managedStorage?.storedBytes ?? Number.NaN;
  }

  /** Starts a term. Until then, and while no write is pending, the test may write to `machine`. */
  lead(quotaBytes = 0): void {
    const context = { clock: this.clock, identity: { node: 1 }, stateMachine: this.machine };
    const hooks = { quotaBytes, refresh: () => {}, onRejected: () => {}, isFlushing: () => false };
    this.#guard = new SpaceGuard({ ...context, ...hooks } as unknown as GuardContext);
    this.#guard.onStatusChange({ leader: 1, term: 1, last: this.machine.applied } as RaftStatus);
    this.#measure();
  }

  /** Reports that the disk has space for `writable` bytes of writes, or is full if that is 0. */
  setWritable(writable: number): void {
    this.#disk = { writable, largestWrite: writable === 0 ? 0 : AMPLE_BYTES };
    this.#measure();
  }

  /** Offers a write in an event loop iteration of its own. */
  offer(write: TestRequest): ErrorReply | null {
    this.clock.runDeferred();
    return this.offerInBurst(write);
  }

  offerInBurst(write: TestRequest): ErrorReply | null {
    const error = this.#guard.admit(request(write));
    if (error === null) this.#append(write);
    return error;
  }

  /** Offers a put as the fast path does, which hides it from dry runs. */
  offerAsBatch(write: TestRequest): boolean {
    const batch = { bytes: request(write).frame.length, ids: [1], isInSession: false };
    const isAdmitted = this.#guard.admitBatch(batch as never);
    if (isAdmitted) this.#append(write);
    return isAdmitted;
  }

  /** Applies the first `count` pending writes, and returns their replies. */
  applyPending(count = this.pending.length): readonly unknown[] {
    const replies = apply(this.machine, ...this.pending.splice(0, count));
    this.#measure();
    return replies;
  }

  async restart(): Promise<void> {
    await this.machine.close();
    this.machine = await openMachine(this.#directory);
  }

  async close(): Promise<void> {
    await this.machine.close();
    rmSync(this.#directory, { recursive: true });
  }

  #append(write: TestRequest): void {
    this.pending.push(write);
    this.#guard.onProposed(++this.#lastId);
    this.#guard.onDecided([this.#lastId], this.machine.applied + this.pending.length);
  }

  #measure(): void {
    const sizes = {
      free: 0,
      required: 0,
      dataLimit: AMPLE_BYTES,
      canCopy: this.canCopy,
      ...this.#disk,
    };
    const reports = new Map([[1, { applied: this.machine.applied, ...sizes } as SpaceReport]]);
    const cluster = { self: 1, configuration: votersOnly([1]), running: new Set([1]), reports };
    this.#guard.update({ ...cluster, data: 0, isExhausted: false });
  }
}

async function openMachine(directory: string): Promise<SnapshottableKvStateMachine> {
  const options = { directory, lastLogIndex: 1e9, limits: LIMITS, countsStoredBytes: true };
  return (await openDatabase(options)).machine;
}
