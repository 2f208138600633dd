import test, { type ExecutionContext } from 'ava';
import { decodeReply, encodeReply, encodeRequest } from '../../../lib/protocol/client/request.ts';
import {
  encodeForward,
  encodeForwardReply,
  encodePeerMessage,
} from '../../../lib/protocol/peer/envelope.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import {
  ALICE,
  append,
  BOB,
  createNodeFixture,
  get,
  identityOf,
  member,
  put,
  REQ,
} from '../../unit/streams/node-fixture.ts';

type Node = ReturnType<typeof createNodeFixture>;

/**
 * Declares a test for each runtime: with the client service in the Raft thread, and in a worker.
 */
function testBothRuntimes(
  title: string,
  body: (t: ExecutionContext, node: Node) => Promise<void>,
  options: Parameters<typeof createNodeFixture>[0] = {},
): void {
  for (const isThreaded of [false, true]) {
    test(`${isThreaded ? 'two threads' : 'one thread'}: ${title}`, async (t) => {
      const node = createNodeFixture({ ...options, isThreaded });
      await node.settle();
      await body(t, node);
      node.running.stop();
    });
  }
}

const LOG_START = { index: 0, term: 0 };
const FIRST_ENTRY = { index: 1, term: 1 };

/** Makes the node a follower of node 2 in term 1, with the first entry committed. */
async function becomeFollower({ peers, settle }: Node): Promise<void> {
  peers.send(2, append(1, LOG_START, [put(0)], 0));
  await settle();
  peers.send(2, append(1, FIRST_ENTRY, [], 1));
  peers.leader = { id: 2, term: 1 };
  await settle();
}

/** Asserts that the replies match `expected` one for one. */
function assertReplies(
  t: ExecutionContext,
  actual: readonly unknown[],
  expected: readonly object[],
): void {
  t.is(actual.length, expected.length);
  for (const [i, reply] of expected.entries()) t.like(actual[i], reply);
}

/** `rejected` and `unknown` build the expected error replies for those outcomes. */
const rejected = (code: string, ...ids: readonly (number | null)[]) =>
  ids.map((id) => ({ id, ok: false, code, outcome: 'rejected' }));
const unknown = (code: string, ...ids: readonly number[]) =>
  ids.map((id) => ({ id, ok: false, code, outcome: 'unknown' }));

testBothRuntimes(
  'writes from one message are replied to in one message, once a majority has them',
  async (t, node) => {
    const { becomeLeader, request, peers, network, advance } = node;
    await becomeLeader();
    peers.isResponding = false;
    t.deepEqual(await request(ALICE, put(1), put(2)), []);
    await request(BOB, put(3));
    peers.isResponding = true;
    await advance(100);
    t.deepEqual(
      network.replies.map(({ client, frames }) => `${client.route} ${frames.length}`),
      ['alice 2', 'bob 1'],
    );
    assertReplies(t, network.takeReplies(), [
      { id: 1, ok: true, rev: 1 },
      { id: 2, ok: true, rev: 2 },
      { id: 3, ok: true, rev: 3 },
    ]);
  },
);

testBothRuntimes(
  'a REQ client gets one reply message per request message, once all replies are ready',
  async (t, node) => {
    const { becomeLeader, request, peers, network, advance } = node;
    await becomeLeader();
    peers.isResponding = false;
    t.deepEqual(await request(REQ, put(1), get(2, { read: 'stale' })), []);
    peers.isResponding = true;
    await advance(100);
    t.deepEqual(
      network.replies.map(({ frames }) => frames.length),
      [2],
    );
  },
);

const MANY_READS = Array.from({ length: 3100 }, (_, id) => get(id, { read: 'stale' }));

testBothRuntimes(
  'a REQ client gets one reply message for a message that is admitted in parts',
  async (t, { becomeLeader, network, settle }) => {
    await becomeLeader();
    network.fromClients.push({ client: REQ, frames: MANY_READS });
    await settle();
    t.deepEqual(
      network.replies.map(({ frames }) => frames.length),
      [MANY_READS.length],
    );
  },
);

