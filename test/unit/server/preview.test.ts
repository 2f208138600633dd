import test from 'ava';
import { toText } from '../../../lib/protocol/msgpack/to-text.ts';
import { formatPreview } from '../../../lib/server/observability/dashboard/preview.ts';
import fc from '../../support/fast-check.ts';

test('a preview is the start of the whole text, for values of any size', (t) => {
  const part = fc.oneof(fc.jsonValue({ maxDepth: 2 }), fc.uint8Array(), fc.bigInt());
  fc.assert(
    fc.property(part, fc.integer({ min: 1, max: 1500 }), (item, count) => {
      const list = Array(count).fill(item);
      for (const value of [item, list, { list }, new Map([[1, list]]), 'é'.repeat(3 * count)]) {
        const [text, preview] = [toText(value), formatPreview(value, 2000)];
        if (text.length <= 2000) t.is(preview, text);
        else t.is(preview.slice(0, 2001), `${text.slice(0, 2000)}…`);
      }
    }),
    { seed: 1, numRuns: 40 },
  );
});

test('a preview reads only the start of a large value', (t) => {
  let reads = 0;
  const item = {
    get id() {
      reads += 1;
      return 1;
    },
  };
  t.is(formatPreview(Array(100_000).fill(item), 10), '[{"id":1},…');
  t.true(reads < 1000, `${reads} items were read`);
  t.is(formatPreview('x'.repeat(300), 3), '"xx… (302 characters)');
});
