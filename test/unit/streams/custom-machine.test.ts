import test from 'ava';
import { Subject } from 'rxjs';
import {
  decodeRequest,
  encodeRequest,
  type Request,
} from '../../../lib/protocol/client/request.ts';
import { type Entry, makeEntry } from '../../../lib/raft/log/entry.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { classifyRequest } from '../../../lib/server/admission/validate.ts';
import { toSendableReply } from '../../../lib/server/requests/check-reply.ts';
import {
  checkOperationNames,
  checkReservedName,
} from '../../../lib/server/requests/reserved-operations.ts';
import type { ApplyContext } from '../../../lib/server/service/applier.ts';
import type { ApplyBudget, StateMachine } from '../../../lib/storage/state-machine.ts';
import { createLogger } from '../../../lib/util/logger.ts';
import { applyCommitted } from '../../../streams/service.ts';

const request = (op: string, args = {}) => decodeRequest(encodeRequest(7, op, args)) as Request;

function machineWith(routes: Record<string, string>, members = {}) {
  const base = { applied: 0, rev: 0, check: () => null, close: async () => {} };
  return {
    ...base,
    route: (op: string) => routes[op] ?? null,
    ...members,
  } as unknown as StateMachine;
}

function recordingLogger() {
  const lines: object[] = [];
  return { lines, logger: createLogger((_, event, fields) => lines.push({ event, ...fields })) };
}

test('a reply is invalid if the client could not recognize it as its own', (t) => {
  const invalid = [
    { ok: true, id: 8 },
    { ok: true, id: undefined },
    { ok: 'yes' },
    Promise.resolve({ ok: true }),
    null,
  ];
  for (const reply of invalid) t.throws(() => toSendableReply(reply as never, 7));
  t.notThrows(() => toSendableReply({ ok: true, id: 7, op: 'x', node: 1 }, 7));
});

test('an incomplete error reply gets a code, a message and an outcome', (t) => {
  const reply = toSendableReply({ ok: false, error: 'no funds' } as never, 7);
  t.like(reply, { ok: false, error: 'no funds', code: 'FAILED', outcome: 'unknown' });
});

test('a write in a session is rejected unless the state machine implements sessions', (t) => {
  const logTime = { now: 0, entries: 0, next: null, isTimed: () => false };
  const classify = (machine: StateMachine) =>
    classifyRequest(request('add', { session: 1, seq: 1 }), machine, null);
  t.like(classify(machineWith({ add: 'write' }, { logTime })), { code: 'SESSION_EXPIRED' });
  t.is(classify(machineWith({ add: 'write', 'session.open': 'write' }, { logTime })), 'write');
  t.is(classify(machineWith({ add: 'write' }, { hasSessions: true })), 'write');
});

test('an operation is unknown if route returns a member of Object.prototype for it', (t) => {
  t.like(classifyRequest(request('constructor'), machineWith({}), null), { code: 'UNKNOWN_OP' });
});

test('a reserved operation name fails a new node and is logged by an existing one', async (t) => {
  const { lines, logger } = recordingLogger();
  const machine = machineWith({ transfer: 'write', page: 'read' });
  await t.throwsAsync(checkOperationNames(machine, 0, logger), {
    message: /defines transfer, .* another name/,
  });
  await checkOperationNames(machine, 1, logger);
  await checkOperationNames(machineWith({}, { route: () => 'write' }), 0, logger);
  t.deepEqual(lines, [{ event: 'operation.reserved', ops: ['transfer'] }]);
});

test('a reserved operation is rejected if its arguments are meant for the state machine', (t) => {
  const machine = machineWith({ snapshot: 'write' });
  t.like(checkReservedName(request('snapshot', { disk: 1 }), machine), { code: 'BAD_REQUEST' });
  t.is(checkReservedName(request('snapshot'), machine), null);
  t.is(checkReservedName(request('status', { extra: 1 }), machine), null);
});

/** Commits 100 entries to a state machine, and returns the size of each batch of results. */
function applyHundred(
  apply: (this: { applied: number; now: number }, ...args: never[]) => unknown,
) {
  const { lines, logger } = recordingLogger();
  const stateMachine = { applied: 0, now: 0, apply };
  const deferred: (() => void)[] = [];
  const clock = { now: () => stateMachine.now, defer: (task: () => void) => deferred.push(task) };
  const context = { stateMachine, clock, logger, log: {} } as unknown as ApplyContext;
  const output$ = new Subject<Output>();
  const sizes: number[] = [];
  applyCommitted(context, output$).subscribe({
    next: (batch) => sizes.push(batch.length),
    error: () => {},
  });
  const entries = Array.from({ length: 100 }, (_, i) => makeEntry(i + 1, 1, 'noop'));
  output$.next({ applyBatch: { upTo: 100, entries }, status: {} } as unknown as Output);
  while (deferred.length > 0) deferred.shift()?.();
  return { sizes, lines };
}

/** Returns an `apply` in which each entry takes `ms`. */
function taking(ms: number, honorsBudget: boolean) {
  return function (this: { applied: number; now: number }, entries: Entry[], budget: ApplyBudget) {
    const results = [];
    for (const { index } of entries) {
      this.now += ms;
      this.applied = index;
      results.push({ index, reply: null, changes: [] });
      if (honorsBudget && budget.isTimeUp()) break;
    }
    return results;
  };
}

test('slow commands are applied a few at a time, and fast ones in one batch', (t) => {
  t.deepEqual(applyHundred(taking(0, false)).sizes, [100]);
  t.deepEqual(applyHundred(taking(3, false)).sizes, [...Array(12).fill(8), 4]);
  t.deepEqual(applyHundred(taking(3, true)).sizes, Array(20).fill(5));
});

test('a failure in apply is logged with the entries and the cause', (t) => {
  const failures = [
    [() => JSON.parse('{'), /JSON/],
    [async () => [], /synchronous/],
    [() => [], /left `applied` at 0/],
  ] as const;
  for (const [apply, pattern] of failures) {
    const [line] = applyHundred(apply).lines;
    t.like(line, { event: 'apply.failed', first: 1, last: 8 });
    t.regex((line as { reason: string }).reason, pattern);
  }
});
