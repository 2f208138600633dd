/** A program that uses both `import` and `require` may load the ES modules and the CommonJS copy. */
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import test from 'ava';
import * as encode from '../../../lib/protocol/msgpack/encode.ts';
import * as node from '../../../streams/index.ts';
import { ENTRY_POINTS } from './entry-points.ts';

const require = createRequire(import.meta.url);
const requireCopy = (path: string) => require(resolve('dist/commonjs', path));
const otherNode: typeof node = requireCopy('streams/index.js');
const otherEncode: typeof encode = requireCopy('lib/protocol/msgpack/encode.js');

const isClass = (value: unknown): boolean =>
  typeof value === 'function' && String(value).startsWith('class ');

test('instanceof accepts the other copy of every exported class, and no other class', async (t) => {
  const pairs = [];
  for (const path of ENTRY_POINTS) {
    const [imported, required] = [await import(resolve('dist', path)), requireCopy(path)];
    for (const name of Object.keys(imported)) {
      if (isClass(imported[name])) pairs.push([imported[name], required[name]]);
    }
  }
  t.true(pairs.length >= 9);
  for (const [imported, required] of pairs) {
    t.not(imported, required);
    for (const [Class, Copy] of pairs) {
      const title = `${imported.name} instanceof ${Class.name}`;
      t.is(Object.create(required.prototype) instanceof Class, Class === imported, title);
      t.is(Object.create(imported.prototype) instanceof Copy, Class === imported, title);
    }
  }
});

test('instanceof keeps its meaning for subclasses and for values of other types', (t) => {
  class SoldOut extends otherNode.Rejection {}
  class Closed extends node.Rejection {}
  t.true(new SoldOut('A') instanceof SoldOut);
  t.true(new SoldOut('A') instanceof node.Rejection);
  t.false(new SoldOut('A') instanceof Closed);
  t.false(new otherNode.Rejection('A') instanceof SoldOut);
  const others: unknown[] = [null, undefined, 1, 'A', new Error('A'), { ...new Closed('A') }];
  for (const value of others) t.false(value instanceof node.Rejection);
});

test('a Raw of one copy is encoded as its bytes by the other', (t) => {
  t.deepEqual([...encode.pack([new otherNode.Raw(Buffer.of(5))])], [0x91, 5]);
  t.deepEqual([...otherEncode.pack([new node.Raw(Buffer.of(5))])], [0x91, 5]);
});

test('a timestamp that one copy decoded keeps its nanoseconds when the other encodes it', (t) => {
  const bytes = Buffer.from('d7ff0000000400000001', 'hex');
  const decode = ({ unpack }: typeof node) => (unpack(bytes) as { readonly value: Date }).value;
  t.true(decode(node) instanceof Date);
  t.deepEqual(encode.pack(decode(otherNode)), bytes);
  t.deepEqual(otherEncode.pack(decode(node)), bytes);
});
