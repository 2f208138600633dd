import type { Index } from '../raft/types.ts';
import type { StateDigest } from '../storage/state-machine-hooks.ts';
import { describeException } from '../util/describe-exception.ts';
import type { Logger } from '../util/logger.ts';
import { FREQUENT_TOKENS_MAX, type MachineDigest, MachineDigests } from './digests.ts';
import type { Executor } from './executor.ts';
import { type LocalFiles, replayError } from './local-files.ts';
import { type StateReport, TRUST } from './reports.ts';
import type { StepRunner } from './step-runner.ts';

const SMALL_STATE_TOKENS = 2048;
/** Each node that starts logs a barrier, and all of them may start at once. */
const BARRIERS_MAX = 32;

export type StateCheckOptions = {
  readonly logger: Logger;
  /** Called if the node must stop for a reason that `apply` could not throw. */
  readonly onFailure?: (error: Error) => void;
  /** If given, a small state is digested after every entry, and this receives each digest. */
  readonly onDigest?: ((digest: StateDigest) => void) | undefined;
};

/** Digests the state for other nodes, and compares a replay with what this node did before its start. */
export class StateChecks {
  readonly digests: MachineDigests;
  /** A real node sets these before the first entry. */
  files: LocalFiles | null = null;
  /** Set once the state is known to be wrong. It must then be neither used nor stored. */
  failure: Error | null = null;
  trust: number = TRUST.stored;
  readonly #steps: StepRunner;
  readonly #options: StateCheckOptions;
  #barriers: StateReport['barriers'] = [];

  constructor(steps: StepRunner, options: StateCheckOptions) {
    this.#steps = steps;
    this.#options = options;
    this.digests = new MachineDigests(options.onDigest && SMALL_STATE_TOKENS);
    this.digests.onCompared = (node, isSame) => {
      if (this.trust === TRUST.serving) this.files?.differingPeers.record(node, !isSame);
    };
  }

  /** @throws {IdentityError} if the entry that was just applied had another effect before the start. */
  afterEntry(executor: Executor): void {
    const [{ files }, { index }] = [this, executor.bookkeeping];
    const mayRecompute = this.trust === TRUST.stored && executor.lastHandler;
    if (mayRecompute && !files?.replayCheck.isReplaying(index - 1)) this.trust = TRUST.recomputed;
    const { entrySum } = executor;
    if (files && entrySum !== null && !files.replayCheck.checkResults(index, entrySum)) {
      const difference = `the result of ${executor.lastHandler ?? 'onTimer'} at entry ${index}`;
      throw replayError(files, executor.machine.name, difference);
    }
    const isCompared = executor.isAtBarrier && this.digests.tokens <= FREQUENT_TOKENS_MAX;
    if (isCompared || this.digests.isDue(index) || index === files?.replayCheck.lastStateIndex) {
      files?.crashMarker.clear();
      this.digest(executor);
    }
    if (this.failure) throw this.failure;
  }

  /** Digests the current state, unless that has been done. A mismatch goes to `onFailure`. */
  digest(executor: Executor): void {
    const { index, version } = executor.bookkeeping;
    if (version === 0 || this.digests.recent.at(-1)?.index === index) return;
    const { logger, onDigest } = this.#options;
    this.#steps.run(this.#digestInSteps(executor)).then(onDigest, (error: unknown) => {
      logger.error('state.unsupported', { index, reason: describeException(error).reason });
    });
  }

  /** Returns why a snapshot would keep a state that has not been checked, or null. */
  describeUnchecked(applied: Index): string | null {
    if (this.failure) return 'its state is known to be wrong';
    const check = this.files?.replayCheck;
    const isDigesting = applied === check?.lastStateIndex && this.#steps.busyUntil !== null;
    if (!check?.isReplaying(applied) && !isDigesting) return null;
    return `the node has replayed its log only up to entry ${applied}`;
  }

  /** Stops the node, and forgets what it has done since its start, so that other code can do that again. */
  reject(error: Error): void {
    this.failure = error;
    this.files?.replayCheck.discardNewRecords();
    this.#options.onFailure?.(error);
  }

  report(applied: Index): StateReport {
    const digested = this.#steps.busyUntil === null ? applied : applied - 1;
    return { trust: this.trust, digested, barriers: this.#barriers };
  }

  *#digestInSteps(executor: Executor): Generator<undefined, MachineDigest> {
    const digest = yield* this.digests.record(executor.state, executor.bookkeeping);
    const [{ files }, { index, stateSum }] = [this, digest];
    if (executor.isAtBarrier)
      this.#barriers = [...this.#barriers, { index, sum: stateSum }].slice(-BARRIERS_MAX);
    if (files && !files.replayCheck.checkState(index, stateSum)) {
      this.failure = replayError(files, executor.machine.name, `the state after entry ${index}`);
      this.#options.onFailure?.(this.failure);
    }
    files?.replayCheck.flush();
    return digest;
  }
}
