import { readFileSync } from 'node:fs';
import { Readable } from 'node:stream';
import { setImmediate as pause } from 'node:timers/promises';
import test from 'ava';
import { MachineAdapter } from '../../../lib/machine/adapter.ts';
import { encodeExact } from '../../../lib/machine/codec/values.ts';
import { checkDefinition, defineMachine } from '../../../lib/machine/definition.ts';
import { decodeResult, encodeInput } from '../../../lib/machine/messages.ts';
import { Rejection } from '../../../lib/machine/rejection.ts';
import { TRUST } from '../../../lib/machine/reports.ts';
import {
  decodeReply,
  decodeRequest,
  encodeReply,
  encodeRequest,
  type Request,
} from '../../../lib/protocol/client/request.ts';
import { type Entry, makeEntry } from '../../../lib/raft/log/entry.ts';
import { encodeClock } from '../../../lib/raft/log-clock.ts';
import { replyToCheck } from '../../../lib/server/requests/consistency-check.ts';
import { createLogger } from '../../../lib/util/logger.ts';
import { eventually } from '../../support/wait.ts';
import { bank } from './bank.ts';

/** An adapter with a log of its own. */
function setUp(definition: object = bank, commonVersion = 1) {
  const machine = checkDefinition(definition);
  const events: string[] = [];
  const logger = createLogger((_, event) => events.push(event));
  const adapter = new MachineAdapter(machine, {
    logger,
    sessionsMax: 2,
    commonVersion: () => commonVersion,
    pause,
  });
  const log: Entry[] = [];
  const append = (kind: Entry['kind'], payload: Uint8Array) => {
    log.push(makeEntry(adapter.applied + 1, 1, kind, payload));
    return adapter.apply(log.slice(-1))[0]?.reply;
  };
  const send = (op: string, args: object) => {
    const frame = encodeRequest(1, op, {
      ...(!op.startsWith('session') && { machine: machine.name }),
      ...args,
    });
    const reply = adapter.check(decodeRequest(frame) as Request) ?? append('command', frame);
    return (decodeReply(encodeReply(1, reply as never)) as { reply: Record<string, unknown> })
      .reply;
  };
  const call = (name: string, input?: unknown, fields = {}) =>
    send('call', { name, ...encodeInput(input), ...fields });
  const init = () =>
    send('machine.enable', { version: machine.version ?? 1, ...adapter.initialArguments });
  const tick = (ms: number) => append('clock', encodeClock(ms));
  return { adapter, events, log, send, call, init, tick };
}

function started(definition: object = bank, commonVersion = 1) {
  const node = setUp(definition, commonVersion);
  node.init();
  return node;
}

async function snapshotOf({ adapter }: ReturnType<typeof setUp>) {
  const parts: Buffer[] = [];
  await adapter.copy(async (bytes) => void parts.push(Buffer.from(bytes)));
  return Buffer.concat(parts);
}

const DEPOSIT = { name: 'ada', amount: 5 };
const firedOf = ({ adapter }: ReturnType<typeof setUp>) =>
  (adapter.state as { fired: string[] }).fired;

test('defineMachine lists every mistake in a definition', (t) => {
  const definition = {
    name: 'a b',
    version: 0,
    commands: { add: async () => {}, x: 1 },
    since: { y: 2 },
    querys: {},
  };
  const { message } = t.throws(() => defineMachine(definition as never));
  for (const part of [
    'name must',
    'version must',
    'initial must',
    'commands.add must be an ordinary',
    'commands.x',
    'names y',
    'querys is unknown',
  ]) {
    t.true(message.includes(part), part);
  }
});

