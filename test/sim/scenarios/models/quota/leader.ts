import type { SnapshottableKvStateMachine } from '../../../../../lib/kv/snapshot-support.ts';
import type { ErrorReply } from '../../../../../lib/protocol/client/request.ts';
import type { SpaceReport } from '../../../../../lib/protocol/peer/node-report.ts';
import { NEWEST_VERSION } from '../../../../../lib/raft/membership/cluster-version.ts';
import { votersOnly } from '../../../../../lib/raft/membership/quorum.ts';
import type { RaftStatus } from '../../../../../lib/raft/state/status.ts';
import { type GuardContext, SpaceGuard } from '../../../../../lib/server/space/guard.ts';
import { apply, enableVersion, request, type TestRequest } from '../kv-driver.ts';
import type { DatabaseSource } from './source.ts';

const AMPLE_BYTES = 2 ** 40;

/** The database and the guard of a single node, whose admitted writes the test applies. */
export class Leader {
  machine: SnapshottableKvStateMachine;
  now = 0;
  readonly #deferred: (() => void)[] = [];
  /** The writes that were admitted and not applied. */
  readonly pending: TestRequest[] = [];
  readonly #source: DatabaseSource;
  #guard!: SpaceGuard;
  #disk = { writable: AMPLE_BYTES, largestWrite: AMPLE_BYTES };
  #lastId = 0;
  /** False stands for a disk that another program has filled. */
  canCopy = false;
  freeBytes = 0;

  static async open(source: DatabaseSource, version: number = NEWEST_VERSION): Promise<Leader> {
    return new Leader(source, enableVersion(await source.open(), version));
  }

  private constructor(source: DatabaseSource, machine: SnapshottableKvStateMachine) {
    this.#source = source;
    this.machine = machine;
  }

  get storedBytes(): number {
    return this.machine.managedStorage?.storedBytes ?? Number.NaN;
  }

  /** Starts a term. Until then, and while no write is pending, the test may write to `machine`. */
  lead(quotaBytes = 0): void {
    const clock = { now: () => this.now, defer: (task: () => void) => this.#deferred.push(task) };
    const context = { clock, identity: { node: 1 }, stateMachine: this.machine };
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
    for (const task of this.#deferred.splice(0)) task();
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
    this.machine = await this.#source.open();
  }

  async close(): Promise<void> {
    await this.machine.close();
    this.#source.remove?.();
  }

  #append(write: TestRequest): void {
    this.pending.push(write);
    this.#guard.onProposed(++this.#lastId);
    this.#guard.onDecided([this.#lastId], this.machine.applied + this.pending.length);
  }

  #measure(): void {
    const sizes = {
      free: this.freeBytes,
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
