import test from 'ava';
import { DatabaseModel } from '../../../lib/sim/history/database-model.ts';
import { checkLinearizable, type Model } from '../../../lib/sim/history/linearizable.ts';
import type {
  CommittedEntry,
  KvRequest,
  Operation,
  ReplyFields,
} from '../../../lib/sim/history/operation.ts';
import { checkWitness } from '../../../lib/sim/history/witness.ts';
import { Prng } from '../../../lib/sim/prng.ts';

type Told = { -readonly [member in keyof Operation]: Operation[member] };

/** What a client saw of one request; `answer` is the reply to it, or how else it ended. */
function told(
  id: number,
  ask: KvRequest,
  answer: ReplyFields | string,
  more: Partial<Told> = {},
): Told {
  const ended =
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
    answer: ended,
    ...more,
  };
}

function put(value: string): KvRequest {
  return { op: 'put', key: 'a', value };
}

const GET: KvRequest = { op: 'get', key: 'a' };
const STALE: KvRequest = { ...GET, read: 'stale' };
/** What is read after the first entry, and after the third. */
const X = { found: true, value: 'x', rev: 1, created: 1, version: 1, at: 1 };
const Y = { found: true, value: 'y', rev: 2, created: 1, version: 2, at: 2 };

/** A perfect history of `x`, an entry of the cluster's own, and `y`. */
function perfect(): { operations: Told[]; committed: CommittedEntry[] } {
  return {
    operations: [
      told(1, put('x'), { rev: 1, index: 1 }),
      told(2, GET, X),
      told(3, put('y'), { rev: 2, index: 3 }),
      told(4, GET, Y),
      told(5, put('z'), 'unknown'),
      told(6, put('z'), 'BUSY'),
    ],
    committed: [
      { index: 1, id: 1, ask: put('x') },
      { index: 2, id: null, ask: null },
      { index: 3, id: 3, ask: put('y') },
    ],
  };
}

/** What is made of it, which rules are broken then, and how. */
const HISTORIES: readonly (readonly [
  what: string,
  rules: string,
  edit: (history: ReturnType<typeof perfect>) => unknown,
])[] = [
  ['a perfect history', '', () => {}],
  ['a log with a hole', 'log', ({ committed }) => committed.splice(1, 1)],
  [
    'an entry that nobody asked for',
    'log',
    ({ committed }) => committed.push({ index: 4, id: 9, ask: put('z') }),
  ],
  [
    'an entry that is not what was asked',
    'log,reply',
    ({ committed }) => committed.splice(2, 1, { index: 3, id: 3, ask: put('z') }),
  ],
  [
    'a request that is in the log twice',
    'once',
    ({ committed }) => committed.push({ index: 4, id: 1, ask: put('x') }),
  ],
  [
    'an acknowledged write that is nowhere',
    'acknowledged',
    ({ operations }) => operations.push(told(7, put('z'), { rev: 3, index: 4 })),
  ],
  [
    'a rejected write that took effect',
    'rejected',
    ({ committed }) => committed.push({ index: 4, id: 6, ask: put('z') }),
  ],
  [
    'a wrong reply',
    'reply',
    ({ operations }) => operations.splice(0, 1, told(1, put('x'), { rev: 2, index: 1 })),
  ],
  [
    'a read of another value',
    'reply',
    ({ operations }) => operations.push(told(7, GET, { ...Y, value: 'z' })),
  ],
  [
    'a read of a state that is still to come',
    'reply',
    ({ operations }) => operations.push(told(7, GET, { ...Y, at: 3 })),
  ],
  [
    'a read that does not say what it saw',
    'reply',
    ({ operations }) => operations.push(told(7, GET, { found: false })),
  ],
  [
    'a stale read that was not asked to be stale',
    'real time',
    ({ operations }) => operations.push(told(7, GET, X)),
  ],
  [
    'a stale read that was asked to be stale',
    '',
    ({ operations }) => operations.push(told(7, STALE, X)),
  ],
  [
    'a write that took effect before it was asked',
    'real time',
    ({ operations: [first] }) => Object.assign(first as Told, { calledAt: 70, returnedAt: 71 }),
  ],
  [
    'a stale read that is older than it asked to be',
    'fresh',
    ({ operations }) => operations.push(told(7, { ...STALE, atLeast: 2 }, X)),
  ],
  [
    'a node that goes back in time',
    'monotone',
    ({ operations }) => {
      const by = { servedBy: 'node 2' };
      operations.push(told(7, STALE, Y, by), told(8, STALE, X, by));
    },
  ],
];

for (const [what, rules, edit] of HISTORIES) {
  test(`the witness of ${what} names ${rules || 'no rule'}`, (t) => {
    const history = perfect();
    edit(history);
    const found = checkWitness(history, new DatabaseModel());
    t.is(found.map(({ rule }) => rule).join(), rules);
  });
}

test('the witness of a read in the middle of a transaction names reply', (t) => {
  // biome-ignore lint/suspicious/noThenProperty: that is its name in the protocol
  const ask: KvRequest = { op: 'txn', if: [], then: [put('x'), put('y')] };
  const operations = [told(1, ask, 'unknown'), told(2, GET, X)];
  const committed = [{ index: 1, id: 1, ask }];
  const [violation] = checkWitness({ operations, committed }, new DatabaseModel());
  t.is(violation?.rule, 'reply');
});

test('the witness refuses operations that are no history', (t) => {
  const one = told(1, put('x'), 'unknown');
  for (const [other, message] of [
    [{ ...one, calledAt: 90, returnedAt: 91 }, /one id/],
    [{ ...one, id: 90 }, /one place/],
    [{ ...one, id: 90, calledAt: 95, returnedAt: 94 }, /returns before/],
  ] as const) {
    const check = () =>
      checkWitness({ operations: [one, other], committed: [] }, new DatabaseModel());
    t.throws(check, { message });
  }
});

