/**
 * Runs generated commands on generated states, and prints their results and digests. With `restore`,
 * it starts from the snapshots that another process took halfway.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { Readable } from 'node:stream';
import { inspect } from 'node:util';
import { MachineAdapter } from '../../../lib/machine/adapter.ts';
import { digestNow } from '../../../lib/machine/codec/digest.ts';
import { checkDefinition } from '../../../lib/machine/definition.ts';
import { encodeReply, encodeRequest } from '../../../lib/protocol/client/request.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { Prng } from '../../../lib/sim/prng.ts';
import { SILENT } from '../../../lib/util/logger.ts';

// biome-ignore lint/suspicious/noExplicitAny: the commands apply any operation to any value.
type Item = any;

const CONSTANT = Object.freeze({ tags: Object.freeze([]) });
const CREATORS = [
  ...[
    () => ({ 2: 0, a: -0 }),
    () => Object.create(null),
    () => [1, undefined],
    () => new Array(300),
  ],
  ...[() => new Map(), () => new Set(), () => new Date(1), () => new ArrayBuffer(32)],
  ...[() => new Uint8Array(32), () => new Float64Array([Number.NaN, 1, 2, 3])],
  ...[() => Buffer.from('a pooled buffer'), () => new Uint16Array(16).subarray(4, 8)],
];
const isBinary = (item: Item) => ArrayBuffer.isView(item) || item instanceof ArrayBuffer;
const hasOwnMemory = (item: Item) => ArrayBuffer.isView(item) && !Buffer.isBuffer(item);

function store(item: Item, key: number, value: unknown): unknown {
  if (item instanceof Map) return item.set(key % 2 ? key : value, value).size;
  if (item instanceof Set) return item.add(value).size;
  if (item instanceof Date || item instanceof ArrayBuffer || item instanceof DataView) return null;
  return Reflect.set(item, key % 5, isBinary(item) ? key : value);
}

const OPERATIONS: ((items: Item[], a: Item, b: Item, n: number) => unknown)[] = [
  (items, _, __, n) => items.push(CREATORS[n % CREATORS.length]?.()),
  (items, _, __, n) => items.push(CREATORS[n % CREATORS.length]?.()),
  (_, a, b, n) => store(a, n, b),
  (_, a, __, n) => store(a, n, n % 3 ? BigInt(n) : '\ud800'),
  (_, a, __, n) => store(a, 2 * n + 1, [CONSTANT, CONSTANT]),
  (items, a, _, n) => a.subarray && items.push(a.subarray(n % 3, 3 + (n % 7))),
  (items, a) => hasOwnMemory(a) && items.push(a.buffer, new DataView(a.buffer, 1)),
  (items, a) => a instanceof ArrayBuffer && items.push(new Int16Array(a, 2, 3)),
  (items, a) => items.length > 4 && items.splice(items.indexOf(a), 1).length,
  (_, a, __, n) =>
    isBinary(a) ||
    void [Object.freeze, Object.seal, Object.preventExtensions][n % 3]?.call(null, a),
  (_, a, __, n) => isBinary(a) || Reflect.deleteProperty(a, n % 5),
  (_, a, b) => [a === b, Object.isFrozen(a), Object.isSealed(a), Object.isExtensible(a)],
  (_, a, b) => hasOwnMemory(a) && [a.byteOffset, a.buffer === b.buffer, inspect(a.buffer)],
  (_, a) => inspect(a, { depth: 1 }),
];

const machine = checkDefinition({
  name: 'generated',
  initial: () => [{}],
  commands: {
    run: (items: Item[], [op, a, b, n]: [number, number, number, number]) =>
      OPERATIONS[op]?.(items, items[a % items.length], items[b % items.length], n),
  },
});

const [mode, directory, seeds] = process.argv.slice(2);
const HALF = 150;

for (let seed = 1; seed <= Number(seeds); seed += 1) {
  const random = new Prng(seed);
  const adapter = new MachineAdapter(machine, {
    logger: SILENT,
    sessionsMax: 1,
    commonVersion: () => 1,
  });
  const draw = () => [
    random.integer(0, OPERATIONS.length - 1),
    ...[1, 2, 3].map(() => random.integer(0, 999)),
  ];
  const frames = [
    encodeRequest(1, 'machine.enable', { version: 1, ...adapter.initialArguments }),
    ...Array.from({ length: 2 * HALF }, () =>
      encodeRequest(1, 'call', { name: 'run', input: draw() }),
    ),
  ];
  const entries = frames.map((frame, i) => makeEntry(i + 1, 1, 'command', frame));
  const path = `${directory}/${seed}`;
  if (mode === 'restore') await adapter.install(Readable.from([readFileSync(path)]));
  else {
    adapter.apply(entries.slice(0, HALF));
    const parts: Buffer[] = [];
    await adapter.copy(async (bytes) => void parts.push(Buffer.from(bytes)));
    writeFileSync(path, Buffer.concat(parts));
  }
  const replies = adapter
    .apply(entries.slice(HALF))
    .map(({ reply }) => encodeReply(1, reply as never));
  const failures = replies.filter((reply) => Buffer.from(reply).includes('FAILED')).length;
  const sums = [
    digestNow(replies).sum,
    digestNow(adapter.state).sum,
    adapter.bookkeeping.outcomeSum,
  ];
  console.log(`seed ${seed}: ${failures} failures, ${sums}`);
}
