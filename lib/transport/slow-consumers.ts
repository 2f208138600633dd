import type { MetricValues } from '../util/metrics.ts';

/** What a node does about a slow consumer. These values appear in metric labels and log fields. */
const ACTIONS = ['reject-requests', 'drop-replies', 'drop-events', 'reset-subscribers'] as const;
export type SlowConsumerAction = (typeof ACTIONS)[number];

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