test('the remaining parts of a message are rejected once the term has changed', async (t) => {
  const node = createNodeFixture({ pendingRequests: MANY_READS.length });
  await becomeFollower(node);
  node.network.fromClients.push({ client: ALICE, frames: MANY_READS });
  for (let i = 0; i < 12 && node.network.replies.length === 0; i += 1) {
    await new Promise(setImmediate);
    node.clock.runDeferred();
  }
  node.peers.send(3, append(2, FIRST_ENTRY, [], 1));
  await node.settle();
  const replies = node.network.takeReplies();
  t.is(replies.length, MANY_READS.length);
  assertReplies(t, [replies[0], replies.at(-1)], [{ ok: true }, ...rejected('NO_LEADER', 3099)]);
  node.running.stop();
});

testBothRuntimes(
  'invalid requests are rejected without affecting a valid request in the same message',
  async (t, node) => {
    const { becomeLeader, request } = node;
    await becomeLeader();
    const replies = await request(
      ALICE,
      Buffer.from([0xc1]),
      encodeRequest(2, 'levitate', {}),
      encodeRequest(3, 'put', {}),
      put(4, { session: 1, seq: 1 }),
      encodeRequest(5, 'transfer', { to: 'n2' }),
      encodeRequest(6, 'transfer', { too: 2 }),
      encodeRequest(7, 'member.add', { node: { ...member(4), peer: 'tcp://*:1' } }),
      put(8),
    );
    const byId = new Map(
      (replies as { id: number | null; ok: boolean; code?: string }[]).map((reply) => [
        reply.id,
        reply,
      ]),
    );
    t.deepEqual(
      [null, 2, 3, 4, 5, 6, 7, 8].map((id) => byId.get(id)?.code),
      [
        'BAD_REQUEST',
        'UNKNOWN_OP',
        'BAD_REQUEST',
        'SESSION_EXPIRED',
        'BAD_REQUEST',
        'BAD_REQUEST',
        'BAD_REQUEST',
        undefined,
      ],
    );
    t.true(byId.get(8)?.ok);
  },
);

testBothRuntimes(
  'a write that times out has the outcome unknown, and its late result is not sent',
  async (t, node) => {
    const { becomeLeader, request, peers, advance, network } = node;
    await becomeLeader();
    peers.isResponding = false;
    await request(ALICE, put(1, { timeout: 100 }), put(2, { timeout: 5000 }));
    await advance(150);
    assertReplies(t, network.takeReplies(), unknown('TIMEOUT', 1));
    peers.isResponding = true;
    await advance(100);
    assertReplies(t, network.takeReplies(), [{ id: 2, ok: true }]);
  },
);

testBothRuntimes(
  'a deposed leader fails uncommitted writes as unknown, and ignores the entries that replace them',
  async (t, node) => {
    const { becomeLeader, request, peers, settle, network, getStatus } = node;
    await becomeLeader();
    peers.isResponding = false;
    await request(ALICE, put(1));
    const { last, term } = getStatus();
    const before = { index: last - 1, term };
    peers.send(2, append(term + 1, before, [put(9), put(9)], last - 1));
    await settle();
    assertReplies(t, network.takeReplies(), unknown('LEADERSHIP_LOST', 1));
    peers.send(2, append(term + 1, { index: last + 1, term: term + 1 }, [], last + 1));
    await settle();
    t.is(getStatus().commit, last + 1);
    t.deepEqual(network.takeReplies(), []);
  },
);

testBothRuntimes(
  'a linearizable read waits for a majority to confirm the leader, and a stale read does not',
  async (t, node) => {
    const { becomeLeader, request, peers, advance, network } = node;
    await becomeLeader();
    await request(ALICE, put(1));
    peers.isResponding = false;
    assertReplies(t, await request(ALICE, get(2), get(3, { read: 'stale' })), [
      { id: 3, value: 1 },
    ]);
    peers.isResponding = true;
    await advance(100);
    assertReplies(t, network.takeReplies(), [{ id: 2, value: 1 }]);
  },
);

testBothRuntimes(
  'each write in a multi-request frame gets its own outcome when only some are admitted or committed',
  async (t, node) => {
    const { becomeLeader, request, peers, settle, network, getStatus, advance } = node;
    await becomeLeader();
    peers.isResponding = false;
    const writes = [1, 2, 3, 4].map((id) => put(id));
    assertReplies(t, await request(ALICE, Buffer.concat(writes)), rejected('BUSY', 4));
    const { last, term } = getStatus();
    const matched = {
      kind: 'AppendEntriesReply',
      term,
      result: 'matched',
      index: last - 2,
    } as const;
    peers.send(2, matched);
    await settle();
    assertReplies(t, network.takeReplies(), [{ id: 1, ok: true, rev: 1, index: last - 2 }]);
    peers.send(2, append(term + 1, { index: last - 2, term }, [put(9)], last - 1));
    await settle();
    assertReplies(t, network.takeReplies(), unknown('LEADERSHIP_LOST', 2, 3));
    peers.isResponding = true;
    await advance(2000);
    await becomeLeader();
    assertReplies(t, await request(ALICE, Buffer.concat([put(5), put(6)])), [
      { id: 5, ok: true, rev: 3 },
      { id: 6, ok: true, rev: 4 },
    ]);
  },
  { pendingRequests: 3 },
);

