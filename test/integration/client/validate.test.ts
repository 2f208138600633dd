// biome-ignore-all lint/suspicious/noThenProperty: `then` is a field of a transaction
import { inspect } from 'node:util';
import test from 'ava';
import { Client, ConfigError, RaftmqError } from '../../../lib/client/client.ts';
import { expectError, start } from './client-fixture.ts';
import { type FakeNode, fakeErrorReply } from './fake-node.ts';

const NODE = { id: 4, peer: 'tcp://a:1', client: 'tcp://a:2', events: 'tcp://a:3' };
const SIGNAL = new AbortController().signal;
const OTHER_TYPES = [true, Symbol('wrong'), () => {}, Promise.resolve(1), new Map(), SIGNAL];
const NOT_A_STRING = [...OTHER_TYPES, 5, [], { ttlMs: 5 }];
const NOT_A_NUMBER = [...OTHER_TYPES, '5', Number.NaN, [], { ttlMs: 5 }];
const NOT_AN_OBJECT = [...OTHER_TYPES, null, 'a', 5, ['a']];

/** For each kind of parameter: a valid argument, and then the wrong ones. */
const PARAMETERS = {
  key: ['a', undefined, null, '', 'x'.repeat(1025), ...NOT_A_STRING],
  name: ['a', undefined, null, '', ...NOT_A_STRING],
  prefix: ['a', undefined, null, ...NOT_A_STRING],
  optionalPrefix: ['a', null, ...NOT_A_STRING],
  bound: ['a', undefined, ...NOT_A_STRING],
  optionalBound: ['a', ...NOT_A_STRING],
  value: [1, undefined, Symbol('wrong'), () => {}, Promise.resolve(1)],
  number: [5, undefined, null, -1, 1.5, ...NOT_A_NUMBER],
  optionalNumber: [5, null, 1.5, ...NOT_A_NUMBER],
  ttl: [1.5, undefined, null, 0, -1, ...NOT_A_NUMBER],
  nullableTtl: [1.5, undefined, 0, ...NOT_A_NUMBER],
  expect: [{ rev: 1 }, undefined, {}, { rev: undefined }, { value: undefined }, ...NOT_AN_OBJECT],
  change: [() => 1, undefined, null, 5, 'a', {}],
  txn: [{}, undefined, { than: [] }, { if: [undefined] }, { then: {} }, ...NOT_AN_OBJECT],
  node: [NODE, undefined, { ...NODE, id: undefined }, { ...NODE, peer: 5 }, ...NOT_AN_OBJECT],
  changes: [[{ op: 'remove', id: 1 }], undefined, null, [], [{ op: 'remove' }], 5],
  settings: [{}, undefined, { maxAttempts: 0 }, { backoffMs: '5' }, { size: 1 }, ...NOT_AN_OBJECT],
  ids: [[1], null, 5, 'a', {}, ['1'], [-1], [undefined], ...OTHER_TYPES],
  operation: ['get', undefined, null, 5, {}],
  args: [{ key: 'a' }, null, 'a', 5, ['a']],
  options: [
    {},
    { signal: new AbortController() },
    { signal: 'a' },
    { nonsense: 1 },
    ...NOT_AN_OBJECT,
  ],
} satisfies Record<string, readonly unknown[]>;

const METHODS: Readonly<Record<string, readonly (keyof typeof PARAMETERS)[]>> = {
  put: ['key', 'value', 'options'],
  get: ['key', 'options'],
  delete: ['key', 'options'],
  deletePrefix: ['prefix', 'options'],
  deleteRange: ['bound', 'bound', 'options'],
  increment: ['key', 'optionalNumber', 'options'],
  expire: ['key', 'nullableTtl', 'options'],
  cas: ['key', 'expect', 'value', 'options'],
  update: ['key', 'change', 'options'],
  range: ['optionalBound', 'optionalBound', 'options'],
  prefix: ['prefix', 'options'],
  count: ['optionalPrefix', 'options'],
  readAll: ['options'],
  txn: ['txn', 'options'],
  grantLease: ['ttl', 'options'],
  renewLease: ['number', 'options'],
  revokeLease: ['number', 'options'],
  leaseInfo: ['number', 'options'],
  listLeases: ['options'],
  lease: ['ttl', 'options'],
  register: ['key', 'value', 'options'],
  lock: ['name', 'options'],
  tryLock: ['name', 'options'],
  election: ['name'],
  mirror: ['prefix', 'options'],
  changes: ['number', 'options'],
  watch: ['options'],
  status: ['options'],
  members: ['options'],
  snapshot: ['options'],
  addMember: ['node', 'options'],
  promoteMember: ['number', 'options'],
  demoteMember: ['number', 'options'],
  removeMember: ['number', 'options'],
  updateMember: ['node', 'options'],
  changeMembers: ['changes', 'options'],
  transfer: ['optionalNumber', 'options'],
  machine: ['name'],
  channel: ['name'],
  queue: ['name'],
  queues: ['options'],
  request: ['operation', 'args', 'options'],
  close: ['options'],
};

const QUEUE_METHODS: typeof METHODS = {
  publish: ['value', 'options'],
  work: ['change', 'options'],
  jobs: ['options'],
  configure: ['settings', 'options'],
  info: ['options'],
  retryDead: ['ids', 'options'],
  purge: ['options'],
  delete: ['options'],
};

