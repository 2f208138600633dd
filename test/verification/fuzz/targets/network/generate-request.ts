import {
  type Argument,
  type ArgumentTable,
  CONDITION,
  OPERATIONS,
  type OperationSpec,
} from '../../../../../lib/protocol/client/operations.ts';
import { pack } from '../../../../../lib/protocol/msgpack/encode.ts';
import { Raw } from '../../../../../lib/protocol/msgpack/raw.ts';
import { Prng } from '../../../../../lib/sim/prng.ts';

type Fields = Record<string, unknown>;

const raw = (hex: string): Raw => new Raw(Buffer.from(hex, 'hex'));
export const nested = (depth: number): Raw => raw(`${'91'.repeat(depth)}01`);

/** The IDs of the session and the lease that the first two entries of a new database create. */
export const SESSION = 1;
export const LEASE = 2;
export const KEYS = ['a', 'b', 'deep', 'orders/1', 'k'.repeat(40), 'k'.repeat(300), 'é'];

const NUMBERS: readonly unknown[] = [
  ...[0, 1, 2, -1, 1.5, 127, 128, 65_536, 600_000, 600_001, Number.NaN, Number.POSITIVE_INFINITY],
  ...[31, 32, 48, 53].flatMap((bits) => [2 ** bits - 1, 2 ** bits]),
  ...[2 ** 48 + SESSION, 2 ** 48 + LEASE, 2n ** 64n - 1n, -(2n ** 63n)],
  // Negative zero, and the number 1 in every wider encoding.
  ...['cb8000000000000000', 'cc01', 'cd0001', 'ce00000001', 'cf0000000000000001', 'd001'].map(raw),
  ...['d30000000000000001', 'ca3f800000', 'cb3ff0000000000000'].map(raw),
];

const OTHER_VALUES: readonly unknown[] = [
  ...[null, true, false, '', '\0', 'keep', '__proto__', 'constructor', '😀'.repeat(41), [], {}],
  ...[1024, 1025, 1026, 5000].map((length) => 'x'.repeat(length)),
  ...[Buffer.alloc(0), Buffer.from('a'), new Date(0), [[]], [null], [{}], { value: 1, rev: 1 }],
  ...[...[509, 510, 511, 512].map(nested), [nested(512)]],
  // Invalid UTF-8, wide strings, extensions, bad timestamps and unusual map keys.
  ...['a1ff', 'a3eda080', 'd90161', 'da000161', 'db0000000161', 'd40000', 'd47240'].map(raw),
  ...['d4ff00', 'd7ffffffffffffffffff', `c70cff${'7f'.repeat(12)}`, '820101c0c0'].map(raw),
  ...['81a95f5f70726f746f5f5f80', '82a16101a16102'].map(raw),
];

/** A valid msgpack value that is at a limit, or that an argument is unlikely to expect. */
export function hostileValue(random: Prng): unknown {
  return random.pick(random.happens(0.5) ? NUMBERS : OTHER_VALUES);
}

function listOf(random: Prng, item: () => unknown): unknown[] {
  const length = random.happens(0.02) ? random.pick([64, 65, 128, 129]) : random.integer(0, 3);
  return length > 3 ? new Array(length).fill(item()) : Array.from({ length }, item);
}

const TABLE: Readonly<Record<string, OperationSpec>> = OPERATIONS;
const NAMES = Object.keys(TABLE);
const STEPS = NAMES.filter((name) => TABLE[name]?.isStep);

function step(random: Prng): Fields {
  const op = random.pick(STEPS);
  const { read, atLeast, quorum, withTtl, ...args } = TABLE[op]?.args ?? {};
  return { op, ...argumentsFor(args, random) };
}

function memberChange(random: Prng): Fields {
  const op = random.pick(['add', 'update', 'promote', 'demote', 'remove']);
  const { node, ...rest } = argumentsFor(TABLE[`member.${op}`]?.args ?? {}, random);
  return op === 'add' || op === 'update' ? { op, node, ...rest } : { op, id: node };
}

