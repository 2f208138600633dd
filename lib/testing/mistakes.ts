import type { Mistake } from '../machine/audit.ts';
import type { Index } from '../raft/types.ts';
import type { StateDigest } from '../storage/state-machine-hooks.ts';
import { formatLogMessage } from '../util/log-messages.ts';
import { createLogger, type Logger } from '../util/logger.ts';

/** The number of digests that are kept for comparison with a lagging or restarted node. */
const RETAINED_DIGESTS = 100_000;
const FAILING_EVENTS: ReadonlySet<string> = new Set([
  'state.unsupported',
  'machine.nondeterministic',
  'database.differs',
  'upgrade.failed',
]);

/** Collects errors that must fail a test although the cluster keeps running, such as divergence. */
export class MistakeDetector {
  readonly #digests = new Map<Index, { readonly node: number; readonly sum: number }>();
  #first: { readonly error: unknown } | null = null;
  #hasDiverged = false;

  add(error: unknown): void {
    this.#first ??= { error };
  }

  /** @param cause the result of the audit. It takes precedence if it explains why nodes diverged. */
  throwFirst(cause: Mistake | null): void {
    if (cause !== null && !(this.#first && cause.isDivergence)) throw new Error(cause.message);
    if (this.#first) throw this.#first.error;
  }

  watchLog(logger: Logger): Logger {
    return createLogger((level, event, fields) => {
      if (FAILING_EVENTS.has(event)) this.add(new Error(formatLogMessage(event, fields).text));
      logger[level](event, fields);
    });
  }

  /** Compares a node's digests with those of the others, and with its own before a restart. */
  watchDigests(node: number, logger: Logger): (digest: StateDigest) => void {
    return ({ index, sum }) => {
      const earlier = this.#digests.get(index);
      if (!earlier) {
        this.#digests.set(index, { node, sum });
        this.#digests.delete(index - RETAINED_DIGESTS);
      } else if (earlier.sum !== sum && !this.#hasDiverged) {
        this.#hasDiverged = true;
        logger.error('machine.nondeterministic', { peer: earlier.node, index });
      }
    };
  }
}