testBothRuntimes(
  'a node that is at its limit of pending requests still admits a renewal',
  async (t, { peers, request, becomeLeader }) => {
    await becomeLeader();
    peers.isResponding = false;
    const keep = encodeRequest(3, 'lease.keep', { lease: 9 });
    assertReplies(t, await request(ALICE, put(1), put(2), keep), [{ id: 2, code: 'BUSY' }]);
  },
  { pendingRequests: 1 },
);

testBothRuntimes(
  'retried session writes in a multi-request frame take effect once and return the first result',
  async (t, node) => {
    const { becomeLeader, request } = node;
    await becomeLeader();
    const [{ session } = {}] = (await request(ALICE, encodeRequest(1, 'session.open', {}))) as {
      session?: number;
    }[];
    const writes = (from: number) =>
      Buffer.concat([1, 2, 3].map((seq) => put(from + seq, { session, seq: from + seq })));
    const first = (await request(ALICE, writes(0))) as { rev: number; index: number }[];
    t.deepEqual(
      first.map(({ rev }) => rev),
      [1, 2, 3],
    );
    const retried = (await request(ALICE, writes(1))) as typeof first;
    t.deepEqual(retried.slice(0, 2), first.slice(1));
    t.is(retried[2]?.rev, 4);
  },
  { configuration: { version: 3, history: 7 } },
);

testBothRuntimes(
  'reads in a multi-request frame report both existing and missing keys',
  async (t, node) => {
    const { becomeLeader, request } = node;
    await becomeLeader();
    await request(ALICE, put(1));
    const reads = [get(2), get(3, { key: 'none' }), get(4, { read: 'stale' }), get(5)];
    const replies = (await request(ALICE, Buffer.concat(reads))) as { id: number }[];
    const found = { found: true, value: 1, rev: 1, created: 1, version: 1, at: 1 };
    t.deepEqual(
      replies.sort((a, b) => a.id - b.id),
      [
        { id: 2, ok: true, ...found },
        { id: 3, ok: true, found: false, at: 1 },
        { id: 4, ok: true, ...found },
        { id: 5, ok: true, ...found },
      ],
    );
  },
);

testBothRuntimes(
  'large replies are spread over several event loop iterations, and none is lost',
  async (t, node) => {
    const { becomeLeader, request, network, clock } = node;
    await becomeLeader();
    const value = 'x'.repeat(600_000);
    await request(ALICE, put(0, { value }));
    const reads = [1, 2, 3, 4, 5].map((id) => get(id, id % 2 === 0 ? { read: 'stale' } : {}));
    network.fromClients.push({ client: ALICE, frames: [Buffer.concat(reads)] });
    const perIteration: number[] = [];
    for (let i = 0; i < 20; i += 1) {
      await new Promise(setImmediate);
      clock.runDeferred();
      perIteration.push(network.takeReplies().length);
    }
    t.is(
      perIteration.reduce((sum, replies) => sum + replies, 0),
      reads.length,
    );
    t.is(Math.max(...perIteration), 2, 'an iteration ends with the reply that reaches 1 MiB');
  },
);

testBothRuntimes('slow reads are spread over several event loop iterations', async (t, node) => {
  const { becomeLeader, network, clock, stateMachine } = node;
  await becomeLeader();
  stateMachine.read = () => {
    clock.advance(4);
    return { ok: true };
  };
  const reads = [1, 2, 3, 4, 5, 6, 7].map((id) => get(id, { read: 'stale' }));
  network.fromClients.push({ client: ALICE, frames: [Buffer.concat(reads)] });
  const perIteration: number[] = [];
  for (let i = 0; i < 20; i += 1) {
    await new Promise(setImmediate);
    clock.runDeferred();
    perIteration.push(network.takeReplies().length);
  }
  t.deepEqual(perIteration.filter(Boolean), [3, 3, 1]);
});

