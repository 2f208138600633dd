import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import test from 'ava';
import type { Table, Tables } from '../../../lib/kv/engine/store.ts';
import { LmdbStore } from '../../../lib/kv/lmdb/store.ts';
import type { ResultFields } from '../../../lib/kv/operations/reads.ts';
import { type KvStateMachine, openKvStateMachine } from '../../../lib/kv/state-machine.ts';
import { type DecodedReply, encodeReply } from '../../../lib/protocol/client/request.ts';
import { decodeRepliesWithRawValues } from '../../../lib/protocol/client/stored-value.ts';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { MemoryTables } from '../../../lib/sim/env/tables-memory.ts';
import { Prng } from '../../../lib/sim/prng.ts';
import { type Applied, expandApplied } from '../../../lib/storage/state-machine.ts';
import { DatabaseModel } from '../../sim/history/database-model.ts';
import type { KvRequest } from '../../sim/history/kv-request.ts';
import { generateVersionedRequest } from '../../sim/workloads/versioned-requests.ts';
import fc from '../../support/fast-check.ts';
import { generatedEntries } from '../../support/generated-log.ts';
import { runLength } from '../../support/run-length.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import {
  advanceTime,
  apply,
  createMemoryStateMachine,
  enableVersion,
  entriesAfter,
  LIMITS,
  put,
  read,
  request,
  type TestRequest,
  txn,
} from '../../unit/kv/state-machine-fixture.ts';

const key = fc.constantFrom('a', 'b', 'ab', 'a/', 'é', '\uffff', '\u{1f600}');
const bound = fc.option(fc.constantFrom('', 'a', 'a/', 'b', 'é', '\u{1f600}'), { nil: undefined });
const value = fc.constantFrom<unknown>(null, 0, 1, 1.5, 'one', true, [1, 'x'], { a: { b: [] } });
const expect = fc.oneof(
  fc.record({ value }),
  fc.record({ rev: fc.integer({ min: 1, max: 20 }) }),
  fc.constant({ absent: true }),
);
const write: fc.Arbitrary<TestRequest> = fc.oneof(
  { weight: 3, arbitrary: fc.tuple(key, value).map(([k, v]) => put(k, v)) },
  { weight: 1, arbitrary: key.map((k) => ({ op: 'delete', key: k })) },
  fc.record({ op: fc.constant('cas'), key, expect, value }),
);
const limit = fc.option(fc.integer({ min: 1, max: 5 }), { nil: undefined });
const range: fc.Arbitrary<TestRequest> = fc.record({
  op: fc.constant('range'),
  from: bound,
  to: bound,
  prefix: bound,
  limit,
});
const get: fc.Arbitrary<TestRequest> = fc.record({ op: fc.constant('get'), key });
const steps = fc.array(fc.oneof(write, get, range), { maxLength: 4 });
const conditions = fc.array(fc.record({ key, expect }), { maxLength: 2 });
const anyTxn = fc.tuple(conditions, steps, steps).map((parts) => txn(...parts));
const writes = fc.array(fc.oneof({ weight: 3, arbitrary: write }, anyTxn), { maxLength: 12 });
const since = fc.integer({ min: 0, max: 40 });
const changes: fc.Arbitrary<TestRequest> = fc.record({
  op: fc.constant('changes'),
  since,
  prefix: bound,
});
const reads = fc.array(fc.oneof(get, range, changes), { maxLength: 6 });

test('random writes and reads match the reference model', async (t) => {
  const rounds = fc.array(fc.record({ writes, reads }), { maxLength: 4 });
  await fc.assert(
    fc.property(rounds, (generated) => {
      const machine = createMemoryStateMachine();
      const model = new DatabaseModel();
      for (const round of generated) {
        const index = machine.applied + 1;
        const expected = round.writes.map((fields, i) => ({
          ok: true,
          ...model.apply(fields as unknown as KvRequest, index + i),
        }));
        assertEqual(apply(machine, ...round.writes), expected);
        for (const fields of round.reads)
          assertEqual(read(machine, fields), {
            ok: true,
            ...model.read(fields as unknown as KvRequest),
          });
      }
    }),
    { numRuns: runLength(25, 200) },
  );
  t.pass();
});

