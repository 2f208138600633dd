import test from 'ava';
import {
  decodeChannelEvent,
  encodeSendRequest,
  parseSyncTopic,
  syncTopic,
} from '../../../lib/protocol/channels.ts';
import { unpackMap } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { MapWriter } from '../../../lib/protocol/msgpack/map-writer.ts';

test('MapWriter keeps every number, and has room for fifteen fields with long names', (t) => {
  const numbers = [0, 127, 128, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 53 - 1, 1.5, -1];
  for (const number of numbers) {
    const names = Array.from({ length: 15 }, (_, i) => `${i}`.padStart(14, 'n'));
    const writer = new MapWriter(0).number('omitted', null);
    for (const name of names) writer.number(name, number);
    t.deepEqual(unpackMap(writer.finish()), Object.fromEntries(names.map((it) => [it, number])));
  }
});

test('the request of the library decodes to its arguments', (t) => {
  const values = Array.from({ length: 1000 }, (_, i) => ({ i }));
  const channel = 'é'.repeat(127);
  const numbering = { sender: 2 ** 52 - 1, number: 2 ** 40, moved: 0 };
  const other = { channel: 'b', count: 3, number: 5, moved: null };
  const shares = [{ channel, count: 997, ...numbering }, other];
  const args = { shares, values: values.map((it) => pack(it)), lazy: true };
  t.deepEqual(unpackMap(encodeSendRequest(7, { ...args, ...numbering }, 2 ** 47)), {
    ...{ id: 7, op: 'channel.send', history: 2 ** 47 },
    ...{ channel, values, ...numbering, lazy: true, others: [['b', 3, 5, null]] },
  });
});

test('a sync topic keeps a name with dots, and an incomplete one is ignored', (t) => {
  t.is(parseSyncTopic(syncTopic('nonce', 'a.b.')), 'a.b.');
  for (const topic of ['sync.', 'sync.nonce\0', 'sync.nonce.a', 'channel.nonce.a\0'])
    t.is(parseSyncTopic(topic), null);
});

test('a damaged event is rejected', (t) => {
  const event = { node: 1, boot: 2, seq: 3, after: 0, values: [1, 2] };
  const body = pack(event);
  t.like(decodeChannelEvent(body), { seq: 3, count: 2, sender: null });
  for (let length = 0; length < body.length; length += 1)
    t.is(decodeChannelEvent(body.subarray(0, length)), null);
  for (const damage of [{ values: 'ab' }, { after: -1 }, { boot: undefined }])
    t.is(decodeChannelEvent(pack({ ...event, ...damage })), null);
});