testBothRuntimes(
  'requests are rejected with NO_LEADER when no leader is known',
  async (t, { request }) => {
    assertReplies(t, await request(ALICE, put(1), get(2)), rejected('NO_LEADER', 1, 2));
  },
);

testBothRuntimes('a follower serves status and members itself', async (t, node) => {
  await becomeFollower(node);
  const replies = await node.request(
    ALICE,
    encodeRequest(1, 'status', {}),
    encodeRequest(2, 'members', {}),
  );
  assertReplies(t, replies, [
    { id: 1, ok: true, node: 1, cluster: 'test', leader: 2, term: 1, version: '1.2.3' },
    { id: 2, ok: true, joint: false, members: [{ id: 1, role: 'voter' }, { id: 2 }, { id: 3 }] },
  ]);
});

testBothRuntimes(
  'a follower forwards writes in one message and relays each reply from the leader once',
  async (t, node) => {
    await becomeFollower(node);
    const { request, peers, receive, network } = node;
    t.deepEqual(await request(ALICE, put(1), put(2)), []);
    const [forward, ...others] = peers.drain(2, 'Forward');
    t.deepEqual(
      forward?.items.map(({ frame }) => Buffer.from(frame)),
      [put(1), put(2)],
    );
    t.is(others.length, 0);
    const replyItems = (forward?.items ?? []).map(({ internalId }) => {
      return { internalId, frame: encodeReply(internalId, { ok: true, rev: 7 }) };
    });
    const relayed = [1, 2].map((id) => ({ id, rev: 7 }));
    for (const [from, expected] of [
      [3, []], // Nothing was forwarded to node 3.
      [2, relayed],
      [2, []], // Duplicate replies are dropped.
    ] as const) {
      for (const frames of encodeForwardReply(replyItems, 1, identityOf(from)))
        await receive(frames);
      assertReplies(t, network.takeReplies(), expected);
    }
  },
);

testBothRuntimes(
  'a request that cannot be forwarded is rejected with NO_LEADER or BUSY',
  async (t, node) => {
    await becomeFollower(node);
    const { request, network, settle } = node;
    network.unreachable.add(2);
    assertReplies(t, await request(ALICE, put(1), get(2)), rejected('NO_LEADER', 1, 2));
    network.links.push({ peer: 2, up: true });
    await settle();
    assertReplies(t, await request(ALICE, put(3), get(4)), rejected('BUSY', 3, 4));
  },
);

testBothRuntimes(
  'when the link to the leader goes down, forwarded writes are unknown and reads are rejected',
  async (t, node) => {
    await becomeFollower(node);
    const { request, network, settle } = node;
    await request(ALICE, put(1), get(2));
    network.links.push({ peer: 3, up: false });
    await settle();
    t.deepEqual(network.takeReplies(), []);
    network.links.push({ peer: 2, up: false });
    await settle();
    assertReplies(t, network.takeReplies(), [
      { id: 1, outcome: 'unknown' },
      { id: 2, outcome: 'rejected' },
    ]);
  },
);

testBothRuntimes(
  'a leader replies to forwarded requests, and retries if the link is down or full',
  async (t, node) => {
    const { becomeLeader, receive, advance, peers, network, settle } = node;
    await becomeLeader();
    const forward = encodeForward(
      [put(1), put(2)].map((frame, i) => ({ internalId: 70 + i, frame })),
      1,
      identityOf(3),
    );
    for (const frames of forward) await receive(frames);
    const [reply, ...others] = peers.drain(3, 'ForwardReply');
    t.deepEqual([reply?.items.map(({ internalId }) => internalId), others.length], [[70, 71], 0]);

    network.unreachable.add(3);
    for (const frames of forward) await receive(frames);
    network.unreachable.delete(3);
    network.links.push({ peer: 3, up: true });
    await settle();
    t.is(peers.drain(3, 'ForwardReply').length, 1);

    // The link is up but temporarily full.
    network.unreachable.add(3);
    for (const frames of forward) await receive(frames);
    await advance(100);
    network.unreachable.delete(3);
    await advance(100);
    t.is(peers.drain(3, 'ForwardReply').length, 1);
  },
);

