import test from 'ava';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { ALICE, BOB, createNodeFixture, get, put, REQ } from '../../unit/streams/node-fixture.ts';

const VALUE = Buffer.alloc(600_000);
const IDS = [1, 2, 3, 4, 5, 6, 7, 8];

/** Returns a leader that stores a large value, and on which four such values are the limit. */
async function createLeader(isThreaded: boolean) {
  const node = createNodeFixture({ isThreaded });
  await node.becomeLeader();
  await node.request(ALICE, put(1, { value: VALUE }));
  node.network.unreadBytesMax = 4 * VALUE.length;
  return node;
}

function toCodes(replies: readonly unknown[]): string {
  return replies.map((reply) => (reply as { code?: string }).code ?? 'ok').join(' ');
}

for (const isThreaded of [false, true]) {
  const runtime = isThreaded ? 'threaded' : 'async';

  test(`${runtime}: accepted reads get BUSY once the client has too much unread`, async (t) => {
    const node = await createLeader(isThreaded);
    for (const client of [ALICE, REQ]) {
      for (const args of [{}, { read: 'stale' }]) {
        const replies = await node.request(client, ...IDS.map((id) => get(id, args)));
        t.is(toCodes(replies), 'ok ok ok ok BUSY BUSY BUSY BUSY');
      }
    }
  });

  test(`${runtime}: a large result is rejected if only small ones have room`, async (t) => {
    const node = await createLeader(isThreaded);
    await node.request(BOB, put(1, { key: 'small' }));
    node.network.resultBytesMax = VALUE.length - 1;
    for (const args of [{}, { read: 'stale' }]) {
      const gets = ['small', 'k', 'small'].map((key, id) => get(id, { key, ...args }));
      t.is(toCodes(await node.request(ALICE, ...gets)), 'ok BUSY ok');
    }
  });

  test(`${runtime}: accepted writes lose their large results beyond the limit`, async (t) => {
    const node = await createLeader(isThreaded);
    const args = { key: 'k', expect: { absent: true }, value: 1 };
    const writes = IDS.map((id) => encodeRequest(id, 'cas', args));
    const replies = await node.request(ALICE, ...writes, put(9));
    t.is(toCodes(replies), 'ok ok ok ok TIMEOUT TIMEOUT TIMEOUT TIMEOUT ok');
    t.like(replies[4], { id: 5, outcome: 'unknown' });
  });

  test(`${runtime}: the write of a slow client is rejected, and others are served`, async (t) => {
    const node = await createLeader(isThreaded);
    node.network.fromClients.push({ client: ALICE, frames: IDS.slice(0, 4).map((id) => get(id)) });
    await node.settle();
    node.network.fromClients.push({ client: ALICE, frames: [put(5)] });
    const replies = await node.request(BOB, get(6));
    t.is(toCodes(replies), 'ok ok ok ok BUSY ok');
    t.like(replies.slice(4), [
      { id: 5, outcome: 'rejected' },
      { id: 6, rev: 1 },
    ]);
  });
}

test('a flood of large requests gets one reply each, or one per message of many', async (t) => {
  const node = createNodeFixture();
  await node.becomeLeader();
  const padding = Buffer.alloc(1 << 20);
  const ids = Array.from({ length: 70 }, (_, i) => i + 1);
  for (const id of ids)
    node.network.fromClients.push({ client: BOB, frames: [get(id, { padding })] });
  node.network.fromClients.push({ client: BOB, frames: [Buffer.concat([get(71), get(72)])] });
  node.network.fromClients.push({ client: BOB, frames: ids.map((id) => get(100 + id)) });
  for (let i = 0; i < 5; i++) await node.settle();
  const replies = node.network.takeReplies() as { id: number | null; code: string }[];
  const sorted = replies.map(({ id }) => id).sort((a, b) => Number(a) - Number(b));
  t.deepEqual(sorted, [null, ...ids, 71, 72]);
  t.like(
    replies.find(({ id }) => id === 72),
    { code: 'BUSY', outcome: 'rejected' },
  );
  t.like(
    replies.find(({ id }) => id === null),
    { code: 'BUSY', outcome: 'rejected' },
  );
});
