import type { Logger } from '../util/logger.ts';
import type { MetricValues } from '../util/metrics.ts';
import type { ClientRoute } from './network.ts';

/** What a node does about a slow consumer. These values appear in metric labels and log fields. */
const ACTIONS = ['reject-requests', 'drop-replies', 'drop-events', 'reset-subscribers'] as const;
export type SlowConsumerAction = (typeof ACTIONS)[number];

export type SlowConsumerOptions = {
  readonly logger: Logger;
  readonly slowConsumers?: SlowConsumerMetrics | undefined;
};

/** Reports that the requests of a client are rejected, because it has left `bytes` of replies unread. */
export function reportSlowClient(
  { logger, slowConsumers }: SlowConsumerOptions,
  { principal }: ClientRoute,
  bytes: number,
): void {
  const action = 'reject-requests';
  slowConsumers?.count(action);
  logger.warn('consumer.slow', { action, bytes, ...(principal && { client: principal.name }) });
}

/** Counts how often clients and subscribers have exceeded a limit on unread data. */
export class SlowConsumerMetrics {
  static readonly SLOTS = ACTIONS.length;
  readonly #counters: Float64Array;

  /** @param counters may be shared between threads, because each action belongs to one port. */
  constructor(counters: Float64Array = new Float64Array(SlowConsumerMetrics.SLOTS)) {
    this.#counters = counters;
  }

  count(action: SlowConsumerAction): void {
    (this.#counters[ACTIONS.indexOf(action)] as number) += 1;
  }

  get metrics() {
    return {
      raftmq_slow_consumers_total: ACTIONS.map(
        (action, i) => [{ action }, this.#counters[i] as number] as const,
      ),
    } satisfies MetricValues;
  }
}
