import test from 'ava';
import type { QueueSummary } from '../../../lib/protocol/client/queue-fields.ts';
import { collectQueueMetrics } from '../../../lib/server/http/admin-server.ts';
import { formatMetrics } from '../../../lib/server/http/routes.ts';
import {
  type QueueOverview,
  scanQueues,
  shareScans,
} from '../../../lib/server/observability/queue-scan.ts';
import { manualClock } from '../../support/manual-clock.ts';

const IDLE = {
  ...{ ready: 0, running: 0, delayed: 0, dead: 0, bytes: 0, age: 0 },
  ...{ published: 0, acknowledged: 0, maxAttempts: 5, maxBytes: 1000, backoff: 1000 },
  paused: false,
};

/** Creates the queues q00000, q00001 and so on, which are idle apart from `changes`. */
function createQueues(count: number, changes: Record<number, Partial<QueueSummary>> = {}) {
  const all = Array.from({ length: count }, (_, i) => {
    return { ...IDLE, queue: `q${String(i).padStart(5, '0')}`, ...changes[i] };
  });
  return {
    list: (from: string, limit: number) => all.filter(({ queue }) => queue >= from).slice(0, limit),
  };
}

test('a queue scan counts each queue once, whatever the page boundaries', async (t) => {
  for (const count of [0, 1, 100, 101, 249, 250, 251, 500, 501]) {
    const queues = createQueues(count);
    const overview = await scanQueues(() => queues);
    const shown = Math.min(count, 100);
    t.deepEqual(
      [overview?.count, overview?.first.length, overview?.busiest.length],
      [count, shown, shown],
    );
  }
});

test('the metrics of 10,000 queues are bounded and reveal a backlog in any of them', async (t) => {
  const queues = createQueues(10_000, {
    99: { ready: 1, age: 9_000_000, bytes: 1000, suspects: 1 },
    100: { dead: 3, bytes: 900 },
    9999: { ready: 1, age: 5_000_000 },
  });
  const overview = await scanQueues(() => queues);
  const lines = (await formatMetrics(collectQueueMetrics(overview))).split('\n');
  t.is(lines.filter((line) => line.startsWith('raftmq_')).length, 100 * 13 + 4);
  for (const line of [
    'raftmq_queues 10000',
    'raftmq_queue_suspect_jobs{queue="q00098"} 0',
    'raftmq_queue_suspect_jobs{queue="q00099"} 1',
    'raftmq_queue_oldest_age_seconds{queue="q00099"} 9000',
    'raftmq_other_queues_oldest_age_seconds 5000',
    'raftmq_other_queues_usage_ratio 0.9',
    'raftmq_other_queues_dead_jobs 3',
  ]) {
    t.true(lines.includes(line), line);
  }
  t.deepEqual(
    overview?.busiest.slice(0, 4).map(({ queue }) => queue),
    ['q00099', 'q09999', 'q00100', 'q00000'],
  );
});

test('a queue scan yields between pages, and gives up if the database goes away', async (t) => {
  let queues: ReturnType<typeof createQueues> | undefined = createQueues(1000);
  setImmediate(() => {
    queues = undefined;
  });
  t.is(await scanQueues(() => queues), null);
});

test('a late queue scan yields the previous result for two minutes, and is not repeated', async (t) => {
  const clock = manualClock();
  const scans: ((overview: QueueOverview | null) => void)[] = [];
  const read = shareScans(clock, () => new Promise((resolve) => scans.push(resolve)));
  const readLate = () => {
    const result = read();
    clock.advance(2000);
    return result;
  };
  t.deepEqual([await readLate(), await readLate(), scans.length], [null, null, 1]);
  const overview = await scanQueues(() => createQueues(1));
  scans[0]?.(overview);
  await Promise.resolve();
  t.is(await readLate(), overview);
  clock.advance(120_000);
  t.deepEqual([await read(), scans.length], [null, 2]);
});

test('a queue scan that fails yields null', async (t) => {
  const read = shareScans(manualClock(), () => Promise.reject(new Error('the thread exited')));
  t.is(await read(), null);
});