type RegisterAsk =
  | { readonly op: 'read' }
  | { readonly op: 'write'; readonly value: number }
  | { readonly op: 'swap'; readonly from: number; readonly value: number };

/** One number, which is 0 at first; values may repeat. */
const REGISTER: Model<number, RegisterAsk, ReplyFields> = {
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

type RegisterOperation = Operation<RegisterAsk>;

test('the search says of small histories what trying every order says', (t) => {
  const said = { linearizable: 0, violated: 0 };
  for (let seed = 1; seed <= 1000; seed += 1) {
    const operations = randomHistory(new Prng(seed));
    const { result, stuck } = checkLinearizable(operations, REGISTER);
    const truth = hasOrder(operations, REGISTER.init) ? 'linearizable' : 'violated';
    t.is(result, truth, `seed ${seed}: ${JSON.stringify(operations)}`);
    said[truth] += 1;
    t.is(stuck === null, truth === 'linearizable');
  }
  t.true(said.linearizable > 250 && said.violated > 250, JSON.stringify(said));
});

/** Up to seven operations of up to four clients that are told anything. */
function randomHistory(prng: Prng): readonly RegisterOperation[] {
  const operations: RegisterOperation[] = [];
  let place = 0;
  let retired = 0;
  const underway = new Map<number, RegisterOperation>();
  for (let events = prng.whole(2, 14); events > 0; events -= 1) {
    place += 1;
    const slot = prng.whole(1, 4);
    const operation = underway.get(slot);
    if (!operation) {
      const id = operations.length + 1;
      const client = slot + 4 * retired;
      const answer = { kind: 'unknown' } as const;
      const ask = randomAsk(prng);
      const called = { id, client, ask, calledAt: place, returnedAt: null, answer };
      underway.set(slot, called);
      operations.push(called);
    } else {
      underway.delete(slot);
      if (prng.happens(0.2)) retired += 1;
      else operations[operation.id - 1] = answered(operation, place, prng);
    }
  }
  return operations;
}

function randomAsk(prng: Prng): RegisterAsk {
  const value = prng.whole(0, 2);
  const op = prng.pick(['read', 'write', 'swap'] as const);
  if (op === 'read') return { op };
  return op === 'write' ? { op, value } : { op, from: prng.whole(0, 2), value };
}

function answered(operation: RegisterOperation, place: number, prng: Prng): RegisterOperation {
  const reply =
    operation.ask.op === 'read' ? { value: prng.whole(0, 2) } : { swapped: prng.happens(0.5) };
  return { ...operation, returnedAt: place, answer: { kind: 'ok', reply } };
}

/** Tries everything that may be next, and remembers nothing. */
function hasOrder(left: readonly RegisterOperation[], state: number): boolean {
  if (left.every(({ answer }) => answer.kind === 'unknown')) return true;
  const due = Math.min(...left.map(({ returnedAt }) => returnedAt ?? Number.POSITIVE_INFINITY));
  return left.some((operation) => {
    if (operation.calledAt > due) return false;
    const next = stepOf(state, operation);
    const others = left.filter((other) => other !== operation);
    return next !== null && hasOrder(others, next);
  });
}

function stepOf(state: number, { ask, answer }: RegisterOperation): number | null {
  if (answer.kind === 'ok') return REGISTER.step(state, ask, answer.reply);
  return ask.op === 'read' ? state : REGISTER.step(state, ask, null);
}

/** Nothing reads what is read here, and it takes long to find out. */
function hardHistory(): readonly RegisterOperation[] {
  return Array.from({ length: 12 }, (_, i): RegisterOperation => {
    const ask: RegisterAsk = i < 11 ? { op: 'write', value: i } : { op: 'read' };
    const answer = { kind: 'ok', reply: { value: 99 } } as const;
    return { id: i, client: i, ask, calledAt: i, returnedAt: 100 + i, answer };
  });
}

test('a search that takes too long is undecided, and says of what', (t) => {
  const verdict = checkLinearizable(hardHistory(), REGISTER, { stepsMax: 1000 });
  const { result, partition, stuck, steps } = verdict;
  t.deepEqual([result, partition, stuck], ['undecided', 'the register', null]);
  t.true(steps > 1000 && steps < 1100);
  t.is(checkLinearizable(hardHistory(), REGISTER).result, 'violated');
});

test('the log helps to see that a write came too late', (t) => {
  const write = (value: number): RegisterAsk => ({ op: 'write', value });
  const one = { client: 1, calledAt: 1, returnedAt: null, answer: { kind: 'unknown' } } as const;
  const answered = (id: number, ask: RegisterAsk, reply: ReplyFields): RegisterOperation => ({
    id,
    client: id,
    ask,
    calledAt: 2 * id,
    returnedAt: 2 * id + 1,
    answer: { kind: 'ok', reply },
  });
  const swap: RegisterAsk = { op: 'swap', from: 9, value: 1 };
  const operations = [
    { id: 1, ask: write(5), ...one },
    answered(2, swap, { swapped: false }),
    answered(3, { op: 'read' }, { value: 0 }),
  ];
  const committed = [
    { index: 1, id: 1, ask: write(5) },
    { index: 2, id: 2, ask: swap },
  ];
  t.is(checkLinearizable(operations, REGISTER).result, 'linearizable');
  t.is(checkLinearizable(operations, REGISTER, { committed }).result, 'violated');
});
