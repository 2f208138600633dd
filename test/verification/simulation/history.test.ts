import test from 'ava';
import { checkLinearizable, type Model } from '../../../lib/sim/history/linearizable.ts';
import type { CommittedEntry, Operation, ReplyFields } from '../../../lib/sim/history/operation.ts';
import { checkWitness } from '../../../lib/sim/history/witness.ts';
import { Prng } from '../../../lib/sim/prng.ts';
import { DatabaseModel } from '../../sim/history/database-model.ts';
import type { KvRequest } from '../../sim/history/kv-request.ts';

type MutableOperation = { -readonly [Field in keyof Operation]: Operation[Field] };

/**
 * Creates an operation. `answer` is its reply, `'unknown'`, or the code that it was rejected with.
 */
function createOperation(
  id: number,
  ask: KvRequest,
  answer: ReplyFields | string,
  overrides: Partial<MutableOperation> = {},
): MutableOperation {
  const result =
    typeof answer !== 'string'
      ? ({ kind: 'ok', reply: answer } as const)
      : answer === 'unknown'
        ? ({ kind: 'unknown' } as const)
        : ({ kind: 'rejected', code: answer } as const);
  return {
    id,
    client: id,
    ask,
    calledAt: 10 * id,
    returnedAt: 10 * id + 1,
    answer: result,
    ...overrides,
  };
}

function put(value: string): KvRequest {
  return { op: 'put', key: 'a', value };
}

const GET: KvRequest = { op: 'get', key: 'a' };
const STALE: KvRequest = { ...GET, read: 'stale' };
/** The results of a read after the first entry and after the third. */
const X = { found: true, value: 'x', rev: 1, created: 1, version: 1, at: 1 };
const Y = { found: true, value: 'y', rev: 2, created: 1, version: 2, at: 2 };

/** Returns a valid history whose log has a write of `x`, an internal entry, and a write of `y`. */
function createValidHistory(): { operations: MutableOperation[]; committed: CommittedEntry[] } {
  return {
    operations: [
      createOperation(1, put('x'), { rev: 1, index: 1 }),
      createOperation(2, GET, X),
      createOperation(3, put('y'), { rev: 2, index: 3 }),
      createOperation(4, GET, Y),
      createOperation(5, put('z'), 'unknown'),
      createOperation(6, put('z'), 'BUSY'),
    ],
    committed: [
      { index: 1, id: 1, ask: put('x') },
      { index: 2, id: null, ask: null },
      { index: 3, id: 3, ask: put('y') },
    ],
  };
}

/** Edits to the valid history, and the rules that each one violates. */
const HISTORIES: readonly (readonly [
  description: string,
  rules: string,
  edit: (history: ReturnType<typeof createValidHistory>) => unknown,
])[] = [
  ['a valid history', '', () => {}],
  ['a log with a gap', 'log', ({ committed }) => committed.splice(1, 1)],
  [
    'an entry that no client requested',
    'log',
    ({ committed }) => committed.push({ index: 4, id: 9, ask: put('z') }),
  ],
  [
    'an entry that differs from its request',
    'log,reply',
    ({ committed }) => committed.splice(2, 1, { index: 3, id: 3, ask: put('z') }),
  ],
  [
    'a request that is in the log twice',
    'once',
    ({ committed }) => committed.push({ index: 4, id: 1, ask: put('x') }),
  ],
  [
    'an acknowledged write that is not in the log',
    'acknowledged',
    ({ operations }) => operations.push(createOperation(7, put('z'), { rev: 3, index: 4 })),
  ],
  [
    'a rejected write that took effect',
    'rejected',
    ({ committed }) => committed.push({ index: 4, id: 6, ask: put('z') }),
  ],
  [
    'a wrong reply',
    'reply',
    ({ operations }) => operations.splice(0, 1, createOperation(1, put('x'), { rev: 2, index: 1 })),
  ],
  [
    'a read of the wrong value',
    'reply',
    ({ operations }) => operations.push(createOperation(7, GET, { ...Y, value: 'z' })),
  ],
  [
    'a read of a future state',
    'reply',
    ({ operations }) => operations.push(createOperation(7, GET, { ...Y, at: 3 })),
  ],
  [
    'a read whose reply has no rev',
    'reply',
    ({ operations }) => operations.push(createOperation(7, GET, { found: false })),
  ],
  [
    'a linearizable read of a stale state',
    'real time',
    ({ operations }) => operations.push(createOperation(7, GET, X)),
  ],
  [
    'a stale read of a stale state',
    '',
    ({ operations }) => operations.push(createOperation(7, STALE, X)),
  ],
  [
    'a write that took effect before its call',
    'real time',
    ({ operations: [first] }) =>
      Object.assign(first as MutableOperation, { calledAt: 70, returnedAt: 71 }),
  ],
  [
    'a stale read that is older than its atLeast',
    'fresh',
    ({ operations }) => operations.push(createOperation(7, { ...STALE, atLeast: 2 }, X)),
  ],
  [
    'non-monotonic reads at one node',
    'monotone',
    ({ operations }) => {
      const by = { servedBy: 'node 2' };
      operations.push(createOperation(7, STALE, Y, by), createOperation(8, STALE, X, by));
    },
  ],
];

