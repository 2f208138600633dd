import test from 'ava';
import { KeyIndex } from '../../../lib/client/requests/order/key-index.ts';
import { findNamedKeys, type NamedKeys } from '../../../lib/client/requests/order/named-keys.ts';

const key = (name: string) => findNamedKeys('put', { key: name }) as NamedKeys;
const range = (bounds: Record<string, string>) =>
  findNamedKeys('delete.range', bounds) as NamedKeys;

test('the key index finds the newest calls that overlap a new one, in the byte order of keys', (t) => {
  const index = new KeyIndex<number>();
  const calls: [NamedKeys, number[]][] = [
    [key('a/1'), []],
    [key('a/1'), [0]],
    [key('b'), []],
    [range({ prefix: 'a/' }), [1]],
    [key('a/1'), [3]],
    [range({ from: 'a/5', to: 'b' }), [3]],
    [key('a/7'), [3, 5]],
    [range({ from: '\ufffd' }), []],
    [key('😀'), [7]],
    [key('é'), []],
  ];
  for (const [i, [named, earlier]] of calls.entries()) t.deepEqual(index.add(i, named), earlier);
  for (const [i, [named]] of calls.entries()) index.remove(i, named);
  t.deepEqual(index.add(-1, range({})), []);
});

test('the key index keeps a key behind its range when it merges many ranges', (t) => {
  const index = new KeyIndex<number>();
  const earlier = Array.from({ length: 200 }, (_, i) => index.add(i, range({ prefix: `${i}/` })));
  const ahead = new Set(index.add(-1, key('7/x')));
  for (const call of ahead) for (const other of earlier[call] ?? []) ahead.add(other);
  t.true(ahead.has(7));
});

test('a range delays no other key, however many keys are pending', (t) => {
  const index = new KeyIndex<number>();
  for (let i = 0; i < 2000; i += 1) index.add(i, key(`${i}`));
  t.deepEqual(index.add(-1, range({ prefix: 'tmp/' })), []);
  t.deepEqual(index.add(-2, key('other')), []);
});
