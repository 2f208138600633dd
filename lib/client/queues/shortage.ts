import { sleep } from '../clock.ts';
import type { RaftmqError } from '../error.ts';
import { policyOf } from '../error-policy.ts';
import type { RecipeEnvironment } from '../recipes/environment.ts';

/** The delay of a job that lacks space follows the length of the shortage, within these limits. */
const DELAY_MS = { min: 1000, max: 5000 };
/** A worker waits for this share of the delay before its next take. */
const PAUSE_SHARE = 1 / 4;
const WARN_EVERY_MS = 60_000;
const CAUSES_MAX = 32;

/**
 * Returns the error about a full disk, quota or queue that a handler has thrown or wrapped, or null.
 * It checks the name, because the error may come from another copy of this package, and other libraries
 * use the same codes.
 */
export function findSpaceError(thrown: unknown): Error | null {
  const candidates = [thrown];
  try {
    for (let i = 0; i < Math.min(candidates.length, CAUSES_MAX); i += 1) {
      const error = candidates[i] as (RaftmqError & { readonly errors?: unknown }) | null;
      if (typeof error !== 'object' || error === null) continue;
      if (error.name === 'RaftmqError' && policyOf(error.code).isFull) return error;
      candidates.push(error.cause, ...(Array.isArray(error.errors) ? error.errors : []));
    }
  } catch {
    // A value whose properties throw is an ordinary failure.
  }
  return null;
}

/** Slows a worker down while its jobs lack space, and warns the application. */
export class Shortage {
  readonly #environment: RecipeEnvironment;
  readonly #queue: string;
  /** The time of the first error since a job was last acknowledged, or null. */
  #sinceMs: number | null = null;
  #warnedAtMs = Number.NEGATIVE_INFINITY;
  /** Whether an error has occurred since the last pause. */
  isPauseDue = false;

  constructor(environment: RecipeEnvironment, queue: string) {
    this.#environment = environment;
    this.#queue = queue;
  }

  /** The time to wait before trying again. */
  get delayMs(): number {
    const now = this.#environment.clock.now();
    const elapsedMs = Math.round(now - (this.#sinceMs ?? now));
    return Math.min(Math.max(elapsedMs, DELAY_MS.min), DELAY_MS.max);
  }

  slowDown(): void {
    this.#sinceMs ??= this.#environment.clock.now();
    this.isPauseDue = true;
  }

  warn({ message }: Error): void {
    const { clock, stalls } = this.#environment;
    const now = clock.now();
    if (now - this.#warnedAtMs < WARN_EVERY_MS) return;
    this.#warnedAtMs = now;
    stalls.warn(
      `jobs of the queue ${this.#queue} are waiting for space, which uses no attempts: ${message}`,
    );
  }

  onAcknowledged(): void {
    this.#sinceMs = null;
  }

  /** Without this pause, a worker would run through its whole backlog, or repeat one job at once. */
  async pause(signal: AbortSignal): Promise<void> {
    await sleep(this.#environment.clock, this.delayMs * PAUSE_SHARE, signal);
    this.isPauseDue = false;
  }
}