testBothRuntimes(
  'each forwarded request is replied to under its own internal ID in a mixed batch',
  async (t, node) => {
    const { becomeLeader, receive, peers, advance } = node;
    await becomeLeader();
    const frames = [
      put(1),
      put(2),
      encodeRequest(3, 'levitate', {}),
      put(4),
      put(5),
      get(6),
      get(7),
    ];
    const items = frames.map((frame, i) => ({ internalId: i < 4 ? 70 + i : 90 + i, frame }));
    for (const message of encodeForward(items, 1, identityOf(3))) await receive(message);
    await advance(100);
    const replyItems = peers.drain(3, 'ForwardReply').flatMap((reply) => reply.items);
    const replies = replyItems.map(({ internalId, frame }) => {
      const decoded = decodeReply(frame);
      return { internalId, id: typeof decoded === 'string' ? decoded : decoded.id };
    });
    t.deepEqual(
      replies.sort((a, b) => a.internalId - b.internalId),
      items.map(({ internalId }, i) => ({ internalId, id: i + 1 })),
    );
  },
);

testBothRuntimes(
  'a follower rejects a forwarded request instead of forwarding it again',
  async (t, node) => {
    await becomeFollower(node);
    const { receive, peers } = node;
    for (const frames of encodeForward([{ internalId: 70, frame: put(1) }], 1, identityOf(3))) {
      await receive(frames);
    }
    t.is(peers.drain(2, 'Forward').length, 0);
    t.is(peers.drain(3, 'ForwardReply').length, 1);
  },
);

testBothRuntimes(
  'a follower sends one ReadIndex per batch of reads and serves the reads itself',
  async (t, node) => {
    await becomeFollower(node);
    const { request, peers, receive, network, settle } = node;
    t.deepEqual(await request(ALICE, get(1), get(2), get(3, { read: 'lease' })), []);
    const [round, lease, ...others] = peers.drain(2, 'ReadIndex');
    t.deepEqual([round?.byLease, lease?.byLease, others.length], [false, true, 0]);
    const internalId = round?.internalId ?? 0;
    await receive(encodePeerMessage('ReadIndexReply', { internalId, index: 1 }, 1, identityOf(3)));
    t.deepEqual(network.takeReplies(), [], 'a reply from another node is ignored');
    await receive(encodePeerMessage('ReadIndexReply', { internalId, index: 2 }, 1, identityOf(2)));
    t.deepEqual(network.takeReplies(), [], 'the reads wait until the index is applied');
    peers.send(2, append(1, FIRST_ENTRY, [put(5)], 2));
    await settle();
    assertReplies(t, network.takeReplies(), [
      { id: 1, value: 5 },
      { id: 2, value: 5 },
    ]);
    await receive(encodePeerMessage('ReadIndexReply', { internalId, index: 2 }, 1, identityOf(2)));
    t.deepEqual(network.takeReplies(), [], 'a duplicate reply is ignored');
    await receive(
      encodePeerMessage(
        'ReadIndexReply',
        { internalId: lease?.internalId ?? 0, index: null },
        1,
        identityOf(2),
      ),
    );
    // Node 2 cannot confirm its leadership.
    assertReplies(t, network.takeReplies(), rejected('NO_LEADER', 3));
  },
);

testBothRuntimes(
  'reads waiting for a ReadIndex reply are rejected when the leader changes',
  async (t, node) => {
    await becomeFollower(node);
    const { request, peers, receive, network, settle } = node;
    await request(ALICE, get(1));
    const [sent] = peers.drain(2, 'ReadIndex');
    peers.send(3, append(2, FIRST_ENTRY, [put(5)], 1));
    await settle();
    assertReplies(t, network.takeReplies(), [{ id: 1, code: 'NOT_LEADER', leader: { id: 3 } }]);
    await receive(
      encodePeerMessage(
        'ReadIndexReply',
        { internalId: sent?.internalId ?? 0, index: 0 },
        1,
        identityOf(2),
      ),
    );
    t.deepEqual(network.takeReplies(), []);
  },
);

