import test from 'ava';
import type { ReplyFields } from '../../../lib/sim/history/operation.ts';
import { type EndedCall, findOrderViolation } from '../../sim/checkers/call-order.ts';
import type { KvRequest } from '../../sim/history/kv-request.ts';
import { BLOCKED_CALL_SCENARIOS } from '../../sim/scenarios/scripted/blocked-calls.ts';
import { CALL_ORDER_SCENARIOS } from '../../sim/scenarios/scripted/call-order.ts';
import { QUEUE_CALL_ORDER_SCENARIOS } from '../../sim/scenarios/scripted/queue-call-order.ts';

const PUT = { op: 'put', key: 'a', value: 1 };
const GET = { op: 'get', key: 'a' };
const FOUND = { found: true, value: 1, version: 1 };
const UNKNOWN_PUT: EndedCall = { request: PUT, result: { kind: 'unknown' } };

function succeed(request: KvRequest, position: number, fields: ReplyFields = {}): EndedCall {
  return {
    request,
    result: { kind: 'ok', reply: { index: position, rev: position, at: position, ...fields } },
  };
}

function check(...calls: readonly EndedCall[]): string {
  return findOrderViolation(['a', 'b'], calls) ?? 'in order';
}

test('the order checker compares calls that share a key, also beside an unknown outcome', (t) => {
  for (const later of [
    GET,
    { op: 'delete.range', from: 'a', to: 'b' },
    { op: 'txn', if: [{ key: 'a', expect: { value: 1 } }] },
    { op: 'txn', else: [PUT] },
  ])
    t.regex(check(succeed(PUT, 2), UNKNOWN_PUT, succeed(later, 1)), /^call 3 .* before .* call 1/);
  t.regex(
    check(succeed(GET, 1, FOUND), UNKNOWN_PUT, succeed(PUT, 1)),
    /^call 3 .* before .* call 1/,
  );
  t.is(check(succeed(PUT, 2), succeed({ ...PUT, key: 'b' }, 1)), 'in order');
});

test('the order checker accepts the effect of an unknown write, but not of a rejected one', (t) => {
  const rejected: EndedCall = { request: PUT, result: { kind: 'rejected', code: 'ABORTED' } };
  t.is(check(UNKNOWN_PUT, succeed(GET, 1, FOUND)), 'in order');
  t.regex(check(rejected, succeed(GET, 1, FOUND)), /gives {"found":false}/);
});

test('the order checker reports a call that fails with the error of an earlier one', (t) => {
  const result = { kind: 'rejected', code: 'LEASE_EXPIRED' } as const;
  t.regex(check({ request: { ...PUT, lease: 1 }, result }, { request: PUT, result }), /^call 2/);
});

// The last one tries every pair of calls, and is left to a campaign.
for (const [title, scenario] of Object.entries(QUEUE_CALL_ORDER_SCENARIOS).slice(0, -1))
  test.serial(title, (t) => t.notThrowsAsync(scenario(1) as Promise<void>));

// A campaign runs all scenarios. These two are quick.
const SCENARIOS = { ...CALL_ORDER_SCENARIOS, ...BLOCKED_CALL_SCENARIOS };
for (const title of [
  'a call that is rejected, aborted or late neither fails nor reorders the others',
  'lock() succeeds if its join is lost among large replies',
])
  test.serial(title, (t) => t.notThrowsAsync(SCENARIOS[title]?.(1) as Promise<void>));