for (const [description, rules, edit] of HISTORIES) {
  test(`checkWitness reports ${rules || 'no violation'} for ${description}`, (t) => {
    const history = createValidHistory();
    edit(history);
    const found = checkWitness(history, new DatabaseModel());
    t.is(found.map(({ rule }) => rule).join(), rules);
  });
}

test('checkWitness rejects a read of an intermediate state of a transaction', (t) => {
  // biome-ignore lint/suspicious/noThenProperty: the protocol names this field `then`
  const ask: KvRequest = { op: 'txn', if: [], then: [put('x'), put('y')] };
  const operations = [createOperation(1, ask, 'unknown'), createOperation(2, GET, X)];
  const committed = [{ index: 1, id: 1, ask }];
  const [violation] = checkWitness({ operations, committed }, new DatabaseModel());
  t.is(violation?.rule, 'reply');
});

test('checkWitness throws if the operations are malformed', (t) => {
  const base = createOperation(1, put('x'), 'unknown');
  for (const [other, message] of [
    [{ ...base, calledAt: 90, returnedAt: 91 }, /the same id/],
    [{ ...base, id: 90 }, /the same timestamp/],
    [{ ...base, id: 90, calledAt: 95, returnedAt: 94 }, /returns before/],
  ] as const) {
    const check = () =>
      checkWitness({ operations: [base, other], committed: [] }, new DatabaseModel());
    t.throws(check, { message });
  }
});

type RegisterRequest =
  | { readonly op: 'read' }
  | { readonly op: 'write'; readonly value: number }
  | { readonly op: 'swap'; readonly from: number; readonly value: number };

/** A model of a register that is initially 0. Written values may repeat. */
const REGISTER: Model<number, RegisterRequest, ReplyFields> = {
  init: 0,
  step(state, ask, reply) {
    if (ask.op === 'read') return reply?.['value'] === state ? state : null;
    if (ask.op === 'write') return ask.value;
    const swapped = state === ask.from;
    if (reply && reply['swapped'] !== swapped) return null;
    return swapped ? ask.value : state;
  },
  kind: ({ op }) => (op === 'read' ? 'read' : 'write'),
  partition: () => 'the register',
  isCertain: () => true,
  isTooLate: () => false,
  name: (state) => state,
};

type RegisterOperation = Operation<RegisterRequest>;

test('checkLinearizable agrees with a brute-force search on small histories', (t) => {
  const counts = { linearizable: 0, violated: 0 };
  for (let seed = 1; seed <= 1000; seed += 1) {
    const operations = randomHistory(new Prng(seed));
    const { result, stuck } = checkLinearizable(operations, REGISTER);
    const expected = hasOrder(operations, REGISTER.init) ? 'linearizable' : 'violated';
    t.is(result, expected, `seed ${seed}: ${JSON.stringify(operations)}`);
    counts[expected] += 1;
    t.is(stuck === null, expected === 'linearizable');
  }
  t.true(counts.linearizable > 250 && counts.violated > 250, JSON.stringify(counts));
});