test('an invalid call is rejected before it is logged', (t) => {
  const { call, send, init, log } = setUp();
  t.like(call('book', DEPOSIT), { code: 'NOT_READY' });
  init();
  t.like(call('book', {}), { code: 'BAD_REQUEST', message: 'invalid input: no amount' });
  t.like(call('constructor'), { code: 'UNKNOWN_OP' });
  t.like(call('book', DEPOSIT, { machine: 'shop' }), { code: 'UNKNOWN_OP' });
  t.like(call('book', DEPOSIT, { once: 7 }), { code: 'BAD_REQUEST' });
  t.like(send('call', { name: 'echo', exactInput: [Buffer.from([1])] }), { code: 'BAD_REQUEST' });
  t.like(send('machine.enable', { version: 2 }), { code: 'BAD_REQUEST' });
  t.is(log.length, 1);
});

test('inputs, results and rejections keep their types', (t) => {
  const { call } = started();
  const input = { id: 1, op: new Map([[1n, new Set([new Date(5)])]]) };
  t.deepEqual(decodeResult(call('echo', input)), input);
  t.like(
    t.throws(() => decodeResult(call('book', { name: 'ada', amount: -1 }))),
    { code: 'NO_FUNDS', details: new Set(['ada']) },
  );
  t.like(call('book', DEPOSIT, { term: 2 }), { rejected: { code: 'STALE_TERM' } });
});

test('a handler that throws fails one command', (t) => {
  const { call, events } = started();
  t.like(call('crash'), { code: 'FAILED', outcome: 'unknown' });
  t.like(call('book', DEPOSIT), { result: { balance: 5 } });
  t.deepEqual(events, ['handler.failed']);
});

test('a retry gets the first result, also after a snapshot, until its record expires', async (t) => {
  const first = started();
  const { session } = first.send('session.open', { ttl: 1000 });
  first.call('book', DEPOSIT, { session, seq: 1 });
  first.call('book', DEPOSIT, { once: 'a' });
  const { adapter, call, tick } = setUp();
  await adapter.install(
    Readable.from([...(await snapshotOf(first))].map((byte) => Buffer.from([byte]))),
  );
  t.like(call('book', DEPOSIT, { session, seq: 1 }), { result: { balance: 5 } });
  t.like(call('book', DEPOSIT, { once: 'a' }), { result: { balance: 10 } });
  t.like(call('echo', 1, { once: 'a', session, seq: 2, acked: 1 }), { result: 1 });
  t.like(call('book', DEPOSIT, { session, seq: 1 }), { code: 'TIMEOUT' });
  tick(3_700_000);
  t.like(call('book', DEPOSIT, { session, seq: 3 }), { code: 'SESSION_EXPIRED' });
  t.like(call('book', DEPOSIT, { once: 'a' }), { result: { balance: 15 } });
});

test('timers fire once and in order, unless they are moved or cancelled', (t) => {
  const node = started();
  const timers = [
    ['b', 10],
    ['a', 10],
    ['c', 5],
    ['d', 5],
    ['c', 500],
    ['d', null],
  ];
  for (const [key, ms] of timers) node.call('remind', { key, ms });
  node.tick(109);
  t.deepEqual(firedOf(node), []);
  node.tick(1);
  t.deepEqual(firedOf(node), ['a', 'b']);
  t.is(node.adapter.logTime.next, 600);
  t.like(node.call('remind', { key: 'e', ms: -1 }), { code: 'FAILED' });
});

test('new code replays the old initial state, and upgrades once every member runs it', async (t) => {
  const v1 = {
    name: 'n',
    initial: () => ({ n: 1 }),
    commands: { add: (s: { n: number }) => ++s.n },
  };
  const v2 = {
    ...v1,
    version: 2,
    initial: () => ({ n: 100 }),
    since: { reset: 2 },
    commands: { ...v1.commands, reset: () => 0 },
    upgrade: ({ n }: { n: number }) => ({ n: 10 * n }),
  };
  const old = started(v1);
  old.call('add');
  const [early, late] = [setUp(v2, 1), setUp(v2, 2)];
  for (const { adapter } of [early, late]) adapter.apply(old.log);
  t.like(early.call('reset'), { code: 'UNKNOWN_OP' });
  t.regex(`${late.send('machine.enable', { version: 2 })['message']}`, /has not passed its trial/);
  await eventually(() => late.send('machine.enable', { version: 2 })['ok'] === true);
  t.like(late.call('add'), { result: 21 });
  t.throws(() => old.adapter.apply(late.log), { message: /uses version 2 of the machine n/ });
  t.like(started(v2).call('add'), { result: 101 });
});