testBothRuntimes(
  'a read delayed by the local disk is forwarded to the leader, while a stale read keeps waiting',
  async (t, node) => {
    await becomeFollower(node);
    const { request, peers, receive, network, advance, settle } = node;
    await request(ALICE, get(1), get(2, { read: 'stale', atLeast: 2 }), get(3, { timeout: 100 }));
    const [sent] = peers.drain(2, 'ReadIndex');
    await receive(
      encodePeerMessage(
        'ReadIndexReply',
        { internalId: sent?.internalId ?? 0, index: 2 },
        1,
        identityOf(2),
      ),
    );
    await advance(150);
    assertReplies(t, network.takeReplies(), [{ id: 3, code: 'TIMEOUT' }]);
    t.is(peers.drain(2, 'Forward').length, 0);
    await advance(150);
    t.is(peers.drain(2, 'Forward')[0]?.items.length, 1);
    peers.send(2, append(1, FIRST_ENTRY, [put(5)], 2));
    await settle();
    assertReplies(t, network.takeReplies(), [{ id: 2, value: 5 }]);
  },
);

testBothRuntimes(
  'a node replies to ReadIndex with its commit index as leader, and with null otherwise',
  async (t, node) => {
    const { becomeLeader, receive, peers, getStatus, settle } = node;
    const readIndex = {
      kind: 'ReadIndex',
      from: 2,
      incarnation: 22,
      internalId: 70,
      byLease: false,
    } as const;
    await receive(encodePeerMessage('ReadIndex', readIndex, 1, identityOf(2)));
    t.like(peers.drain(2, 'ReadIndexReply')[0], { internalId: 70, index: null });
    await becomeLeader();
    await receive(
      encodePeerMessage('ReadIndex', { ...readIndex, internalId: 71 }, 1, identityOf(2)),
    );
    await settle();
    t.like(peers.drain(2, 'ReadIndexReply')[0], { internalId: 71, index: getStatus().commit });
  },
);

/** Makes `peer` win the election that a leadership transfer starts. */
async function completeTransfer(peer: number, { peers, getStatus, settle }: Node): Promise<void> {
  const { term, last } = getStatus();
  const lastEntry = { index: last, term };
  peers.send(peer, { kind: 'RequestVote', term: term + 1, last: lastEntry, isTransfer: true });
  await settle();
  peers.send(peer, append(term + 1, lastEntry, [put(0)], last));
  await settle();
}

testBothRuntimes(
  'a transfer is replied to once the target is the leader, and writes are rejected until then',
  async (t, node) => {
    const { becomeLeader, request, network, trace } = node;
    await becomeLeader();
    assertReplies(t, await request(ALICE, encodeRequest(1, 'transfer', { to: 2 })), []);
    t.true(trace.includes('to 2: TimeoutNow'));
    assertReplies(t, await request(ALICE, put(2)), rejected('TRANSFERRING', 2));
    await completeTransfer(2, node);
    assertReplies(t, network.takeReplies(), [{ id: 1, ok: true, leader: 2 }]);
  },
);

testBothRuntimes(
  'a transfer to a non-member or a lagging node is rejected, and a stalled one is unknown',
  async (t, node) => {
    const { becomeLeader, request, peers, advance, network } = node;
    await becomeLeader();
    assertReplies(
      t,
      await request(ALICE, encodeRequest(1, 'transfer', { to: 9 })),
      rejected('NOT_A_MEMBER', 1),
    );
    await request(ALICE, encodeRequest(2, 'transfer', {}));
    await advance(1000);
    assertReplies(t, network.takeReplies(), unknown('TIMEOUT', 2));
    // Node 3 falls behind.
    peers.silent.add(3);
    assertReplies(t, await request(ALICE, put(3)), [{ id: 3, ok: true }]);
    await request(ALICE, encodeRequest(4, 'transfer', { to: 3 }));
    await advance(1000);
    assertReplies(t, network.takeReplies(), rejected('NOT_READY', 4));
  },
);

testBothRuntimes(
  'a leader that shuts down transfers leadership, rejects new requests and drains pending ones',
  async (t, node) => {
    const {
      becomeLeader,
      request,
      shutdown,
      peers,
      advance,
      network,
      exitReasons,
      receive,
      trace,
    } = node;
    await becomeLeader();
    network.links.push({ peer: 2, up: true });
    peers.isResponding = false;
    await request(ALICE, put(1));
    shutdown();
    await node.settle();
    assertReplies(t, await request(ALICE, put(2)), rejected('SHUTTING_DOWN', 2));
    // Forwarded requests do not get SHUTTING_DOWN during the transfer.
    for (const frames of encodeForward([{ internalId: 7, frame: put(3) }], 1, identityOf(3))) {
      await receive(frames);
    }
    peers.isResponding = true;
    await advance(100);
    assertReplies(t, network.takeReplies(), [{ id: 1, ok: true }]);
    t.true(trace.some((line) => /to \d: TimeoutNow/.test(line)));
    t.deepEqual(exitReasons, []);
    await completeTransfer(2, node);
    await advance(500);
    t.deepEqual(exitReasons, ['complete']);
  },
);