/** Generates a short history of up to four concurrent clients, with random replies. */
function randomHistory(prng: Prng): readonly RegisterOperation[] {
  const operations: RegisterOperation[] = [];
  let time = 0;
  let retired = 0;
  const inFlight = new Map<number, RegisterOperation>();
  for (let events = prng.integer(2, 14); events > 0; events -= 1) {
    time += 1;
    const slot = prng.integer(1, 4);
    const operation = inFlight.get(slot);
    if (!operation) {
      const id = operations.length + 1;
      const client = slot + 4 * retired;
      const answer = { kind: 'unknown' } as const;
      const ask = randomRequest(prng);
      const called = { id, client, ask, calledAt: time, returnedAt: null, answer };
      inFlight.set(slot, called);
      operations.push(called);
    } else {
      inFlight.delete(slot);
      if (prng.happens(0.2)) retired += 1;
      else operations[operation.id - 1] = complete(operation, time, prng);
    }
  }
  return operations;
}

function randomRequest(prng: Prng): RegisterRequest {
  const value = prng.integer(0, 2);
  const op = prng.pick(['read', 'write', 'swap'] as const);
  if (op === 'read') return { op };
  return op === 'write' ? { op, value } : { op, from: prng.integer(0, 2), value };
}

function complete(operation: RegisterOperation, time: number, prng: Prng): RegisterOperation {
  const reply =
    operation.ask.op === 'read' ? { value: prng.integer(0, 2) } : { swapped: prng.happens(0.5) };
  return { ...operation, returnedAt: time, answer: { kind: 'ok', reply } };
}

/** Checks linearizability by trying every order, without memoization. */
function hasOrder(remaining: readonly RegisterOperation[], state: number): boolean {
  if (remaining.every(({ answer }) => answer.kind === 'unknown')) return true;
  const due = Math.min(
    ...remaining.map(({ returnedAt }) => returnedAt ?? Number.POSITIVE_INFINITY),
  );
  return remaining.some((operation) => {
    if (operation.calledAt > due) return false;
    const next = stepModel(state, operation);
    const others = remaining.filter((other) => other !== operation);
    return next !== null && hasOrder(others, next);
  });
}

function stepModel(state: number, { ask, answer }: RegisterOperation): number | null {
  if (answer.kind === 'ok') return REGISTER.step(state, ask, answer.reply);
  return ask.op === 'read' ? state : REGISTER.step(state, ask, null);
}

/**
 * Returns a history that is slow to refute: concurrent writes, and a read of an unwritten value.
 */
function hardHistory(): readonly RegisterOperation[] {
  return Array.from({ length: 12 }, (_, i): RegisterOperation => {
    const ask: RegisterRequest = i < 11 ? { op: 'write', value: i } : { op: 'read' };
    const answer = { kind: 'ok', reply: { value: 99 } } as const;
    return { id: i, client: i, ask, calledAt: i, returnedAt: 100 + i, answer };
  });
}

test('checkLinearizable returns undecided and the partition when it reaches the step limit', (t) => {
  const verdict = checkLinearizable(hardHistory(), REGISTER, { stepsMax: 1000 });
  const { result, partition, stuck, steps } = verdict;
  t.deepEqual([result, partition, stuck], ['undecided', 'the register', null]);
  t.true(steps > 1000 && steps < 1100);
  t.is(checkLinearizable(hardHistory(), REGISTER).result, 'violated');
});

test('checkLinearizable uses the committed log to bound a write with an unknown outcome', (t) => {
  const write = (value: number): RegisterRequest => ({ op: 'write', value });
  const base = { client: 1, calledAt: 1, returnedAt: null, answer: { kind: 'unknown' } } as const;
  const complete = (id: number, ask: RegisterRequest, reply: ReplyFields): RegisterOperation => ({
    id,
    client: id,
    ask,
    calledAt: 2 * id,
    returnedAt: 2 * id + 1,
    answer: { kind: 'ok', reply },
  });
  const swap: RegisterRequest = { op: 'swap', from: 9, value: 1 };
  const operations = [
    { id: 1, ask: write(5), ...base },
    complete(2, swap, { swapped: false }),
    complete(3, { op: 'read' }, { value: 0 }),
  ];
  const committed = [
    { index: 1, id: 1, ask: write(5) },
    { index: 2, id: 2, ask: swap },
  ];
  t.is(checkLinearizable(operations, REGISTER).result, 'linearizable');
  t.is(checkLinearizable(operations, REGISTER, { committed }).result, 'violated');
});
