import { type Logger, rateLimited } from '../../util/logger.ts';
import type { ServiceContext } from '../context.ts';

const AHEAD_MS_MAX = 5000;
const LOG_INTERVAL_MS = 60_000;

type Context = Pick<ServiceContext, 'clock' | 'logger' | 'stateMachine'>;

/**
 * Warns if a leader has logged a time that this node's clock has not reached. An earlier time proves
 * nothing, because an entry can be applied late. The node whose clock is behind therefore reports a skew.
 */
export class ClockWarning {
  readonly #context: Context;
  readonly #logger: Logger;
  #checkedWallMs = 0;

  constructor(context: Context) {
    const { logger, clock } = context;
    this.#context = context;
    this.#logger = rateLimited(logger, { by: [], intervalMs: LOG_INTERVAL_MS, now: clock.now });
  }

  onApplied(): void {
    const wallMs = this.#context.stateMachine.queues?.recordedWallMs ?? 0;
    if (wallMs === this.#checkedWallMs) return;
    this.#checkedWallMs = wallMs;
    const ms = Math.round(wallMs - this.#context.clock.wall());
    if (ms > AHEAD_MS_MAX) this.#logger.warn('clock.differs', { ms });
  }
}
