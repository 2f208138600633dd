import test from 'ava';
import { redactTimeline } from '../../../lib/server/http/dashboard/redact.ts';
import type { LogFields } from '../../../lib/util/logger.ts';

function redact(event: string, fields: LogFields): LogFields | undefined {
  return redactTimeline({ happenings: [[1, 2, 'warn', event, fields]], letters: [] })
    .happenings[0]?.[4];
}

test('a redacted timeline has no name, argument or exception of the application', (t) => {
  const events: Readonly<Record<string, LogFields>> = {
    'audit.request': { op: 'queue.purge', client: 'secret', address: 'secret', args: 'secret' },
    'queue.crash': { queue: 'secret', jobs: ['secret'], count: 1, crashes: 2, outcome: 'dead' },
    'queue.unplanned': { queue: 'secret', key: 'secret', timeZone: 'secret', reason: 'secret' },
    'request.failed': { op: 'get', reason: 'secret', stack: 'secret' },
    'handler.failed': { handler: 'secret', index: 7, reason: 'secret' },
    'database.note': { note: 'secret', isDamaged: true },
    'access.denied': { client: 'secret', op: 'put' },
    'reply.invalid': { op: 'secret', reason: 'secret' },
    'join.refused': { reason: 'the key of secret is revoked' },
    'node.refused': { id: 2, reason: 'machine', problem: 'it runs secret' },
    'consumer.slow': { action: 'reject-requests', client: 'secret' },
    'nodes.of-a-later-release': { lock: 'secret', holders: [{ name: 'secret' }] },
  };
  for (const [event, fields] of Object.entries(events)) {
    const redacted = redact(event, fields) ?? {};
    t.notRegex(JSON.stringify(redacted), /secret/, event);
    t.deepEqual(Object.keys(redacted), Object.keys(fields), event);
  }
});

test('a redacted timeline keeps numbers, and the events that describe the cluster', (t) => {
  const events: Readonly<Record<string, LogFields>> = {
    role: { role: 'leader', term: 3 },
    'leader.lost': { term: 3, former: 1, why: 'silent' },
    'node.refused': { id: 4, reason: 'wiped', peer: 'tcp://10.0.0.4:7101' },
    'snapshot.sent': { to: 2, index: 9, bytes: 100 },
    'audit.suppressed': { op: 'delete.range', client: null, count: 5 },
  };
  for (const [event, fields] of Object.entries(events)) t.deepEqual(redact(event, fields), fields);
});
