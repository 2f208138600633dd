import test from 'ava';
import {
  MULTI_FRAME_BYTES_MAX,
  packFrames,
  splitMaps,
} from '../../../lib/protocol/client/multi-request.ts';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { ALICE, createNodeFixture, get, put, REQ } from '../streams/node-fixture.ts';

const toHex = (maps: readonly Uint8Array[]): readonly string[] =>
  maps.map((map) => Buffer.from(map).toString('hex'));

const SMALL = put(1);
const LARGE = encodeRequest(2, 'put', { key: 'a', value: 'x'.repeat(MULTI_FRAME_BYTES_MAX) });

const CASES: readonly (readonly [string, readonly Buffer[], number])[] = [
  ['no maps', [], 0],
  ['a single map', [SMALL], 1],
  ['several maps', [SMALL, encodeRequest(70_000, 'get', { key: 'b' }), SMALL], 1],
  ['a large map between small ones', [SMALL, LARGE, SMALL, SMALL], 3],
  ['more maps than fit in a frame', Array.from({ length: 5000 }, () => SMALL), 2],
];

for (const [label, maps, frameCount] of CASES) {
  test(`packFrames and splitMaps round-trip ${label} in ${frameCount} ${frameCount === 1 ? 'frame' : 'frames'}`, (t) => {
    const packed = packFrames(maps);
    t.is(packed.length, frameCount);
    t.deepEqual(toHex(packed.flatMap(splitMaps)), toHex(maps));
  });
}

for (const [label, tail] of [
  ['a newline', Buffer.from('\n')],
  ['a truncated map', SMALL.subarray(0, -1)],
  ['invalid msgpack', Buffer.from([0xc1])],
] as const) {
  test(`a frame is rejected as a whole if ${label} follows its requests`, async (t) => {
    const { request, becomeLeader, running, stateMachine } = createNodeFixture();
    await becomeLeader();
    const replies = await request(ALICE, Buffer.concat([SMALL, SMALL, tail]));
    t.like(replies, [{ id: null, code: 'BAD_REQUEST', outcome: 'rejected' }]);
    t.is(stateMachine.rev, 0);
    running.stop();
  });
}

for (const client of [ALICE, REQ]) {
  test(`client ${client.route} gets one frame of replies for a multi-request frame`, async (t) => {
    const sent: unknown[] = [];
    const { request, becomeLeader, running, network } = createNodeFixture();
    await becomeLeader();
    network.toClient = (to, frames) => void sent.push([to.route, frames.length]);
    await request(client, Buffer.concat([put(1), put(2)]));
    t.deepEqual(sent, [[client.route, 1]]);
    running.stop();
  });
}

test('large replies to one multi-request frame are split into frames of bounded size', async (t) => {
  const sizes: number[] = [];
  const { request, becomeLeader, running, network } = createNodeFixture();
  await becomeLeader();
  await request(ALICE, put(1, { value: 'x'.repeat(10_000) }));
  network.toClient = (_, frames) => void sizes.push(...frames.map(({ length }) => length));
  await request(ALICE, Buffer.concat(Array.from({ length: 50 }, (_, id) => get(id))));
  const total = sizes.reduce((sum, size) => sum + size, 0);
  t.true(total > 500_000 && total < 505_000);
  t.true(Math.max(...sizes) <= MULTI_FRAME_BYTES_MAX);
  t.true(sizes.length < 20);
  running.stop();
});

for (const client of [ALICE, REQ]) {
  test(`client ${client.route} gets one frame per reply if it sends one frame per request`, async (t) => {
    const mapCounts: number[] = [];
    const { request, becomeLeader, running, network } = createNodeFixture();
    await becomeLeader();
    network.toClient = (_, frames) =>
      void mapCounts.push(...frames.map((it) => splitMaps(it).length));
    await request(client, put(1), put(2), get(3), get(4));
    t.deepEqual(mapCounts, [1, 1, 1, 1]);
    running.stop();
  });
}

test('a truncated request is not completed by the next frame of its message', async (t) => {
  const { request, becomeLeader, running, stateMachine } = createNodeFixture();
  await becomeLeader();
  const replies = await request(ALICE, SMALL.subarray(0, -1), SMALL.subarray(-1), put(2));
  t.like(replies, [{ code: 'BAD_REQUEST' }, { code: 'BAD_REQUEST' }, { id: 2, ok: true }]);
  t.is(stateMachine.rev, 1);
  running.stop();
});
