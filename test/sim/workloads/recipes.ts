import type { Millis } from '../../../lib/raft/types.ts';
import { derivePrng } from '../../../lib/sim/prng.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import { hasAccurateClocks } from '../checkers/beliefs.ts';
import { LIBRARY_TIMEOUTS_MS, type LibraryContext } from '../library/context.ts';
import { RecipeProcess } from './recipe-process.ts';

/** The client recipes that provide mutual exclusion. */
export const RECIPE_KINDS = ['lock', 'election'] as const;
type RecipeKind = (typeof RECIPE_KINDS)[number];

/** The possible lease TTLs, in maximum election timeouts. */
const TTL_ELECTION_TIMEOUTS = [2, 5];
/** In the liveness phase, a waiter must acquire within this many election timeouts plus TTLs. */
const ACQUIRE_ELECTION_TIMEOUTS = 20;
const ACQUIRE_TTLS = 20;
const HOST_ID_BASE = 1000;

/**
 * A workload in which clients contend for a lock or an election. It checks that fences increase and
 * that there is only one holder at a time.
 */
export class RecipeWorkload {
  readonly sim: LibraryContext;
  readonly kind: RecipeKind;
  readonly ttlMs: Millis;
  /** Two contenders, so that one waits while the other holds the lock. */
  readonly #contenders: readonly RecipeProcess[];
  #latestFence = 0;

  constructor(sim: LibraryContext, kind: RecipeKind) {
    const { seed, settings } = sim.plan;
    this.sim = sim;
    this.kind = kind;
    this.ttlMs = settings.electionMsMax * derivePrng(seed, 'programs').pick(TTL_ELECTION_TIMEOUTS);
    this.#contenders = [1, 2].map(
      (number) => new RecipeProcess(this, HOST_ID_BASE + 10 * RECIPE_KINDS.indexOf(kind) + number),
    );
  }

  start(): void {
    for (const contender of this.#contenders) contender.start();
  }

  /**
   * Checks that a waiter acquires the lock, even after the holder is killed. Then stops all
   * contenders.
   */
  async checkLiveness(): Promise<void> {
    const { sim, kind } = this;
    const ms =
      LIBRARY_TIMEOUTS_MS +
      ACQUIRE_TTLS * this.ttlMs +
      ACQUIRE_ELECTION_TIMEOUTS * sim.plan.settings.electionMsMax;
    const waitFor = (condition: () => boolean, detail: string): Promise<void> =>
      sim.waitFor(
        ms,
        condition,
        () => `no client acquired the ${kind}${detail} within ${Math.round(ms)} ms`,
      );
    await sim.waitFor(
      ms,
      () => this.#contenders.every(({ hasDeletedKey }) => !hasDeletedKey),
      () => `the holder of the ${kind} did not notice the deletion of its key`,
    );
    const findHolder = () => this.#contenders.find(({ isHolder }) => isHolder);
    await waitFor(() => findHolder() !== undefined, '');
    const fence = this.#latestFence;
    findHolder()?.process.kill();
    await waitFor(() => this.#latestFence > fence, ' after its holder crashed');
    for (const { process } of this.#contenders) process.kill();
  }

  onAcquire(fence: number): void {
    invariant(
      fence > this.#latestFence,
      `the ${this.kind} issued fence ${fence} after fence ${this.#latestFence}`,
    );
    this.#latestFence = fence;
  }

  onLoss(fence: number): boolean {
    const isOvertaken = fence < this.#latestFence;
    if (isOvertaken) this.sim.checker.coverage.overtaken += 1;
    return isOvertaken;
  }

  /**
   * Checks that a contender that believes it holds the lock has the latest fence. The check is
   * skipped if clocks drift or jump, because the holder cannot know then.
   */
  checkExclusive(fence: number): void {
    const mayHold = fence === this.#latestFence || !hasAccurateClocks(this.sim.plan);
    invariant(
      mayHold,
      `two clients hold the ${this.kind}, with fences ${fence} and ${this.#latestFence}`,
    );
  }
}
