import type { Millis, NodeId } from '../../raft/types.ts';
import { type AllocationFailure, describeFailure } from '../../storage/space/allocation-failure.ts';
import type { Logger } from '../../util/logger.ts';
import { publishLimit, warningLevel } from '../disk/budget.ts';
import type { SpaceGauges } from '../disk/gauges.ts';

const RECOVERY_INTERVAL_MS = 60_000;

/** Logs the changes of the gauges, so that the log agrees with the status and the metrics. */
export class SpaceSignals {
  readonly #logger: Logger;
  readonly #gauges: SpaceGauges;
  readonly #self: NodeId;
  /** The warnings and errors that were logged last, and still hold. */
  readonly #raised = new Set<string>();
  /** The time at which the end of each error was last logged. */
  readonly #recoveredAt = new Map<string, Millis>();
  #failure: AllocationFailure | null = null;

  constructor(logger: Logger, gauges: SpaceGauges, self: NodeId) {
    this.#logger = logger;
    this.#gauges = gauges;
    this.#self = self;
  }

  update(now: Millis): void {
    const logger = this.#logger;
    const { data, dataLimit: limit, free, required, failure } = this.#gauges.disk;
    const { fullNode, overQuotaNode, stored, quota } = this.#gauges.limits;
    const disk = { data, limit, free, required };
    if (!failure && this.#hasNeared('space.low', data, limit))
      logger.warn('space.low', { data, limit });
    const isFull = fullNode === this.#self;
    const hasNewCause = failure !== this.#failure;
    if (isFull) this.#failure = failure;
    if (this.#hasErrorChanged('space.full', isFull, now) || (isFull && hasNewCause)) {
      const cause = failure && { reason: describeFailure(failure) };
      if (isFull) logger.error('space.full', { ...disk, ...cause });
      else logger.info('space.available', disk);
    }
    if (quota === null) return;
    const sizes = { stored, quota };
    if (this.#hasNeared('quota.low', stored, quota)) logger.warn('quota.low', sizes);
    const isReached = overQuotaNode !== null;
    if (this.#hasErrorChanged('quota.reached', isReached, now)) {
      if (isReached) logger.error('quota.reached', sizes);
      else logger.info('quota.available', sizes);
    }
  }

  /** Logs that this leader gives up history and log entries for a follower, once per episode. */
  onHelping(node: NodeId | null, installable: number): void {
    const isNew = this.#hasChanged('space.follower', node !== null) && node !== null;
    if (isNew) this.#logger.warn('space.follower', { peer: node, installable });
  }

  /** A warning is repeated only if the data has been a tenth below its level. */
  #hasNeared(event: string, bytes: number, limit: number): boolean {
    const level = warningLevel(limit);
    const isNear = bytes >= (this.#raised.has(event) ? publishLimit(level) : level);
    return this.#hasChanged(event, isNear) && isNear;
  }

  /** A node at a limit crosses it many times, so it logs a recovery at most once a minute. */
  #hasErrorChanged(event: string, isRaised: boolean, now: Millis): boolean {
    if (!isRaised && this.#raised.has(event)) {
      const recoveredAt = this.#recoveredAt.get(event) ?? Number.NEGATIVE_INFINITY;
      if (now - recoveredAt < RECOVERY_INTERVAL_MS) return false;
      this.#recoveredAt.set(event, now);
    }
    return this.#hasChanged(event, isRaised);
  }

  #hasChanged(event: string, isRaised: boolean): boolean {
    if (isRaised === this.#raised.has(event)) return false;
    if (isRaised) this.#raised.add(event);
    else this.#raised.delete(event);
    return true;
  }
}
