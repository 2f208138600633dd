import test from 'ava';

import type { KvStateMachine } from '../../../lib/kv/state-machine.ts';
import { TXN_OPERATIONS } from '../../../lib/protocol/client/arguments.ts';
import type { Argument, ArgumentTable } from '../../../lib/protocol/client/operations.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import fc from '../../support/fast-check.ts';
import { runLength } from '../../support/run-length.ts';
import {
  apply,
  createMemoryStateMachine,
  enableVersion,
  grantLease,
  put,
  request,
  type TestRequest,
  txn,
} from './state-machine-fixture.ts';

type Fields = Readonly<Record<string, unknown>>;

const INT64_MAX = 2n ** 63n - 1n;
/** The number of transactions for each pair of operations. */
const SAMPLES = { numRuns: runLength(12, 60) };

const write = (machine: KvStateMachine, fields: TestRequest): Fields =>
  apply(machine, fields)[0] as Fields;

/** Creates a counter, a string, a lease, and a nearly full queue whose jobs 1 and 2 are running. */
function createDatabase() {
  const machine = enableVersion(createMemoryStateMachine(), NEWEST_VERSION);
  const lease = grantLease(machine);
  apply(machine, put('a', 1), put('b', 'text'));
  write(machine, { op: 'queue.configure', queue: 'q', maxBytes: 8, keepCompleted: {} });
  write(machine, { op: 'queue.publish', queue: 'q', values: [1, 'text'] });
  const { claim } = write(machine, { op: 'queue.take', queue: 'q', lease, limit: 2 });
  return { machine, lease, claim };
}

const { machine: VALIDATOR, lease: LEASE, claim: CLAIM } = createDatabase();
const VALUE = fc.constantFrom(1, 'text', INT64_MAX);

/** Each type has only a few values, so that the steps of a transaction affect each other. */
const VALUES: Partial<Record<Argument['type'], fc.Arbitrary<unknown>>> = {
  key: fc.constantFrom('a', 'a', 'b'),
  value: VALUE,
  expect: fc.oneof(
    fc.constant({ absent: true }),
    fc.record({ value: VALUE }),
    fc.record({ rev: fc.integer({ min: 1, max: 4 }) }),
    fc.record({ created: fc.integer({ min: 1, max: 4 }) }),
  ),
  leaseOption: fc.constantFrom<unknown>(LEASE, LEASE + 1, 'keep'),
  bound: fc.constantFrom('a', 'b', 'c'),
  // The only integer that has to match is the claim, which is small enough to be a limit.
  uint: fc.constantFrom(CLAIM, CLAIM, CLAIM, 1),
  int64: fc.constantFrom(-1, 1),
  boolean: fc.boolean(),
  repeat: fc.constant({ every: 1000 }),
  queue: fc.constantFrom('q', 'q', 'other'),
  values: fc.array(fc.constantFrom(1, 'text'), { minLength: 1, maxLength: 2 }),
  labels: fc.array(fc.constantFrom('a', 'b', null), { minLength: 1, maxLength: 2 }),
  ids: fc.array(fc.integer({ min: 1, max: 3 }), { minLength: 1, maxLength: 2 }),
  jobResults: fc.tuple(fc.record({ id: fc.integer({ min: 1, max: 2 }), value: VALUE })),
};

function generateStep(op: string, args: ArgumentTable): fc.Arbitrary<TestRequest> {
  const fields = Object.entries(args).map(([name, { type, optional }]) => {
    const values = VALUES[type];
    if (!values)
      throw new Error(`the argument ${name} of ${op} has the type ${type}; add it to VALUES`);
    return [name, optional ? fc.option(values, { freq: 2, nil: undefined }) : values] as const;
  });
  return fc
    .record(Object.fromEntries(fields))
    .map((values) => ({ op, ...values }))
    .filter((step) => VALIDATOR.check(request(txn([], [step])))?.code !== 'BAD_REQUEST');
}

const STEPS = new Map([...TXN_OPERATIONS].map(([op, { args }]) => [op, generateStep(op, args)]));

/** Outside a transaction, `queue.ack` reports the jobs that it does not hold instead of failing. */
function isFailure({ ok, lost }: Fields): boolean {
  return ok === false || (Array.isArray(lost) && lost.length > 0);
}

/** Returns whether a step fails when each is a transaction of its own. */
function failsStepByStep(steps: readonly TestRequest[]): boolean {
  const { machine } = createDatabase();
  return steps.some((step) => isFailure(write(machine, txn([], [step]))));
}

/** Runs a transaction, and returns whether it succeeded and how it broke its promise, if it did. */
function runTransaction(steps: readonly TestRequest[]): { ok: unknown; problem: string | null } {
  const { machine } = createDatabase();
  const before = machine.digest();
  const { ok, results } = write(machine, txn([], steps));
  if (ok)
    return { ok, problem: (results as Fields[]).some(isFailure) ? 'has a failed step' : null };
  if (machine.digest() !== before) return { ok, problem: 'was rejected, but had an effect' };
  return { ok, problem: failsStepByStep(steps) ? null : 'was rejected, but no step fails' };
}

for (const [op, first] of STEPS) {
  test(`a transaction that starts with ${op} is rejected whole exactly if one of its steps fails`, async (t) => {
    const outcomes = new Set<unknown>();
    // Every other kind of step follows directly, and so depends on the prediction of the first.
    for (const second of STEPS.values()) {
      const rest = fc.array(fc.oneof(...STEPS.values()), { maxLength: 2 });
      for (const [a, b, others] of await fc.sample(fc.tuple(first, second, rest), SAMPLES)) {
        const steps = [a, b, ...others];
        const { ok, problem } = runTransaction(steps);
        if (problem !== null) return t.fail(`this transaction ${problem}: ${fc.stringify(steps)}`);
        outcomes.add(ok);
      }
    }
    t.deepEqual([...outcomes].sort(), [false, true]);
  });
}
