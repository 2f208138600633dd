import { deepStrictEqual } from 'node:assert/strict';
import { join } from 'node:path';
import test from 'ava';
import { WriteBackStore } from '../../../lib/kv/engine/write-back-store.ts';
import { leaseOf } from '../../../lib/kv/keys/key-table.ts';
import { readRangePage } from '../../../lib/kv/keys/range-page.ts';
import type { KvState } from '../../../lib/kv/keys/state.ts';
import { LmdbStore } from '../../../lib/kv/lmdb/store.ts';
import { openKvStateMachine } from '../../../lib/kv/state-machine.ts';
import { toBounds } from '../../../lib/protocol/client/key-bounds.ts';
import type { Step } from '../../../lib/protocol/client/operations.ts';
import { packPortable } from '../../../lib/protocol/msgpack/encode.ts';
import fc from '../../support/fast-check.ts';
import { runLength } from '../../support/run-length.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import {
  apply,
  createMemoryStateMachine,
  enableVersion4,
  grantLease,
  LIMITS,
  put,
  txn,
} from '../../unit/kv/state-machine-fixture.ts';

const KEYS = [
  ...'abcdefghijklmnop',
  'c\0',
  'é',
  '😀',
  ...[31, 32, 255, 256].map((n) => 'k'.repeat(n)),
];
const key = fc.constantFrom(...KEYS);
const range = fc.record({
  op: fc.constant('range' as const),
  from: fc.option(key, { freq: 2 }),
  to: fc.option(key, { freq: 2 }),
  prefix: fc.constant(null),
  limit: fc.constantFrom(1, 15, 16, 100),
  reverse: fc.boolean(),
  keysOnly: fc.boolean(),
  countOnly: fc.constant(false),
});

/** Builds a page from objects, as earlier releases do. Sessions must cache the same bytes. */
function expectPage({ values, rev: at }: KvState, step: Step<'range'>) {
  const rows = [...values.between(...toBounds(step), step.reverse ? 'descending' : 'ascending')];
  const entries = rows.slice(0, step.limit).map(({ key, value, lifetime, ...metadata }) => ({
    key: `${key}`,
    value: step.keysOnly ? undefined : value,
    ...metadata,
    lease: leaseOf(lifetime) || undefined,
  }));
  const size = entries.reduce((sum, it) => sum + it.key.length + (it.value?.bytes.length ?? 0), 0);
  return { result: { entries, more: rows.length > step.limit, at }, size, count: entries.length };
}

test('a page has the same bytes wherever its rows are stored', async (t) => {
  const store = new WriteBackStore(new LmdbStore(join(temporaryDirectory(t), 'db'), t.fail), {
    rows: 16,
    bytes: 1 << 20,
    generationBytes: 2000,
  });
  const machine = enableVersion4(openKvStateMachine(store, LIMITS));
  const plain = enableVersion4(createMemoryStateMachine());
  const [lease] = [machine, plain].map((each) => grantLease(each));
  const write = fc.tuple(key, fc.constantFrom(null, 0, 1, 40, 40, 4068, 4069, 140_000, 270_000));
  const rounds = await fc.sample(fc.tuple(fc.array(write), range), {
    seed: 1,
    numRuns: runLength(80, 1000),
  });
  for (const [i, [writes, step]] of rounds.entries()) {
    // Puts are blind until the first key has a lease.
    const extra = i > rounds.length / 2 && i % 2 === 0 ? { lease } : {};
    const requests = writes.map(([key, bytes]) =>
      bytes === null ? { op: 'delete', key } : { ...put(key, Buffer.alloc(bytes, i)), ...extra },
    );
    for (const each of [machine, plain]) apply(each, ...requests);
    const page = readRangePage(machine.context.database.state, step, 1 << 30, true);
    const expected = expectPage(plain.context.database.state, step);
    t.true(packPortable(page).equals(packPortable(expected)), `round ${i}`);
  }
  await machine.close();
});

test('a page can end with a value that is larger than its buffer', (t) => {
  const machine = createMemoryStateMachine();
  apply(machine, put('a', 1), put('b', Buffer.alloc(3 << 20, 7)));
  const { state } = machine.context.database;
  const step = { from: null, to: null, prefix: null, limit: 9 } as Step<'range'>;
  const page = readRangePage(state, step, 1 << 20, true);
  t.true(packPortable(page).equals(packPortable(expectPage(state, step))));
});

test('the steps of a txn have the same results as one txn for each', async (t) => {
  const deletion = fc.record({ op: fc.constant('delete.range'), from: key, to: key });
  const step = fc.oneof(
    range,
    deletion,
    key.map((name) => put(name, 2)),
  );
  const property = fc.property(fc.array(step, { minLength: 8 }), (steps) => {
    const [together, apart] = [[steps], steps.map((each) => [each])].map((groups) => {
      const machine = enableVersion4(createMemoryStateMachine());
      apply(machine, ...KEYS.map((name) => put(name, 1)));
      const replies = apply(machine, ...groups.map((group) => txn([], group)));
      return replies.flatMap((reply) => (reply as { results: unknown[] }).results);
    });
    deepStrictEqual(together, apart);
  });
  await t.notThrowsAsync(fc.assert(property, { seed: 1, numRuns: runLength(40, 1000) }));
});
