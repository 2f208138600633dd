import test from 'ava';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { fingerprint } from '../../../lib/protocol/msgpack/fingerprint.ts';

const of = (value: unknown, seed = 1) => fingerprint(pack(value), seed);

test('a fingerprint ignores the order of fields at every depth', (t) => {
  t.is(of({ a: [{ x: 1, y: 'two' }], b: null }), of({ b: null, a: [{ y: 'two', x: 1 }] }));
});

test('values that have the same parts in other places have different fingerprints', (t) => {
  const lists = [[1, 2], [2, 1], [[1], 2], [1, [2]], [[1, 2]], [1, 2, 0], [0, 0], [0], []];
  const maps = [{ a: 1, b: 2 }, { a: 2, b: 1 }, { a: 'b' }, { b: 'a' }, { a: { b: 2 } }, {}];
  const values = [...lists, ...maps, 1, '1', Buffer.from('1'), 1.5, new Date(1), new Date(2)];
  t.is(new Set(values.map((value) => of(value))).size, values.length);
});

test('similar records collide about as rarely as random numbers, and not under two seeds', (t) => {
  const records = Array.from({ length: 100_000 }, (_, i) => ({ x: i % 317, y: (i / 317) | 0 }));
  // Random numbers of 32 bits would have 1.2 collisions on average.
  t.true(new Set(records.map((it) => of(it))).size >= records.length - 6);
  t.is(new Set(records.map((it) => `${of(it)}.${of(it, 0x1319_8a2e)}`)).size, records.length);
});

test('the fingerprint that databases store stays the same', (t) => {
  t.is(of({ to: 'ada', tags: ['a', 1.5, null], at: new Date(0) }), 1_121_059_544);
});
