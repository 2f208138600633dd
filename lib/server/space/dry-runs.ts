import type { Request } from '../../protocol/client/request.ts';
import type { Index } from '../../raft/types.ts';
import type {
  DatabaseFork,
  SpaceAccounting,
  WriteCost,
} from '../../storage/space/managed-storage.ts';
import type { ServiceContext } from '../context.ts';
import type { WriteLedger } from './ledger.ts';

/** Limits the dry runs of one event loop iteration, because a short request can be slow to apply. */
const ACCESSES_MAX = 16_384;
/** The most writes in progress that are retained, and repeated in a dry run. */
const PENDING_MAX = 1024;

/** The cost of a write that follows the writes in progress. */
export type Projection = WriteCost & {
  /** The growth of the stored data from the writes in progress. */
  readonly pendingGrowth: number;
  /** False if the dry run had to ignore the writes in progress. */
  readonly isExact: boolean;
};

/** A fork of the database at `applied`, which has run the first `count` pending writes. */
type Replay = {
  readonly accounting: SpaceAccounting;
  readonly applied: Index;
  readonly fork: DatabaseFork;
  count: number;
};

/** Finds the cost of a write by applying it to a fork of the leader's database. */
export class DryRuns {
  readonly #context: Pick<ServiceContext, 'clock' | 'stateMachine'>;
  readonly #ledger: WriteLedger;
  /** The latest writes that were admitted and not applied, each with the ledger's total after it. */
  readonly #pending: { readonly request: Request; readonly total: number }[] = [];
  /** The ledger's total after the last write that was not retained. */
  #skippedUntil = 0;
  #replay: Replay | null = null;
  #accesses = 0;

  constructor(context: Pick<ServiceContext, 'clock' | 'stateMachine'>, ledger: WriteLedger) {
    this.#context = context;
    this.#ledger = ledger;
  }

  /** Records the write that was just added to the ledger. Pass null to retain nothing. */
  onAdmitted(request: Request | null): void {
    const { total } = this.#ledger;
    if (this.#pending.length === PENDING_MAX) this.forgetApplied();
    if (request !== null && this.#pending.length < PENDING_MAX) {
      this.#pending.push({ request, total });
      return;
    }
    this.#skippedUntil = total;
    if (this.#pending.length > 0) this.#forget(this.#pending.length);
  }

  /** Releases the writes that have been applied, or that belong to an earlier term. */
  forgetApplied(): void {
    const total = this.#ledger.totalAt(this.#context.stateMachine.applied);
    const count = this.#pending.findLastIndex((write) => write.total <= total) + 1;
    if (count > 0) this.#forget(count);
  }

  /**
   * Runs a write after the writes in progress. Those can change its effect: of two transactions that
   * each replace the same key with a new one, only the first frees any space.
   *
   * @returns null if the database is being replaced, or this event loop iteration has no time left.
   */
  project(request: Request): Projection | null {
    const { applied, managedStorage } = this.#context.stateMachine;
    const accounting = managedStorage?.accounting;
    if (!accounting || this.#accesses >= ACCESSES_MAX) return null;
    this.forgetApplied();
    const isKnown = this.#ledger.totalAt(applied) >= this.#skippedUntil;
    const hasPending = this.#pending.length > 0;
    const base = isKnown && hasPending ? this.#replayPending(accounting, applied) : null;
    const isExact = isKnown && (base !== null || !hasPending);
    const cost = this.#run((base ?? accounting).fork(), request, !isExact);
    return { ...cost, pendingGrowth: base?.cost.growth ?? 0, isExact };
  }

  /** Returns a fork with all writes in progress, or null if they would take half of the time. */
  #replayPending(accounting: SpaceAccounting, applied: Index): DatabaseFork | null {
    if (this.#replay?.applied !== applied || this.#replay.accounting !== accounting) {
      this.#replay = { accounting, applied, fork: accounting.fork(), count: 0 };
    }
    const replay = this.#replay;
    for (const { request } of this.#pending.slice(replay.count)) {
      if (this.#accesses >= ACCESSES_MAX / 2) return null;
      this.#run(replay.fork, request);
      replay.count += 1;
    }
    return replay.fork;
  }

  #forget(count: number): void {
    this.#pending.splice(0, count);
    this.#replay = null;
  }

  #run(fork: DatabaseFork, request: Request, isAhead = false): WriteCost {
    const before = fork.cost.accesses;
    fork.apply(request, isAhead);
    const { cost } = fork;
    if (this.#accesses === 0) {
      this.#context.clock.defer(() => {
        this.#accesses = 0;
      });
    }
    this.#accesses += 1 + cost.accesses - before;
    return cost;
  }
}
