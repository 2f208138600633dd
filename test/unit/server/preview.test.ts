import test from 'ava';
import {
  decodeRepliesWithRawValues,
  StoredValue,
} from '../../../lib/protocol/client/stored-value.ts';
import { blankFields } from '../../../lib/protocol/msgpack/blank.ts';
import { unpack } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { toText } from '../../../lib/protocol/msgpack/to-text.ts';
import { formatPreview } from '../../../lib/server/http/dashboard/preview.ts';
import fc from '../../support/fast-check.ts';

test('a preview is the start of the whole text, for values of any size', async (t) => {
  const part = fc.oneof(fc.jsonValue({ maxDepth: 2 }), fc.uint8Array(), fc.bigInt());
  await fc.assert(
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

test('a stored value has the same preview as the decoded one', async (t) => {
  const part = fc.oneof(
    fc.jsonValue({ maxDepth: 2 }),
    fc.uint8Array(),
    fc.date({ noInvalidDate: true }),
  );
  await fc.assert(
    fc.property(part, fc.integer({ min: 1, max: 2500 }), (item, count) => {
      const list = Array(count).fill(item);
      const fields = Object.fromEntries(list.map((it, i) => [`f${i}`, it]));
      for (const value of [item, list, { list, last: 1 }, fields, new Map([[list, 1]])]) {
        const bytes = pack(value);
        const decoded = (unpack(bytes) as { readonly value: unknown }).value;
        t.is(formatPreview(new StoredValue(bytes), 400), formatPreview(decoded, 400));
      }
    }),
    { seed: 1, numRuns: 20 },
  );
});

test('a preview decodes only the start of a large stored value', (t) => {
  // Decoding the last item would throw, because its number is cut off.
  const bytes = Buffer.from(pack([...Array(100_000).fill({}), 0.1])).subarray(0, -4);
  t.is(formatPreview(new StoredValue(bytes), 7), '[{},{},…');
});

test('the values of a reply are skipped when the rest of it is decoded', (t) => {
  const other = new Map<unknown, unknown>([
    ['value', 1],
    [2, 3],
  ]);
  const reply = (value: unknown) => ({
    id: 1,
    ok: true,
    jobs: [{ value, id: 7 }, other, 5],
    value,
  });
  const frame = Buffer.concat([pack(reply([{}, {}])), pack(reply('b'))]);
  const selection = { fields: ['value'], lists: ['jobs'] };
  t.deepEqual(blankFields(frame, selection), Buffer.concat([pack(reply(null)), pack(reply(null))]));
  const truncated = Buffer.from(pack(reply('b'))).subarray(0, -1);
  t.deepEqual(blankFields(truncated, selection), truncated);
  const value = new StoredValue(Buffer.from(pack('b')));
  t.like(decodeRepliesWithRawValues(frame)[1], {
    reply: { value, jobs: [{ value, id: 7 }, other, 5] },
  });
});
