import test from 'ava';
import { listOptions } from '../../../lib/client/calls/validate.ts';
import { Client } from '../../../lib/client/client.ts';
import { READ_MODES } from '../../../lib/protocol/client/arguments.ts';
import {
  OPERATIONS,
  type OperationName,
  type OperationSpec,
} from '../../../lib/protocol/client/operations.ts';
import { generatePrograms } from './generate.ts';
import { chooseMix, createPrng } from './mix.ts';
import { METHODS, type Method, type Operation, sizeOf, spanOf } from './program.ts';

/** The members of the client that are not single calls on keys. */
const OTHER_MEMBERS = [
  'constructor state states close request machine queue queues channel',
  'grantLease renewLease revokeLease leaseInfo listLeases lease register',
  'lock tryLock election mirror watch events status members snapshot transfer',
  'addMember promoteMember demoteMember removeMember updateMember changeMembers',
].flatMap((line) => line.split(' '));

/** The method that offers every option of an operation. */
const METHOD_OF: Partial<Record<OperationName, Method>> = {
  range: 'prefix',
  'delete.range': 'deletePrefix',
};
/** The client sets these itself, or takes them as arguments of a method. */
const NOT_OPTIONS: Readonly<Record<string, readonly string[]>> = {
  any: ['quorum', 'prefix', 'timeout', 'session', 'seq', 'history'],
  increment: ['by'],
  expire: ['ttlMs'],
  txn: ['if', 'then', 'else'],
  range: ['countOnly'],
  'delete.range': ['from', 'to', 'all'],
};

const seeds = Array.from({ length: 1000 }, (_, i) => i + 1);
const kinds = seeds.flatMap((seed) => chooseMix(createPrng(seed)).kinds);

test('every method of the client is generated, or is listed as no call on keys', (t) => {
  const generated = new Set<string>(kinds.map(({ method }) => method));
  const members = Object.getOwnPropertyNames(Client.prototype);
  t.deepEqual(members.filter((it) => !OTHER_MEMBERS.includes(it)).sort(), [...generated].sort());
  t.is(generated.size, METHODS.length);
});

test('the seeds use every option of every operation on keys', (t) => {
  const missing = Object.entries<OperationSpec>(OPERATIONS).flatMap(([op, { touches }]) => {
    // The client sends these for its locks and gets, and has no method for them.
    if (!touches.startsWith('key') || op.startsWith('lock.') || op === 'get.logged') return [];
    const method = METHOD_OF[op as OperationName] ?? op;
    const own = kinds.filter((kind) => kind.method === method);
    const used = own.flatMap(({ options }) => Object.keys(options));
    const known = [...used, ...(NOT_OPTIONS['any'] ?? []), ...(NOT_OPTIONS[op] ?? [])];
    const unused = listOptions(op as OperationName).filter((name) => !known.includes(name));
    return own.length === 0 ? op : unused.map((name) => `${op} ${name}`);
  });
  t.deepEqual(missing, []);
});

test('the seeds use every read level, and both modes of each deletion', (t) => {
  const valuesOf = (method: Method, name: string) =>
    [
      ...new Set(kinds.filter((it) => it.method === method).map(({ options }) => options[name])),
    ].sort();
  t.deepEqual(valuesOf('get', 'read'), [...READ_MODES.toSorted(), undefined]);
  for (const method of ['deleteRange', 'deletePrefix'] as const)
    t.deepEqual(valuesOf(method, 'atomic'), [false, true, undefined]);
});

test('the first hundred seeds reach values of 100 kB and hundreds of distinct ranges', (t) => {
  const someProgram = (predicate: (operations: readonly Operation[]) => boolean): boolean =>
    seeds
      .slice(0, 100)
      .some((seed) => predicate(generatePrograms(seed)[0].calls.map((it) => it.operation)));
  const countRanges = (operations: readonly Operation[]): number =>
    new Set(operations.flatMap((it) => (it.op === 'delete.range' ? `${spanOf(it)}` : []))).size;
  t.true(someProgram((all) => all.some((it) => it.op === 'put' && sizeOf(it.value) >= 100_000)));
  t.true(someProgram((all) => countRanges(all) >= 300));
});