testBothRuntimes(
  'a node that shuts down fails its pending requests and stops after the drain timeout',
  async (t, node) => {
    await becomeFollower(node);
    const { request, shutdown, advance, network, exitReasons } = node;
    await request(ALICE, put(1), get(2));
    shutdown();
    await advance(1000);
    t.deepEqual([network.takeReplies(), exitReasons], [[], []]);
    await advance(1500);
    assertReplies(t, network.takeReplies(), [
      { id: 1, outcome: 'unknown' },
      { id: 2, outcome: 'rejected' },
    ]);
    t.deepEqual(exitReasons, ['complete']);
  },
);

testBothRuntimes(
  'a node that has stopped rejects requests until its socket closes',
  async (t, node) => {
    await becomeFollower(node);
    node.shutdown();
    await node.advance(100);
    t.deepEqual(node.exitReasons, ['complete']);
    const ids = Array.from({ length: 100 }, (_, i) => i + 1);
    assertReplies(
      t,
      await node.request(ALICE, ...ids.map((id) => put(id))),
      rejected('SHUTTING_DOWN', ...ids),
    );
    assertReplies(
      t,
      await node.request(REQ, encodeRequest(1, 'status', {})),
      rejected('SHUTTING_DOWN', 1),
    );
  },
);

testBothRuntimes(
  'a leader without connected peers stops without waiting for a successor',
  async (t, node) => {
    await node.becomeLeader();
    node.peers.isResponding = false;
    node.shutdown();
    await node.advance(100);
    t.deepEqual(node.exitReasons, ['complete']);
  },
);

const addNode4 = (id: number, extraArgs: object = {}): Buffer => {
  const { incarnation: _, ...node } = member(4);
  return encodeRequest(id, 'member.add', { node, ...extraArgs });
};

testBothRuntimes(
  'a membership change is replied to when complete, and a concurrent one is rejected',
  async (t, node) => {
    const { becomeLeader, request, advance, network, peers } = node;
    await becomeLeader();
    await advance(100);
    peers.isResponding = false;
    assertReplies(
      t,
      await request(
        ALICE,
        addNode4(1, { learner: true }),
        encodeRequest(2, 'member.remove', { node: 3 }),
      ),
      rejected('CONFIG_IN_PROGRESS', 2),
    );
    peers.isResponding = true;
    await advance(1000);
    const [changeReply, ...others] = network.takeReplies() as { members: { id: number }[] }[];
    t.like(changeReply, { id: 1, ok: true, joint: false });
    t.deepEqual([changeReply?.members.map(({ id }) => id), others], [[1, 2, 3, 4], []]);
    assertReplies(
      t,
      await request(ALICE, encodeRequest(3, 'member.remove', { node: 9 })),
      rejected('NOT_A_MEMBER', 3),
    );
  },
);

testBothRuntimes(
  'a deposed leader fails a membership change as unknown, and then forwards the next one',
  async (t, node) => {
    const { becomeLeader, request, network, peers, settle, advance } = node;
    await becomeLeader();
    await advance(100);
    peers.isResponding = false;
    await request(ALICE, addNode4(1));
    await completeTransfer(2, node);
    await settle();
    assertReplies(t, network.takeReplies(), unknown('LEADERSHIP_LOST', 1));
    peers.drain(2, 'Forward');
    assertReplies(t, await request(ALICE, addNode4(2)), []);
    t.is(peers.drain(2, 'Forward').length, 1);
  },
);

testBothRuntimes(
  'a follower forwards the writes of several clients in one message if they arrive together',
  async (t, node) => {
    await becomeFollower(node);
    node.network.fromClients.push({ client: BOB, frames: [put(1)] });
    await node.request(ALICE, put(2));
    const forwarded = node.peers.drain(2, 'Forward');
    t.deepEqual(
      forwarded.map(({ items }) => items.map(({ frame }) => Buffer.from(frame))),
      [[put(1), put(2)]],
    );
  },
);

const WITH_CLUSTER_ID = { configuration: { version: 3, history: 77 } };