test('a name in since that is both a command and a query refers to the command', (t) => {
  const v1 = { name: 'n', initial: () => ({}), commands: {}, queries: { count: () => 7 } };
  const v2 = { ...v1, version: 2, since: { count: 2 }, commands: { count: () => 0 } };
  const early = setUp(v2, 1);
  early.adapter.apply(started(v1).log);
  t.like(early.call('count'), { code: 'UNKNOWN_OP' });
  const query = decodeRequest(encodeRequest(1, 'query', { name: 'count' })) as Request;
  t.like(early.adapter.read(query), { ok: true });
});

test('digests differ between nodes only if a handler is not deterministic', (t) => {
  const isSameOnReplay = (
    draw: (state: number[], _: undefined, context: { random(): number }) => void,
  ) => {
    const machine = { name: 'n', initial: () => [], commands: { draw } };
    const [leader, follower] = [started(machine), setUp(machine)];
    for (let i = 0; i < 100; i += 1) leader.call('draw');
    follower.adapter.apply(leader.log.slice(0, 70));
    return follower.adapter.digests.compare(1, leader.adapter.digests.recent)?.isSame;
  };
  t.true(isSameOnReplay((state, _, { random }) => void state.push(random())));
  t.false(isSameOnReplay((state) => void state.push(Math.random())));
});

/** A machine whose `ignore` returns nothing, and whose `report` returns `result` on this node. */
const reporting = (result = 1) => ({
  name: 'n',
  initial: () => ({}),
  commands: { ignore: () => {}, report: () => result },
});
const isSameAs = (a: ReturnType<typeof setUp>, b: ReturnType<typeof setUp>) =>
  a.adapter.digests.compare(1, b.adapter.digests.recent)?.isSame;

test('digests stay equal after a snapshot has encoded an empty result', async (t) => {
  const leader = started(reporting());
  leader.call('report');
  leader.call('ignore', undefined, { once: 'a' });
  await snapshotOf(leader);
  const follower = setUp(reporting());
  follower.adapter.apply(leader.log);
  t.true(isSameAs(leader, follower));
  t.not(follower.adapter.bookkeeping.outcomeSum, 0);
});

/** Restores a node from a snapshot at `index`, as an older release with a damaged sum wrote it. */
async function upgradedAt(index: number, log: readonly Entry[], result?: number) {
  const [old, node] = [setUp(reporting()), setUp(reporting(result))];
  old.adapter.apply(log.slice(0, index));
  // An older release leaves `sumEnd` as it received it from a newer leader, or has none.
  Object.assign(old.adapter.bookkeeping, { outcomeSum: index, sumEnd: index % 2 ? 1 : undefined });
  await node.adapter.install(Readable.from([await snapshotOf(old)]));
  return node;
}

test('nodes that restart from older snapshots compare states, and later outcomes too', async (t) => {
  const leader = started(reporting());
  for (let i = 0; i < 40; i += 1) leader.call('report');
  const { log } = leader;
  const nodes = [
    await upgradedAt(19, log),
    await upgradedAt(22, log),
    await upgradedAt(22, log, 2),
  ] as const;
  const applyUpTo = (index: number) => {
    for (const { adapter } of nodes) adapter.apply(log.slice(adapter.applied, index));
  };
  applyUpTo(30);
  t.deepEqual(
    [leader, ...nodes].map((node) => isSameAs(nodes[0], node)),
    [true, true, true, true],
  );
  applyUpTo(41);
  t.deepEqual(
    [leader, ...nodes].map((node) => isSameAs(nodes[0], node)),
    [true, true, true, false],
  );
  const restarted = setUp(reporting());
  await restarted.adapter.install(Readable.from([await snapshotOf(nodes[0])]));
  t.deepEqual(restarted.adapter.bookkeeping, nodes[0].adapter.bookkeeping);
});