/** Returns the problems of calling a method with each wrong argument in turn. */
async function tryWrongArguments(
  target: object,
  method: string,
  kinds: readonly (keyof typeof PARAMETERS)[],
): Promise<string[]> {
  const problems: string[] = [];
  for (const [position, kind] of kinds.entries()) {
    for (const wrong of PARAMETERS[kind].slice(1)) {
      const args = kinds.map((other): unknown => PARAMETERS[other][0]).with(position, wrong);
      const call = async () => await Reflect.apply(Reflect.get(target, method), target, args);
      const outcome = await Promise.race([
        call().then(
          () => 'was accepted',
          (error) => error,
        ),
        new Promise((resolve) => setImmediate(resolve, 'was not rejected at once')),
      ]);
      const isRejected = outcome instanceof RaftmqError && outcome.code === 'BAD_REQUEST';
      if (!isRejected && !(outcome instanceof ConfigError))
        problems.push(`${method}(${inspect(args, { depth: 2 })}): ${outcome}`);
    }
  }
  return problems;
}

test('the table of methods is complete', (t) => {
  const names = Object.getOwnPropertyNames(Client.prototype).filter(
    (name) => !Object.hasOwn(METHODS, name),
  );
  t.deepEqual(names.sort(), ['constructor', 'events', 'state', 'states']);
});

test('every method rejects each wrong argument at once, and sends nothing', async (t) => {
  const { nodes, client } = await start(t, 1);
  const election = client.election('a');
  const { commands } = client.machine('a');
  const problems = [
    ...(await tryWrongArguments(election, 'campaign', ['value', 'options'])),
    ...(await tryWrongArguments(election, 'proclaim', ['value', 'options'])),
    ...(await tryWrongArguments(election, 'leader', ['options'])),
    ...(await tryWrongArguments({ call: (it: never) => commands['a']?.(1, it) }, 'call', [
      'options',
    ])),
    ...(await tryWrongArguments({ call: (it: never) => client.events([], it) }, 'call', [
      'options',
    ])),
    ...(await tryWrongArguments({ call: (it: never) => election.observe(it).next() }, 'call', [
      'options',
    ])),
  ];
  for (const [method, kinds] of Object.entries(METHODS))
    problems.push(...(await tryWrongArguments(client, method, kinds)));
  const queue = client.queue('a');
  for (const [method, kinds] of Object.entries(QUEUE_METHODS))
    problems.push(...(await tryWrongArguments(queue, method, kinds)));
  const channel = client.channel('a');
  problems.push(...(await tryWrongArguments(channel, 'send', ['value', 'options'])));
  problems.push(...(await tryWrongArguments(channel, 'subscribe', ['options'])));
  const deadLetters = { call: (it: never) => queue.deadLetters(it).next() };
  problems.push(...(await tryWrongArguments(deadLetters, 'call', ['options'])));
  t.deepEqual(problems, []);
  await client.get('last');
  t.like(nodes[0]?.requests, { length: 1 });
});

test('a bound that is undefined never widens a deletion', async (t) => {
  const { nodes, client } = await start(t, 1);
  const step = { op: 'delete.range', from: 'log/', to: undefined } as const;
  const { op, ...args } = step;
  for (const request of [
    client.txn({ then: [step] }),
    client.txn({ else: [{ op, prefix: undefined, from: 'a' }] }),
    client.request('txn', { then: [step] }),
    client.request(op, args),
    client.deleteRange('a', 'b', { to: undefined } as object),
  ]) {
    t.regex((await expectError(t, request))?.message ?? '', /is undefined, which would widen/);
  }
  await expectError(t, client.txn({ then: [{ op: 'expire', key: 'a' } as never] }));
  await expectError(t, client.request('member.remove', { node: undefined }));
  t.deepEqual(nodes[0]?.requests, []);
  await client.deleteRange('a', 'b', { to: null } as object).catch(() => {});
  t.like(nodes[0]?.requests, [{ from: 'a', to: 'b' }]);
});

test('an error names the option as the caller wrote it', async (t) => {
  const { client } = await start(t, 1);
  const message = /ttlMs must be a number from 1 to 3153600000000, found "5"/;
  const ttlMs = '5' as never;
  await t.throwsAsync(client.put('a', 1, { ttlMs }), { message });
  await t.throwsAsync(client.grantLease(ttlMs), { message });
  await t.throwsAsync(client.lock('a', { ttlMs }), { message });
  await t.throwsAsync(client.txn({ then: [{ op: 'put', key: 'a', value: 1, ttlMs }] }), {
    message,
  });
  t.throws(() => client.states().subscribe(undefined as never), {
    message: /the observer must be/,
  });
});

test('a request whose ID the node cannot read fails with the reason', async (t) => {
  const { nodes, client } = await start(t, 1, { timeoutMs: 60_000 });
  const [node] = nodes as [FakeNode];
  node.behaviour = ({ op }) =>
    op === 'wide' ? { ...fakeErrorReply('BAD_REQUEST'), id: null } : undefined;
  const args = Object.fromEntries(Array.from({ length: 70 }, (_, i) => [`a${i}`, i]));
  const [wide, other] = [client.request('wide', args), client.put('a', 1)];
  t.like(await expectError(t, wide), { code: 'BAD_REQUEST', outcome: 'rejected' });
  t.like(await other, { rev: 1 });
});