testBothRuntimes(
  'a request with a different cluster ID is rejected and has no effect',
  async (t, node) => {
    const { becomeLeader, request } = node;
    await becomeLeader();
    const otherClusterId = { history: 78 };
    const replies = await request(
      ALICE,
      put(1, otherClusterId),
      get(2, otherClusterId),
      encodeRequest(3, 'status', otherClusterId),
      put(4, { history: 77 }),
    );
    assertReplies(t, replies, [...rejected('OTHER_HISTORY', 1, 2, 3), { id: 4, ok: true, rev: 1 }]);
  },
  WITH_CLUSTER_ID,
);

for (const isThreaded of [false, true]) {
  const runtime = isThreaded ? 'two threads' : 'one thread';
  test(`${runtime}: a request that arrives during the start is checked against the cluster's version and ID`, async (t) => {
    const node = createNodeFixture({ configuration: { version: 4, history: 77 }, isThreaded });
    const increment = encodeRequest(1, 'increment', { key: 'n' });
    const early = await node.request(ALICE, increment, put(2, { history: 78 }));
    assertReplies(t, early, [...rejected('OTHER_HISTORY', 2), ...rejected('NO_LEADER', 1)]);
    node.running.stop();
  });
}

testBothRuntimes(
  'requests that depend on the cluster ID are rejected until the node knows it',
  async (t, node) => {
    await becomeFollower(node);
    const withClusterId = { history: 77 };
    const replies = await node.request(
      ALICE,
      put(1, withClusterId),
      encodeRequest(2, 'session.open', {}),
      put(3, { session: 4, seq: 1 }),
      encodeRequest(4, 'status', withClusterId),
    );
    assertReplies(t, replies, [...rejected('NOT_READY', 1, 2, 3), { id: 4, ok: true }]);
  },
  { configuration: { version: 3 } },
);

testBothRuntimes(
  'nodes periodically compare digests and report the nodes whose database differs',
  async (t, { becomeLeader, request, peers, receive, advance }) => {
    const write = () => request(ALICE, ...[1, 2, 3, 4].map((id) => put(id)));
    await becomeLeader();
    await write();
    const [sent] = peers.drain(2, 'Forward');
    t.is(peers.drain(3, 'Forward').length, 1);
    await write();
    t.is(peers.drain(2, 'Forward').length, 0, 'the interval has not passed');

    const { internalId } = sent?.items[0] ?? { internalId: 0 };
    const digests = [4, 8].map((index) => ({ index, sum: 5 }));
    const frame = encodeReply(1, { ok: true, digests });
    const status = encodeRequest(9, 'status', {});
    for (const [from, differing] of [
      [3, []], // Node 3 was asked under a different ID.
      [2, [2]],
    ] as const) {
      for (const frames of encodeForwardReply([{ internalId, frame }], 1, identityOf(from))) {
        await receive(frames);
      }
      const [{ differing: reported } = {}] = (await request(ALICE, status)) as {
        differing?: unknown;
      }[];
      t.deepEqual(reported, differing);
    }
    await advance(500);
    t.is(peers.drain(2, 'Forward').length, 1, 'the postponed check runs although the node is idle');
    await advance(1000);
    t.is(peers.drain(2, 'Forward').length, 1, 'the checks continue while a node differs');
  },
  { configuration: { version: 3 } },
);

testBothRuntimes(
  'a state machine error stops the node with that error',
  async (t, { becomeLeader, request, exitReasons, stateMachine }) => {
    await becomeLeader();
    stateMachine.apply = () => {
      throw new StorageError('FULL', 'the disk is full');
    };
    await request(ALICE, put(1));
    const [reason] = exitReasons;
    t.true(reason instanceof StorageError);
    t.like(reason, { code: 'FULL', message: 'the disk is full' });
  },
);

testBothRuntimes(
  'an idle node runs no timers other than those of Raft',
  async (t, { advance, clock, request, becomeLeader }) => {
    await becomeLeader();
    await advance(1000);
    const timersFiredIn = async (ms: number): Promise<number> => {
      const before = clock.firedCount();
      await advance(ms);
      return clock.firedCount() - before;
    };
    const idle = await timersFiredIn(1000);
    await request(ALICE, get(1, { read: 'stale', atLeast: 99, timeout: 60_000 }));
    t.true(
      (await timersFiredIn(1000)) >= idle + 15,
      'a pending request keeps the deadline timer running',
    );
    await advance(60_000);
    t.true((await timersFiredIn(1000)) <= idle + 1);
  },
);
