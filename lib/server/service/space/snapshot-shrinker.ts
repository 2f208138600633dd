import type { Input } from '../../../raft/input.ts';
import type { Millis } from '../../../raft/types.ts';
import type { Reclaimer, ReclaimerContext } from './reclaimer.ts';

/** The pause after a round, as a multiple of its duration. Rounds take a tenth of the time at most. */
const COOLDOWN_FACTOR = 9;
const COOLDOWN_MS_MIN = 2000;
/** The time that a clock entry gets to commit. */
const COMMIT_WAIT_MS = 100;

export type ShrinkerContext = Pick<
  ReclaimerContext,
  'clock' | 'stateMachine' | 'space' | 'snapshotter'
> & {
  /** Passes an input to the Raft core. */
  readonly submit: (input: Input) => void;
};

/**
 * Replaces the leader's log with a snapshot that a stuck follower can install. The follower then skips
 * the history that it has no room for. The leader gives up as much of its own history as that takes.
 */
export class SnapshotShrinker {
  readonly #context: ShrinkerContext;
  readonly #reclaimer: Reclaimer;
  #nextAt: Millis = Number.NEGATIVE_INFINITY;

  constructor(context: ShrinkerContext, reclaimer: Reclaimer) {
    this.#context = context;
    this.#reclaimer = reclaimer;
  }

  /** @param limits for each stuck follower, the size of the largest snapshot that fits on its disk. */
  shrink(limits: readonly number[]): void {
    const { clock, stateMachine, snapshotter } = this.#context;
    const startedAt = clock.now();
    if (limits.length === 0 || !snapshotter || startedAt < this.#nextAt) return;
    const usage = stateMachine.managedStorage?.usage;
    // A flush is needed to find out what deletes have freed.
    if (!usage?.hasUnflushedDeletes && this.#measureLiveData() > Math.max(...limits)) return;
    this.#nextAt = Number.POSITIVE_INFINITY;
    const onEnd = (): void => {
      const now = clock.now();
      this.#nextAt = now + Math.max(COOLDOWN_MS_MIN, COOLDOWN_FACTOR * (now - startedAt));
    };
    this.#reclaimer.startSnapshotRound(() => this.#trimHistory(limits), onEnd);
  }

  /** Resolves to false if the live data alone is too large for every follower. */
  async #trimHistory(limits: readonly number[]): Promise<boolean> {
    const { clock, stateMachine, submit } = this.#context;
    const { managedStorage: storage } = stateMachine;
    await storage?.flush();
    const liveBytes = this.#measureLiveData();
    const limit = Math.min(...limits.filter((bytes) => bytes >= liveBytes));
    if (limit === Number.POSITIVE_INFINITY) return false;
    if (!storage) return true;
    // A snapshot replaces the newest one only if it has a later index, so append a clock entry.
    submit({ kind: 'ExpiryDue' });
    storage.limitHistory((limit - liveBytes) / 2);
    await storage.flush();
    await new Promise<void>((resolve) => clock.after(COMMIT_WAIT_MS, resolve));
    return true;
  }

  /** Returns the size of a snapshot without the change history and the unflushed writes. */
  #measureLiveData(): number {
    const { space, stateMachine } = this.#context;
    const usage = stateMachine.managedStorage?.usage;
    if (!usage) return space.measure().newestSnapshot;
    return usage.usedBytes - usage.journalBytes - usage.historyBytes;
  }
}