/** Generates a write, possibly with a session or a lease, or an operation on a session or lease. */
function generateRequest(
  chance: Prng,
  sessions: readonly number[],
  leases: readonly number[],
): KvRequest {
  const session = chance.pick([...sessions, 99]);
  const lease = chance.pick([...leases, 99]);
  const ttl = chance.integer(1, 900);
  const kind = chance.integer(0, 19);
  if (kind === 0) return { op: 'session.open', ttl };
  if (kind === 1) return { op: 'session.close', session };
  if (kind < 4) return { op: 'lease.grant', ttl };
  if (kind < 6) return { op: 'lease.keep', lease };
  if (kind === 6) return { op: 'lease.revoke', lease };
  const seq = chance.integer(1, 9);
  const sessionFields = chance.happens(0.3)
    ? {}
    : { session, seq, acked: chance.integer(0, seq - 1) };
  const key = chance.pick(['a', 'b', 'c', 'd']);
  if (kind === 7) return { op: 'delete', key, ...sessionFields };
  if (kind < 10) return { op: 'cas', key, expect: { absent: true }, value: seq, ...sessionFields };
  return { op: 'put', key, value: seq, ...(chance.happens(0.5) && { lease }), ...sessionFields };
}

test('sessions, leases and expiry match the reference model across restarts', (t) => {
  const codes = new Set<unknown>();
  for (let seed = 1; seed <= runLength(8, 50); seed += 1) {
    const chance = new Prng(seed);
    const tables = new MemoryTables();
    const model = new DatabaseModel();
    const [sessions, leases]: [number[], number[]] = [[], []];
    for (let round = 0; round < 25; round += 1) {
      const machine = openKvStateMachine(tables, LIMITS);
      const requests = Array.from({ length: chance.integer(1, 5) }, () =>
        generateRequest(chance, sessions, leases),
      );
      const index = machine.applied + 1;
      for (const [i, found] of apply(machine, ...requests).entries()) {
        const { ok, code, ...reply } = found as ResultFields;
        const expected = model.apply(requests[i] as KvRequest, index + i);
        if (ok) assertEqual(reply, expected);
        else assertEqual(code, expected['code']);
        codes.add(code);
        if (requests[i]?.op === 'session.open') sessions.push(index + i);
        if (requests[i]?.op === 'lease.grant') leases.push(index + i);
      }
      const ms = chance.integer(0, 300);
      advanceTime(machine, ms);
      model.pass(ms);
      for (const query of [{ op: 'range' }, { op: 'changes', since: 0 }] as const)
        assertEqual(read(machine, query), { ok: true, ...model.read(query as KvRequest) });
    }
  }
  t.deepEqual([...codes].sort(), ['LEASE_EXPIRED', 'SESSION_EXPIRED', 'TIMEOUT', undefined]);
});

/** Generates any request, including those of cluster versions 4 and 5, on the same few keys. */
function generateAnyRequest(chance: Prng, leases: readonly number[], rev: number): KvRequest {
  const key = chance.pick(['k1', 'k2', 'k3']);
  const [lease] = leases;
  const roll = chance.integer(0, 19);
  if (roll === 0) return { op: 'lease.grant', ttl: chance.integer(1, 900) };
  if (roll === 1) return { op: 'delete', key };
  if (roll < 5) return { op: 'put', key, value: chance.pick([rev, 'text']) };
  if (roll < 7 && lease) return { op: 'put', key, value: rev, lease };
  return generateVersionedRequest(chance, { key, value: 'text', ttlMs: 600, lease, rev });
}

test('the operations of versions 4 and 5 match the reference model across restarts', (t) => {
  const codes = new Set<unknown>();
  for (let seed = 1; seed <= runLength(5, 30); seed += 1) {
    const chance = new Prng(seed);
    const tables = new MemoryTables();
    const model = new DatabaseModel();
    const leases: number[] = [];
    enableVersion(openKvStateMachine(tables, LIMITS), 5);
    model.enable(5);
    for (let round = 0; round < 20; round += 1) {
      const machine = openKvStateMachine(tables, LIMITS);
      for (let i = 0; i < 6; i += 1) {
        const fields = generateAnyRequest(chance, leases, model.rev);
        const isRead = model.freshness(fields) !== null;
        const expected = isRead ? model.read(fields) : model.apply(fields, machine.applied + 1);
        const found = isRead ? read(machine, fields) : apply(machine, fields)[0];
        const { ok, code, ...reply } = found as ResultFields;
        assertEqual(ok ? reply : { ok, code }, expected);
        codes.add(code);
        if (fields.op === 'lease.grant') leases.unshift(machine.applied);
      }
      const ms = chance.integer(0, 300);
      advanceTime(machine, ms);
      model.pass(ms);
      const withTtl = [...model.keys.values()].filter(({ expiresAt }) => expiresAt !== undefined);
      assertEqual(machine.context.database.state.keyDeadlines.count, withTtl.length);
    }
  }
  t.deepEqual([...codes].sort(), ['BAD_REQUEST', 'LEASE_EXPIRED', undefined]);
});