const PLAUSIBLE: Record<Argument['type'], (random: Prng, argument: Argument) => unknown> = {
  key: (random) => random.pick(KEYS),
  value: hostileValue,
  expect: (random) => random.pick([{ absent: true }, { rev: 1 }, { value: hostileValue(random) }]),
  leaseOption: (random) => random.pick([LEASE, 'keep']),
  bound: (random) => random.pick(['', ...KEYS]),
  uint: (random, { min, max }) => random.pick([min, max, SESSION, LEASE]),
  int64: (random) => random.pick([1, -1, 2 ** 53 - 1, 2n ** 63n - 1n, -(2n ** 63n)]),
  boolean: (random) => random.happens(0.5),
  mode: (random) => random.pick(['linearizable', 'lease', 'stale']),
  filter: (random) => listOf(random, () => random.pick(KEYS)),
  quorum: (random) => listOf(random, () => random.pick(NUMBERS)),
  member: (random) => random.integer(1, 3),
  endpoint: (random) => `tcp://node.invalid:${random.integer(0, 66_000)}`,
  node: (random, { fields = {} }) => argumentsFor(fields, random),
  repeat: (random, { fields = {} }) =>
    random.pick([{ cron: '* * * * *' }, { every: 1000 }, argumentsFor(fields, random)]),
  rateLimit: (random, { fields = {} }) => argumentsFor(fields, random),
  keepDead: (random, { fields = {} }) => argumentsFor(fields, random),
  jobResults: (random, { fields = {} }) => listOf(random, () => argumentsFor(fields, random)),
  conditions: (random) => listOf(random, () => argumentsFor(CONDITION, random)),
  steps: (random) => listOf(random, () => step(random)),
  changes: (random) => listOf(random, () => memberChange(random)),
  queue: (random) => random.pick(['a', 'b', ...KEYS]),
  values: (random) => listOf(random, () => hostileValue(random)),
  valueSpans: (random) => listOf(random, () => hostileValue(random)),
  ids: (random) => listOf(random, () => random.pick([1, 2, 3, ...NUMBERS])),
  labels: (random) => listOf(random, () => random.pick([null, ...KEYS])),
  releaseKind: (random) => random.pick(['retry', 'dead', 'unused', 'interrupted']),
  jobState: (random) => random.pick(['ready', 'delayed', 'running', 'dead']),
  reason: (random) => random.pick(['', ...KEYS]),
};

function argumentsFor(table: ArgumentTable, random: Prng): Fields {
  const fields: Fields = {};
  for (const [name, argument] of Object.entries(table)) {
    if (random.happens(argument.optional ? 0.6 : 0.02)) continue;
    const generate = random.happens(0.12) ? hostileValue : PLAUSIBLE[argument.type];
    fields[name] = generate(random, argument);
  }
  return fields;
}

/** A well-formed request for any operation, some of whose arguments have hostile values. */
export function generateRequest(random: Prng): Buffer {
  const op = random.pick(random.happens(0.4) ? ['put', 'put', 'get'] : NAMES);
  const number = (usual: number): unknown => (random.happens(0.12) ? random.pick(NUMBERS) : usual);
  const args = argumentsFor(TABLE[op]?.args ?? {}, random);
  const fields = Object.entries({
    id: number(random.integer(0, 70_000)),
    op,
    ...((random.happens(0.2) || 'atLeast' in args) && { timeout: number(50) }),
    ...(random.happens(0.05) && { history: number(7) }),
    ...(random.happens(0.35) && { session: number(SESSION), seq: number(random.integer(1, 5)) }),
    ...(random.happens(0.05) && { acked: number(0) }),
    ...(random.happens(0.05) && { behind: number(random.integer(1, 5)) }),
    ...args,
  });
  // Any field can come last, where a parser is most likely to read past the end.
  fields.push(...fields.splice(0, random.integer(0, fields.length)));
  return pack(Object.fromEntries(fields));
}

/** A frame of one or more such requests. */
export function generateFrame(random: Prng): Buffer {
  const length = random.pick([1, 1, 1, 2, 5]);
  return Buffer.concat(Array.from({ length }, () => generateRequest(random)));
}

export function sampleFrames(): readonly Buffer[] {
  const random = new Prng(1);
  const fastPath = KEYS.flatMap((key) => [
    pack({ id: 1, op: 'get', key }),
    pack({ id: 300, op: 'put', value: { list: [1, 'x'] }, key }),
    pack({ key, value: 'v', op: 'put', timeout: 50, session: SESSION, seq: 2, acked: 1, id: 2 }),
    pack({ id: 3, op: 'put', session: SESSION, seq: 3, key, value: 'v', behind: 2 }),
  ]);
  return [...fastPath, ...Array.from({ length: 30 }, () => generateFrame(random))];
}
