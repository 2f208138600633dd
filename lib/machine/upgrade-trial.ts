import { describeException } from '../util/describe-exception.ts';
import { UnsupportedValueError } from '../util/errors.ts';
import type { Logger } from '../util/logger.ts';
import { ValueDigest } from './codec/digest.ts';
import { ExactEncoder } from './codec/encoder.ts';
import type { AnyMachine } from './definition.ts';
import type { Executor } from './executor.ts';
import { decodeSnapshot, encodeSnapshot } from './snapshot.ts';
import type { StepRunner } from './step-runner.ts';
import { checkShape, isPartOf, runUpgrade } from './upgrade.ts';

/** A trial is repeated after this time, since a command may have changed the state. */
const REPEAT_MS = 10_000;
/** A trial pauses the commands, so trials take at most a tenth of the time. */
const COOLDOWN_FACTOR = 9;
/** A result stays valid for this many such intervals, so that a slower member can finish its own trial. */
const VALID_INTERVALS = 6;

type Context = {
  readonly machine: AnyMachine;
  readonly steps: StepRunner;
  readonly logger: Logger;
  readonly pause: () => Promise<void>;
  readonly getExecutor: () => Executor;
  readonly createInitialState: () => unknown;
  readonly hasPeers: () => boolean;
};

/**
 * Tries `upgrade` on a copy of the state. Once a version is logged, an `upgrade` that fails stops its node,
 * and the old code cannot run either.
 */
export class UpgradeTrial {
  /** Why the last trial failed, or null. */
  problem: string | null = null;
  readonly #context: Context;
  /** The highest version that the last trial reached. */
  #passedVersion = 0;
  #repeatAtMs = Number.NEGATIVE_INFINITY;
  #validUntilMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Starts a trial if one is due, and returns the highest version that this node is known to apply. */
  request(now: () => number): number {
    const { machine, getExecutor } = this.#context;
    const [{ version = 1 }, enabled] = [machine, getExecutor().bookkeeping.version];
    if (machine.upgrade === undefined || enabled >= version) return version;
    if (enabled > 0 && now() >= this.#repeatAtMs) void this.#run(version, now);
    return now() < this.#validUntilMs ? this.#passedVersion : enabled;
  }

  /**
   * Returns a copy of the state as `upgrade` converts it for this code. Returns null if the state cannot
   * be copied, because it holds an unsupported value. The upgrade may be what removes it.
   *
   * @throws any exception of `upgrade`, and an error if its result cannot be the state.
   */
  async preview(): Promise<{ readonly state: unknown } | null> {
    const parts = await this.#encodeState();
    return parts && { state: (await this.#upgradeCopy(parts)).state };
  }

  #encodeState(): Promise<readonly Buffer[] | null> {
    const { steps, getExecutor } = this.#context;
    return steps.run(encodeSnapshot(getExecutor())).catch((error: unknown) => {
      if (error instanceof UnsupportedValueError) return null;
      throw error;
    });
  }

  /** @param onPassed Receives each older version on the way. */
  async #upgradeCopy(
    parts: readonly Buffer[],
    onPassed?: (version: number) => void,
  ): Promise<{ readonly state: unknown; readonly sum: number }> {
    const { machine, pause, createInitialState } = this.#context;
    const copy = await decodeSnapshot(machine.name, toAsyncIterable(parts), pause);
    const { version = 1 } = machine;
    let [{ state }, isPart] = [copy, false];
    for (let to = copy.bookkeeping.version + 1; to <= version; to += 1) {
      const old = state;
      state = runUpgrade(machine, old, to);
      isPart ||= isPartOf(state, old);
      // The shape of an older version is unknown, so a suspect result must wait for the last check.
      if (to < version && !isPart) onPassed?.(to);
    }
    if (state !== copy.state) checkShape(state, createInitialState(), isPart);
    const encoder = new ExactEncoder(state, 'state', { isState: true });
    const digest = new ValueDigest();
    for (; !encoder.isDone; await pause()) digest.add(encoder.nextTokens());
    return { state, sum: digest.sum };
  }

  /** Upgrades two copies if there are other members, whose states must be equal afterwards. */
  async #try(onPassed: (version: number) => void): Promise<void> {
    const parts = await this.#encodeState();
    if (parts === null) return;
    const { sum } = await this.#upgradeCopy(parts, onPassed);
    if (!this.#context.hasPeers()) return;
    // This wait lets `Date.now()` advance. A timer could be a fake one that never fires.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2);
    if ((await this.#upgradeCopy(parts)).sum === sum) return;
    onPassed(0);
    throw new Error(
      'upgrade gives different results for the same state, so the nodes would diverge; ' +
        'fill new fields with constants, and set times and random values with a command afterwards',
    );
  }

  async #run(version: number, now: () => number): Promise<void> {
    const startMs = now();
    let passedVersion = 0;
    this.#repeatAtMs = Number.POSITIVE_INFINITY;
    try {
      await this.#try((reached) => {
        passedVersion = reached;
      });
      [passedVersion, this.problem] = [version, null];
    } catch (error) {
      const details = describeException(error);
      this.#context.logger.error('upgrade.failed', { version, ...details });
      this.problem = details.reason;
    }
    const intervalMs = Math.max(REPEAT_MS, COOLDOWN_FACTOR * (now() - startMs));
    this.#passedVersion = passedVersion;
    this.#repeatAtMs = now() + intervalMs;
    this.#validUntilMs = now() + VALID_INTERVALS * intervalMs;
  }
}

async function* toAsyncIterable(parts: readonly Buffer[]): AsyncGenerator<Buffer> {
  yield* parts;
}