test('the digests of a machine are sent in a field of their own, with whether it serves', (t) => {
  const { adapter } = started();
  const reply = { ok: true, machineDigests: adapter.digests.recent };
  t.deepEqual(replyToCheck(adapter), { ...reply, isServing: false });
  adapter.checks.trust = TRUST.serving;
  t.deepEqual(replyToCheck(adapter), { ...reply, isServing: true });
});

test('a clock entry removes a bounded number of idempotency keys, and none outlives its time', async (t) => {
  const node = started({
    name: 'n',
    initial: () => ({ runs: 0 }),
    commands: { run: (state: { runs: number }) => ++state.runs },
  });
  const { once } = node.adapter.bookkeeping;
  for (let i = 0; i < 10_000; i += 1) node.call('run', undefined, { once: `${i}` });
  node.tick(4_000_000);
  t.is(once.size, 10_000 - 4096);
  t.like(node.call('run', undefined, { once: '5000' }), { result: 10_001 });
  t.like(node.call('run', undefined, { once: '5000' }), { result: 10_001 });
  await snapshotOf(node);
  t.deepEqual([...once.keys()], ['3:run5000']);
});

test('a large state is encoded in steps, while applying is paused', async (t) => {
  const node = started({ name: 'n', initial: () => Array(20_000).fill(0), commands: {} });
  await node.adapter.applyPausedUntil;
  const snapshot = snapshotOf(node);
  t.not(node.adapter.applyPausedUntil, null);
  await snapshot;
  await pause();
  t.is(node.adapter.applyPausedUntil, null);
});

test('a snapshot of another machine, or a truncated one, is rejected', async (t) => {
  const bytes = await snapshotOf(started());
  const other = setUp({ ...bank, name: 'shop' }).adapter;
  await t.throwsAsync(other.install(Readable.from([bytes])), { code: 'FOREIGN' });
  await t.throwsAsync(setUp().adapter.install(Readable.from([bytes.subarray(0, -5)])), {
    code: 'CORRUPT',
  });
});

test('a snapshot of format 1 is restored, and context.random repeats its numbers', async (t) => {
  const node = setUp();
  await node.adapter.install(Readable.from([readFileSync('test/fixtures/machine-snapshot-1.bin')]));
  t.like(node.call('book', DEPOSIT, { once: 'a' }), { result: { balance: 5 } });
  t.deepEqual(node.call('draw')['result'], [0.4686650997061351, 0.9403081113960279]);
  node.tick(1100);
  t.deepEqual(firedOf(node), ['rent']);
});

test('a check can return false, or throw a Rejection that keeps its details', (t) => {
  const check = (amount: number) => {
    if (amount > 9) throw new Rejection('TOO_MUCH', { limit: 9 });
    return amount > 0;
  };
  const { call, log } = started({
    name: 'n',
    initial: () => ({}),
    commands: { pay() {} },
    check: { pay: check },
  });
  t.like(call('pay', 0), {
    code: 'BAD_REQUEST',
    message: 'invalid input: check.pay returned false',
  });
  t.like(call('pay', 10), {
    code: 'BAD_REQUEST',
    rejected: { code: 'TOO_MUCH', details: { limit: 9 } },
  });
  t.like(call('pay', 1), { ok: true });
  t.is(log.length, 2);
});

