import test from 'ava';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import { ALICE, BOB, createNodeFixture, get, put, REQ } from '../../unit/streams/node-fixture.ts';

type Reply = { id: number; code?: string; lease: number; jobs: { id: number }[] };

const JOB = Buffer.alloc(600_000);
const IDS = [1, 2, 3, 4, 5, 6];

/** Returns a leader with a lease, and with one large job for each of `jobIds`. */
async function createLeader(jobIds: readonly number[]) {
  const node = createNodeFixture({ configuration: { version: 5 }, pendingRequests: 1000 });
  await node.becomeLeader();
  const call = async (op: string, args: Record<string, unknown>) =>
    (await node.request(BOB, encodeRequest(1, op, args)))[0] as Reply;
  const publish = () => call('queue.publish', { queue: 'q', values: [JOB] });
  const { lease } = await call('lease.grant', { ttl: 60_000 });
  for (const _ of jobIds) await publish();
  const take = (id: number, wait = 0) =>
    encodeRequest(id, 'queue.take', { queue: 'q', lease, wait });
  /** Calls `onRead` whenever the node reads the jobs of a claim. */
  const watchClaims = (onRead: () => void): void => {
    const queues = node.stateMachine.queues as NonNullable<typeof node.stateMachine.queues>;
    const { readClaim } = queues;
    queues.readClaim = (...args) => {
      onRead();
      return readClaim(...args);
    };
  };
  return { ...node, call, publish, take, watchClaims };
}

test('takes that are applied together read about 1 MiB of jobs per turn, in order', async (t) => {
  const node = await createLeader(IDS);
  let reads = 0;
  node.watchClaims(() => reads++);
  node.network.fromClients.push({ client: ALICE, frames: IDS.map((id) => node.take(id)) });
  const readsByTurn: number[] = [];
  for (let turn = 0; turn < 20; turn++) {
    await new Promise(setImmediate);
    node.clock.runDeferred();
    if (reads > 0) readsByTurn.push(reads);
    reads = 0;
  }
  t.deepEqual(readsByTurn, [2, 2, 2]);
  t.like(
    node.network.takeReplies(),
    IDS.map((id) => ({ id, jobs: [{ id, attempt: 1 }] })),
  );
});

test('a damaged database stops the node when the jobs are read in a later turn', async (t) => {
  const node = await createLeader(IDS);
  const damage = new StorageError('CORRUPT', 'the database is damaged');
  let reads = 0;
  node.watchClaims(() => {
    if (++reads === 3) throw damage;
  });
  await node.request(ALICE, ...IDS.map((id) => node.take(id)));
  t.deepEqual(node.exitReasons, [damage]);
});

test('a waiting take claims no job once its client has stopped reading', async (t) => {
  const node = await createLeader([]);
  await node.request(ALICE, node.take(1, 60_000));
  node.network.unreadBytesMax = JOB.length;
  node.network.toClient(ALICE, [encodeRequest(2, 'unread', { JOB })]);
  const publish = encodeRequest(3, 'queue.publish', { queue: 'q', values: [JOB] });
  node.network.fromClients.push({ client: BOB, frames: [publish] });
  await node.settle();
  node.network.replies.shift();
  const replies = node.network.takeReplies() as Reply[];
  t.is(replies.find(({ id }) => id === 1)?.code, 'BUSY');
  t.like(await node.call('queue.info', { queue: 'q' }), { ready: 1, running: 0 });
});

test('the replies that REQ sockets hold back behind waiting takes have one limit', async (t) => {
  const node = await createLeader([]);
  await node.request(BOB, put(1, { value: JOB }));
  const gets = Array.from({ length: 40 }, (_, i) => get(i + 2));
  for (let i = 0; i < 4; i++) {
    const client = { ...REQ, route: Buffer.from(`${i}`) };
    await node.request(client, node.take(1, 100), ...gets);
    for (let turn = 0; turn < 3; turn++) await node.settle();
  }
  t.like(await node.request(REQ, get(1)), [{ ok: true }], 'a lone request is still served');
  await node.advance(100);
  const replies = node.network.takeReplies() as Reply[];
  const rejected = replies.filter(({ code }) => code === 'BUSY');
  t.deepEqual([replies.length, rejected.length], [164, 160 - Math.ceil((64 << 20) / JOB.length)]);
  t.like(await node.request(REQ, get(1), get(2)), [{ ok: true }, { ok: true }]);
});