test('results do not depend on the store, the batch size or restarts', async (t) => {
  const directory = temporaryDirectory(t);
  let run = 0;
  await fc.assert(
    fc.property(fc.array(writes, { maxLength: 4 }), reads, async (batches, requests) => {
      const path = join(directory, `${run++}`);
      const all = batches.flat();
      const unbatched = createMemoryStateMachine();
      const lmdb = (): KvStateMachine => openKvStateMachine(new LmdbStore(path, fail), LIMITS);
      let batched = lmdb();
      const [one, many] = [replies(unbatched, all), [] as string[]];
      for (const batch of batches) {
        many.push(...replies(batched, batch));
        await batched.close();
        batched = lmdb();
      }
      assertEqual(many, one);
      assertEqual(
        requests.map((fields) => encodeReply(1, batched.read(request(fields))).toString('hex')),
        requests.map((fields) => encodeReply(1, unbatched.read(request(fields))).toString('hex')),
      );
      assertEqual(
        [batched.digest(), batched.rev, batched.applied],
        [unbatched.digest(), unbatched.rev, unbatched.applied],
      );
      await batched.close();
    }),
    { numRuns: runLength(5, 60) },
  );
  t.pass();
});

test('arbitrary bytes in the log apply without an exception and deterministically', async (t) => {
  const bytes = fc.array(fc.uint8Array({ maxLength: 60 }), { maxLength: 8 });
  await fc.assert(
    fc.property(bytes, writes, (junk, good) => {
      const [one, two] = [createMemoryStateMachine(), createMemoryStateMachine()];
      const entries = [
        ...entriesAfter(0, good),
        ...junk.map((payload, i) => makeEntry(good.length + 1 + i, 1, 'command', payload)),
      ];
      assertEqual(
        expandApplied(one.apply(entries)).map(serialize),
        entries.flatMap((entry) => two.apply([entry])).map(serialize),
      );
      assertEqual(one.digest(), two.digest());
    }),
    { numRuns: runLength(20, 150) },
  );
  t.pass();
});

function replies(machine: KvStateMachine, requests: readonly TestRequest[]): string[] {
  return expandApplied(machine.apply(entriesAfter(machine.applied, requests))).map(serialize);
}

function serialize({ index, reply, changes }: Applied): string {
  const bytes = reply === null ? '' : encodeReply(1, reply).toString('hex');
  return JSON.stringify([index, bytes, changes]);
}

function assertEqual(actual: unknown, expected: unknown): void {
  if (isDeepStrictEqual(actual, expected)) return;
  throw new Error(`expected ${JSON.stringify(expected)}, got ${JSON.stringify(actual)}`);
}

function fail(): void {
  throw new Error('unexpected corruption');
}

const zeros = (bytes: number): string => '00'.repeat(bytes);

/** Values in every MessagePack format, including non-canonical encodings. */
const VALUES: readonly string[] = [
  ...['c0', 'c2', 'c3', '7f', 'e0', 'cc01', 'cd0001', 'ce00000001', 'cf0000000000000001'],
  ...['cfffffffffffffffff', 'd001', 'd1ffff', 'd2ffffffff', 'd38000000000000000'],
  // Floats, including two NaNs and negative zero.
  ...['ca3f000000', 'ca7fc00001', 'cb3fb999999999999a', 'cb7ff8000000000001', 'cb8000000000000000'],
  // Strings, including invalid UTF-8, and binary values.
  ...['a0', 'd90161', 'da000161', 'db0000000161', 'a2ff80', 'c403010203', 'c50000', 'c60000000100'],
  // Arrays, and maps with non-string keys, duplicate keys and __proto__.
  ...[
    '90',
    'dc0002c0c2',
    'dd00000001dc0001c0',
    '80',
    '8501a161c0a162ca3f000000a1639101a164a1ffa165',
  ],
  ...['82a16101a16102', '81a95f5f70726f746f5f5f80', 'de0001a161c0', 'df00000001a161c0'],
  // Extensions, including a timestamp and a msgpackr record.
  ...['d40001', 'd5010102', 'd6ff00000000', `d77f${zeros(8)}`, `d880${zeros(16)}`, 'c70005'],
  ...['c70372010203', 'c8000142ff', 'c90000000170ff'],
  // A large value and a deeply nested one.
  ...[`c600011170${zeros(70_000)}`, `${'91'.repeat(20)}c0`],
];

test('the measured size of an LMDB file follows writes, deletes and a switch', async (t) => {
  const directory = temporaryDirectory(t);
  const open = (name: string) => new LmdbStore(join(directory, name), () => {});
  const [store, other] = [open('db'), open('other')];
  const [table, key] = [store.open('keys'), Buffer.from('key')];
  t.is(store.measure().usedBytes, 0);
  store.transaction(() => void table.put(key, Buffer.alloc(1 << 20)));
  t.true(store.measure().usedBytes > 1 << 20);
  store.transaction(() => void table.remove(key));
  t.is(store.measure().usedBytes, 0);
  t.true(store.measure().fileBytes > 1 << 20);
  store.switchTo(other);
  t.true(store.measure().fileBytes < 1 << 20);
  await other.close();
  await store.close();
});

