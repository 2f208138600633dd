import test from 'ava';
import { errorReply } from '../../../lib/protocol/client/request.ts';
import { formatMetrics } from '../../../lib/server/http/routes.ts';
import { ServiceMetrics } from '../../../lib/server/observability/metrics/requests.ts';

test('takes that a leader change or a restart interrupts do not count as errors', async (t) => {
  const { requests } = new ServiceMetrics();
  for (const code of ['NO_LEADER', 'SHUTTING_DOWN', 'BUSY'] as const) {
    requests.recordReply('queue.take', errorReply(code, ''), 0, 1000);
    requests.recordReply('queue.publish', errorReply(code, ''), 0);
  }
  const lines = (await formatMetrics(requests.metrics)).split('\n');
  for (const line of [
    'raftmq_requests_total{op="queue.take",result="rejected"} 3000',
    'raftmq_requests_refused_total{code="NO_LEADER"} 1',
    'raftmq_requests_refused_total{code="SHUTTING_DOWN"} 1',
    'raftmq_requests_refused_total{code="BUSY"} 1001',
  ]) {
    t.true(lines.includes(line), line);
  }
});

test('a get that goes through the log counts as a read', (t) => {
  const { requests } = new ServiceMetrics();
  requests.recordReply('put', { ok: true }, 1, 2);
  requests.recordReply('get', { ok: true }, 1, 30);
  requests.recordReply('get.logged', { ok: true }, 1, 500);
  t.deepEqual([requests.read('write').count, requests.read('read').count], [2, 530]);
});