test('a command that returns the whole state, or a large value, is reported once', (t) => {
  const commands = {
    set: (map: Map<number, 1>) => map.set(1, 1),
    text: (_: object, n: number) => 'a'.repeat(n),
  };
  const { call, events } = started({ name: 'n', initial: () => new Map(), commands });
  call('text', 1000);
  t.deepEqual(events, []);
  for (const name of ['set', 'set', 'text', 'text']) call(name, 50_000);
  t.deepEqual(events, ['result.large', 'result.large']);
});

test('views in the initial state share their memory, and its constants can be changed', (t) => {
  const initial = () => {
    const grid = new Uint8Array(8);
    return { grid, row: grid.subarray(4), limits: Object.freeze({ max: 1 }) };
  };
  const step = ({ grid, row, limits }: ReturnType<typeof initial>) => [
    row.fill(7) && grid[4],
    Object.isFrozen(limits),
  ];
  const { call, send } = started({ name: 'n', initial, commands: { step } });
  t.like(call('step'), { result: [7, false] });
  const forged = { version: 1, state: [], memories: [{ bytes: 2 ** 40, views: [] }] };
  t.like(send('machine.enable', forged), { code: 'BAD_REQUEST' });
});

test('a layout that an older release has carried into a later snapshot is ignored', async (t) => {
  const old = started({ name: 'n', initial: () => ({}), commands: {} });
  const locked = { freeze: [0], seal: [], preventExtensions: [] };
  for (const [index, isFrozen] of [
    [1, true],
    [0, false],
  ]) {
    Object.assign(old.adapter.bookkeeping, { layout: { index, locked, memories: [] } });
    const { adapter } = setUp({ name: 'n', initial: () => ({}), commands: {} });
    await adapter.install(Readable.from([await snapshotOf(old)]));
    t.is(Object.isFrozen(adapter.state), isFrozen as boolean);
    t.false('layout' in adapter.bookkeeping);
  }
});

/** Returns a NaN that keeps its bits until it is encoded. */
const nanOf = (bits: string) => Buffer.from(bits, 'hex').readDoubleBE();

test('nodes agree on results and rejections whose NaNs have different bits', (t) => {
  const averaging = (bits: string, count = 1) => ({
    name: 'n',
    initial: () => ({}),
    commands: {
      average: () => nanOf(bits),
      reject: () => {
        throw new Rejection('EMPTY', nanOf(bits));
      },
      count: () => count,
    },
  });
  for (const name of ['average', 'reject']) {
    const leader = started(averaging('fff8000000000000'));
    leader.call(name);
    for (let i = 0; i < 4; i += 1) leader.call('count');
    const [same, other] = [1, 2].map((count) => {
      const follower = setUp(averaging('7ff8000000000000', count));
      follower.adapter.apply(leader.log);
      return isSameAs(leader, follower);
    });
    t.deepEqual({ same, other }, { same: true, other: false }, name);
  }
});

test('only a state with a Float16Array needs format 2, and no input may contain one', async (t) => {
  const embed = (state: Float16Array[], numbers: Float32Array) =>
    state[state.push(Float16Array.from(numbers)) - 1];
  const machine = { name: 'n', initial: () => [], commands: { embed } };
  const [node, restored, halves] = [started(machine), setUp(machine), Float16Array.of(0.5, -3)];
  t.is((await snapshotOf(node)).readUInt32BE(4), 1);
  t.deepEqual(decodeResult(node.call('embed', Float32Array.from(halves))), halves);
  const snapshot = await snapshotOf(node);
  t.is(snapshot.readUInt32BE(4), 2);
  await restored.adapter.install(Readable.from([snapshot]));
  t.deepEqual(restored.adapter.state, [halves]);
  t.throws(() => node.call('embed', { halves }), {
    message: /^input.halves is a Float16Array, .* pass a Float32Array/,
  });
  t.like(node.send('call', { name: 'embed', exactInput: encodeExact(halves, 'input') }), {
    code: 'BAD_REQUEST',
    message: 'invalid input: an input cannot contain a Float16Array',
  });
});
