import type { QueueSummary } from '../../../storage/queue-hooks.ts';
import type { LabeledValue, MetricValues } from '../../../util/metrics.ts';
import type { QueueOverview } from '../queue-scan.ts';

const JOB_STATES = ['ready', 'running', 'delayed', 'dead'] as const;

/** Returns the metrics of the work queues, or none if the queues could not be read. */
export function collectQueueMetrics(overview: QueueOverview | null): MetricValues {
  if (overview === null) return {};
  const { count, first, others } = overview;
  const byQueue = (read: (summary: QueueSummary) => number): readonly LabeledValue[] =>
    first.map((summary) => [{ queue: summary.queue }, read(summary)]);
  return {
    raftmq_queues: count,
    raftmq_queue_jobs: first.flatMap((summary) =>
      JOB_STATES.map((state): LabeledValue => [{ queue: summary.queue, state }, summary[state]]),
    ),
    raftmq_queue_bytes: byQueue(({ bytes }) => bytes),
    raftmq_queue_limit_bytes: byQueue(({ maxBytes }) => maxBytes),
    raftmq_queue_oldest_age_seconds: byQueue(({ age }) => age / 1000),
    raftmq_queue_suspect_jobs: byQueue(({ suspects }) => suspects ?? 0),
    raftmq_queue_paused: byQueue(({ paused }) => Number(paused)),
    raftmq_queue_published_total: byQueue(({ published }) => published),
    raftmq_queue_acknowledged_total: byQueue(({ acknowledged }) => acknowledged),
    raftmq_other_queues_oldest_age_seconds: others.age / 1000,
    raftmq_other_queues_usage_ratio: others.usage,
    raftmq_other_queues_dead_jobs: others.dead,
  };
}
