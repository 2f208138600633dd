import test from 'ava';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';
import { MARKS_KEPT, Marks } from '../../../lib/server/requests/marks.ts';

test('a node remembers only recent and short marks', (t) => {
  const marks = new Marks({ now: () => 0 });
  const client = { route: Buffer.from('a'), envelope: [] };
  const send = (name: string, value: unknown): unknown =>
    marks.onStatus(client, { args: new Map([[name, new Raw(pack(value))]]) }, { ok: true })[
      'markFound'
    ];
  const long = 'x'.repeat(100);
  for (let mark = 0; mark <= 2 * MARKS_KEPT; mark += 1) send('mark', mark);
  send('mark', long);
  const found = [0, MARKS_KEPT, 2 * MARKS_KEPT, -1, long].map((mark) => send('findMark', mark));
  t.deepEqual(found, [false, true, true, false, undefined]);
});