for (const [storeName, make] of [
  ['memory', () => new MemoryTables()],
  ['LMDB', (directory: string) => new LmdbStore(join(directory, 'db'), () => {})],
] as [string, (directory: string) => Tables][]) {
  test(`${storeName}: values of every type are returned byte for byte`, async (t) => {
    const machine = openKvStateMachine(make(temporaryDirectory(t)), LIMITS);
    const raws = VALUES.map((hex) => [hex.slice(0, 50), Buffer.from(hex, 'hex')] as const);
    const entries = entriesAfter(
      0,
      raws.map(([name, bytes]) => put(name, new Raw(bytes))),
    );
    const applied = expandApplied(machine.apply(entries));
    const cas = entriesAfter(
      machine.applied,
      raws.map(([name]) => ({ op: 'cas', key: name, expect: { absent: true }, value: 0 })),
    );
    const failed = machine.apply(cas).map(({ reply }) => reply as ResultFields | null);
    const page = encodeReply(1, machine.read(request({ op: 'range' })));
    const ranged = listField(
      (decodeRepliesWithRawValues(page)[0] as DecodedReply).reply,
      'entries',
    );
    const changed = listField(machine.read(request({ op: 'changes', since: 0 })), 'changes');
    raws.forEach(([name, bytes], i) => {
      const read = machine.read(request({ op: 'get', key: name })) as ResultFields;
      for (const [how, found] of [
        ['read', read['value']],
        ['returned by cas', failed[i]?.['current']],
        ['returned by range', ranged.find(({ key }) => key === name)?.['value']],
        ['returned by changes', changed[i]?.['value']],
        ['sent to watchers', new Raw(applied[i]?.changes[0]?.value ?? Buffer.alloc(0))],
      ] as const) {
        t.deepEqual(Buffer.from((found as Raw).bytes), bytes, `${name}, ${how}`);
      }
    });
    await machine.close();
  });
}

function listField(reply: object, name: string): readonly ResultFields[] {
  return (reply as Record<string, readonly ResultFields[]>)[name] ?? [];
}

test('keys, rev, change log and applied index stay consistent after a crash at any step', (t) => {
  let crashes = 0;
  for (let steps = 0; ; steps++) {
    const tables = new MemoryTables();
    openKvStateMachine(tables, LIMITS).apply(generatedEntries(1, 40));
    const crashing = openKvStateMachine(new CrashingTables(tables, steps), LIMITS);
    const completed = isCompleted(() => {
      crashing.apply(generatedEntries(41, 60));
      crashing.apply(generatedEntries(61, 61));
    });

    const survivor = openKvStateMachine(tables, LIMITS);
    const reference = createMemoryStateMachine();
    for (const entry of generatedEntries(1, survivor.applied)) reference.apply([entry]);
    t.is(survivor.rev, reference.rev);
    t.is(survivor.digest(), reference.digest());
    const all = { op: 'changes', since: 0 };
    t.deepEqual(read(survivor, all), read(reference, all));
    if (completed) break;
    crashes += 1;
  }
  t.true(crashes > 20, 'the test covered many crash points');
});

class Crash extends Error {}

function isCompleted(work: () => void): boolean {
  try {
    work();
    return true;
  } catch (reason) {
    if (reason instanceof Crash) return false;
    throw reason;
  }
}

/** Tables that simulate a crash after a number of steps. Each write and each commit is a step. */
class CrashingTables implements Tables {
  readonly #tables: Tables;
  #left: number;

  constructor(tables: Tables, steps: number) {
    this.#tables = tables;
    this.#left = steps;
  }

  open(name: string): Table {
    const table = this.#tables.open(name);
    return {
      get: (key) => table.get(key),
      peek: (key) => table.peek(key),
      put: (key, value) => {
        this.#step();
        table.put(key, value);
      },
      updateInPlace: (key, length, revision) => {
        this.#step();
        table.updateInPlace(key, length, revision);
      },
      remove: (key) => {
        this.#step();
        table.remove(key);
      },
      rows: (from, to, order) => table.rows(from, to, order),
      keys: (from, to, order) => table.keys(from, to, order),
    };
  }

  transaction(work: () => undefined, settle?: () => undefined): void {
    this.#tables.transaction(work, settle);
    this.#step();
  }

  close(): Promise<void> {
    return this.#tables.close();
  }

  #step(): void {
    if (this.#left === 0) throw new Crash();
    this.#left -= 1;
  }
}
