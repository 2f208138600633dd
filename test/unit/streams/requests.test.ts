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
} from './node-fixture.ts';

type Node = ReturnType<typeof createNodeFixture>;

/** What a node promises its clients, whether they are served in the thread of its loop or in another. */
function testBothRuntimes(
  title: string,
  body: (t: ExecutionContext, node: Node) => Promise<void>,
  options: Parameters<typeof createNodeFixture>[0] = {},
): void {
  for (const isThreaded of [false, true]) {
    test(`${isThreaded ? 'two threads' : 'one thread'}: ${title}`, async (t) => {
      const node = createNodeFixture({ ...options, isThreaded });
      await node.quiet();
      await body(t, node);
      node.running.stop();
    });
  }
}

const BEFORE = { index: 0, term: 0 };
const FIRST = { index: 1, term: 1 };

/** Server 2 leads in term 1, and its first entry is committed. */
async function follow({ peers, quiet }: Node): Promise<void> {
  peers.send(2, append(1, BEFORE, [put(0)], 0));
  await quiet();
  peers.send(2, append(1, FIRST, [], 1));
  peers.leader = { id: 2, term: 1 };
  await quiet();
}

/** All that was said, and nothing else, is like that. */
function assertReplies(
  t: ExecutionContext,
  all: readonly unknown[],
  expected: readonly object[],
): void {
  t.is(all.length, expected.length);
  for (const [i, one] of expected.entries()) t.like(all[i], one);
}

/** What `ids` are told that had no effect, or may have had one. */
const rejected = (code: string, ...ids: readonly (number | null)[]) =>
  ids.map((id) => ({ id, ok: false, code, outcome: 'rejected' }));
const unknown = (code: string, ...ids: readonly number[]) =>
  ids.map((id) => ({ id, ok: false, code, outcome: 'unknown' }));

testBothRuntimes(
  'writes of one message are answered together, once a majority has them',
  async (t, node) => {
    const { becomeLeader, request, peers, network, pass } = node;
    await becomeLeader();
    peers.isResponding = false;
    t.deepEqual(await request(ALICE, put(1), put(2)), []);
    await request(BOB, put(3));
    peers.isResponding = true;
    await pass(100);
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
  'a REQ gets one message for each it sent, when all its requests are answered',
  async (t, node) => {
    const { becomeLeader, request, peers, network, pass } = node;
    await becomeLeader();
    peers.isResponding = false;
    t.deepEqual(await request(REQ, put(1), get(2, { read: 'stale' })), []);
    peers.isResponding = true;
    await pass(100);
    t.deepEqual(
      network.replies.map(({ frames }) => frames.length),
      [2],
    );
  },
);

testBothRuntimes(
  'what cannot be taken is refused, and a good request beside it is done',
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
      (replies as { id: number | null; ok: boolean; code?: string }[]).map((one) => [one.id, one]),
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
  'a write whose time is up is unknown, and its late result is not sent',
  async (t, node) => {
    const { becomeLeader, request, peers, pass, network } = node;
    await becomeLeader();
    peers.isResponding = false;
    await request(ALICE, put(1, { timeout: 100 }), put(2, { timeout: 5000 }));
    await pass(150);
    assertReplies(t, network.takeReplies(), unknown('TIMEOUT', 1));
    peers.isResponding = true;
    await pass(100);
    assertReplies(t, network.takeReplies(), [{ id: 2, ok: true }]);
  },
);

testBothRuntimes(
  'who loses the lead does not know what becomes of writes, and never answers with what comes in their place',
  async (t, node) => {
    const { becomeLeader, request, peers, quiet, network, view } = node;
    await becomeLeader();
    peers.isResponding = false;
    await request(ALICE, put(1));
    const { last, term } = view();
    const before = { index: last - 1, term };
    peers.send(2, append(term + 1, before, [put(9), put(9)], last - 1));
    await quiet();
    assertReplies(t, network.takeReplies(), unknown('LEADERSHIP_LOST', 1));
    peers.send(2, append(term + 1, { index: last + 1, term: term + 1 }, [], last + 1));
    await quiet();
    t.is(view().commit, last + 1);
    t.deepEqual(network.takeReplies(), []);
  },
);

testBothRuntimes(
  'L07: a leader reads once a majority has confirmed that it leads; L11: a stale read waits for nobody',
  async (t, node) => {
    const { becomeLeader, request, peers, pass, network } = node;
    await becomeLeader();
    await request(ALICE, put(1));
    peers.isResponding = false;
    assertReplies(t, await request(ALICE, get(2), get(3, { read: 'stale' })), [
      { id: 3, value: 1 },
    ]);
    peers.isResponding = true;
    await pass(100);
    assertReplies(t, network.takeReplies(), [{ id: 2, value: 1 }]);
  },
);

testBothRuntimes(
  'of packed writes each hears what became of it, also when only some were committed or had room',
  async (t, node) => {
    const { becomeLeader, request, peers, quiet, network, view, pass } = node;
    await becomeLeader();
    peers.isResponding = false;
    const all = [1, 2, 3, 4].map((id) => put(id));
    assertReplies(t, await request(ALICE, Buffer.concat(all)), rejected('BUSY', 4));
    const { last, term } = view();
    const matched = {
      kind: 'AppendEntriesReply',
      term,
      result: 'matched',
      index: last - 2,
    } as const;
    peers.send(2, matched);
    await quiet();
    assertReplies(t, network.takeReplies(), [{ id: 1, ok: true, rev: 1, index: last - 2 }]);
    peers.send(2, append(term + 1, { index: last - 2, term }, [put(9)], last - 1));
    await quiet();
    assertReplies(t, network.takeReplies(), unknown('LEADERSHIP_LOST', 2, 3));
    peers.isResponding = true;
    await pass(2000);
    await becomeLeader();
    assertReplies(t, await request(ALICE, Buffer.concat([put(5), put(6)])), [
      { id: 5, ok: true, rev: 3 },
      { id: 6, ok: true, rev: 4 },
    ]);
  },
  { pendingRequests: 3 },
);

testBothRuntimes(
  'packed writes of a session have an effect once, and a repetition hears of the first',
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
    const again = (await request(ALICE, writes(1))) as typeof first;
    t.deepEqual(again.slice(0, 2), first.slice(1));
    t.is(again[2]?.rev, 4);
  },
  { configuration: { version: 3, history: 7 } },
);

testBothRuntimes('packed reads find what is there, and what is not', async (t, node) => {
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
});

testBothRuntimes(
  'large replies leave in several trips of the loop, and none is lost',
  async (t, node) => {
    const { becomeLeader, request, network, clock } = node;
    await becomeLeader();
    const value = 'x'.repeat(600_000);
    await request(ALICE, put(0, { value }));
    const reads = [1, 2, 3, 4, 5].map((id) => get(id, id % 2 === 0 ? { read: 'stale' } : {}));
    network.fromClients.push({ client: ALICE, frames: [Buffer.concat(reads)] });
    const trips: number[] = [];
    for (let trip = 0; trip < 20; trip += 1) {
      await new Promise(setImmediate);
      clock.runDeferred();
      trips.push(network.takeReplies().length);
    }
    t.is(
      trips.reduce((sum, replies) => sum + replies, 0),
      reads.length,
    );
    t.is(Math.max(...trips), 2, 'one that fits, and the one that reaches 1 MiB');
  },
);

testBothRuntimes('without a leader nothing is taken, and that is said', async (t, { request }) => {
  assertReplies(t, await request(ALICE, put(1), get(2)), rejected('NO_LEADER', 1, 2));
});

testBothRuntimes('status and members are answered by whoever is asked', async (t, node) => {
  await follow(node);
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
  'a follower forwards writes in one message, and hands over what the leader answers, once',
  async (t, node) => {
    await follow(node);
    const { request, peers, receive, network } = node;
    t.deepEqual(await request(ALICE, put(1), put(2)), []);
    const [forward, ...others] = peers.drain(2, 'Forward');
    t.deepEqual(
      forward?.items.map(({ frame }) => Buffer.from(frame)),
      [put(1), put(2)],
    );
    t.is(others.length, 0);
    const answers = (forward?.items ?? []).map(({ internalId }) => {
      return { internalId, frame: encodeReply(internalId, { ok: true, rev: 7 }) };
    });
    for (const from of [3, 2, 2]) {
      for (const frames of encodeForwardReply(answers, 1, identityOf(from))) await receive(frames);
      // of server 3 nobody has asked anything
      const expected =
        from === 3 || network.replies.length === 0
          ? []
          : [
              { id: 1, rev: 7 },
              { id: 2, rev: 7 },
            ];
      assertReplies(t, network.takeReplies(), expected);
    }
  },
);

testBothRuntimes(
  'what cannot be forwarded never left: there is no leader, or it is busy',
  async (t, node) => {
    await follow(node);
    const { request, network, quiet } = node;
    network.unreachable.add(2);
    assertReplies(t, await request(ALICE, put(1), get(2)), rejected('NO_LEADER', 1, 2));
    network.links.push({ peer: 2, up: true });
    await quiet();
    assertReplies(t, await request(ALICE, put(3), get(4)), rejected('BUSY', 3, 4));
  },
);

testBothRuntimes(
  'when contact with the leader is lost, forwarded writes are unknown and reads rejected',
  async (t, node) => {
    await follow(node);
    const { request, network, quiet } = node;
    await request(ALICE, put(1), get(2));
    network.links.push({ peer: 3, up: false });
    await quiet();
    t.deepEqual(network.takeReplies(), []);
    network.links.push({ peer: 2, up: false });
    await quiet();
    assertReplies(t, network.takeReplies(), [
      { id: 1, outcome: 'unknown' },
      { id: 2, outcome: 'rejected' },
    ]);
  },
);

testBothRuntimes(
  'a leader answers what a peer forwards to that peer, if need be when it is reached again',
  async (t, node) => {
    const { becomeLeader, receive, pass, peers, network, quiet } = node;
    await becomeLeader();
    const forward = encodeForward(
      [put(1), put(2)].map((frame, i) => ({ internalId: 70 + i, frame })),
      1,
      identityOf(3),
    );
    for (const frames of forward) await receive(frames);
    const [answer, ...others] = peers.drain(3, 'Answer');
    t.deepEqual([answer?.items.map(({ internalId }) => internalId), others.length], [[70, 71], 0]);

    network.unreachable.add(3);
    for (const frames of forward) await receive(frames);
    network.unreachable.delete(3);
    network.links.push({ peer: 3, up: true });
    await quiet();
    t.is(peers.drain(3, 'Answer').length, 1);

    // the link is there, and full for a moment
    network.unreachable.add(3);
    for (const frames of forward) await receive(frames);
    await pass(100);
    network.unreachable.delete(3);
    await pass(100);
    t.is(peers.drain(3, 'Answer').length, 1);
  },
);

testBothRuntimes(
  'what a peer forwards is answered under its token, whatever stands beside it',
  async (t, node) => {
    const { becomeLeader, receive, peers, pass } = node;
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
    for (const mail of encodeForward(items, 1, identityOf(3))) await receive(mail);
    await pass(100);
    const answers = peers.drain(3, 'Answer').flatMap((answer) => answer.items);
    const told = answers.map(({ internalId, frame }) => {
      const decoded = decodeReply(frame);
      return { internalId, id: typeof decoded === 'string' ? decoded : decoded.id };
    });
    t.deepEqual(
      told.sort((a, b) => a.internalId - b.internalId),
      items.map(({ internalId }, i) => ({ internalId, id: i + 1 })),
    );
  },
);

testBothRuntimes(
  'a request is forwarded once only: whoever got it by mistake says who leads',
  async (t, node) => {
    await follow(node);
    const { receive, peers } = node;
    for (const frames of encodeForward([{ internalId: 70, frame: put(1) }], 1, identityOf(3))) {
      await receive(frames);
    }
    t.is(peers.drain(2, 'Forward').length, 0);
    t.is(peers.drain(3, 'Answer').length, 1);
  },
);

testBothRuntimes(
  'L01: a follower asks the leader how far to apply, once for all reads of a moment, and serves them itself',
  async (t, node) => {
    await follow(node);
    const { request, peers, receive, network, quiet } = node;
    t.deepEqual(await request(ALICE, get(1), get(2), get(3, { read: 'lease' })), []);
    const [round, lease, ...others] = peers.drain(2, 'AskIndex');
    t.deepEqual([round?.byLease, lease?.byLease, others.length], [false, true, 0]);
    const internalId = round?.internalId ?? 0;
    await receive(encodePeerMessage('Index', { internalId, index: 1 }, 1, identityOf(3)));
    t.deepEqual(network.takeReplies(), [], 'only from whom it was asked');
    await receive(encodePeerMessage('Index', { internalId, index: 2 }, 1, identityOf(2)));
    t.deepEqual(network.takeReplies(), [], 'not before it has applied that far');
    peers.send(2, append(1, FIRST, [put(5)], 2));
    await quiet();
    assertReplies(t, network.takeReplies(), [
      { id: 1, value: 5 },
      { id: 2, value: 5 },
    ]);
    await receive(encodePeerMessage('Index', { internalId, index: 2 }, 1, identityOf(2)));
    t.deepEqual(network.takeReplies(), [], 'L05: once');
    await receive(
      encodePeerMessage(
        'Index',
        { internalId: lease?.internalId ?? 0, index: null },
        1,
        identityOf(2),
      ),
    );
    // it cannot confirm that it leads
    assertReplies(t, network.takeReplies(), rejected('NO_LEADER', 3));
  },
);

testBothRuntimes(
  'L03: when another leads, reads that asked the one before are rejected',
  async (t, node) => {
    await follow(node);
    const { request, peers, receive, network, quiet } = node;
    await request(ALICE, get(1));
    const [asked] = peers.drain(2, 'AskIndex');
    peers.send(3, append(2, FIRST, [put(5)], 1));
    await quiet();
    assertReplies(t, network.takeReplies(), [{ id: 1, code: 'NOT_LEADER', leader: { id: 3 } }]);
    await receive(
      encodePeerMessage(
        'Index',
        { internalId: asked?.internalId ?? 0, index: 0 },
        1,
        identityOf(2),
      ),
    );
    t.deepEqual(network.takeReplies(), []);
  },
);

testBothRuntimes(
  'a read that waits for the own disk goes on to the leader; a stale one waits until its node is far enough',
  async (t, node) => {
    await follow(node);
    const { request, peers, receive, network, pass, quiet } = node;
    await request(ALICE, get(1), get(2, { read: 'stale', atLeast: 2 }), get(3, { timeout: 100 }));
    const [asked] = peers.drain(2, 'AskIndex');
    await receive(
      encodePeerMessage(
        'Index',
        { internalId: asked?.internalId ?? 0, index: 2 },
        1,
        identityOf(2),
      ),
    );
    await pass(150);
    assertReplies(t, network.takeReplies(), [{ id: 3, code: 'TIMEOUT' }]);
    t.is(peers.drain(2, 'Forward').length, 0);
    await pass(150);
    t.is(peers.drain(2, 'Forward')[0]?.items.length, 1);
    peers.send(2, append(1, FIRST, [put(5)], 2));
    await quiet();
    assertReplies(t, network.takeReplies(), [{ id: 2, value: 5 }]);
  },
);

testBothRuntimes(
  'a leader names the index to those who ask, and who does not lead says so',
  async (t, node) => {
    const { becomeLeader, receive, peers, view, quiet } = node;
    const readIndex = {
      kind: 'AskIndex',
      from: 2,
      incarnation: 22,
      internalId: 70,
      byLease: false,
    } as const;
    await receive(encodePeerMessage('AskIndex', readIndex, 1, identityOf(2)));
    t.like(peers.drain(2, 'Index')[0], { internalId: 70, index: null });
    await becomeLeader();
    await receive(
      encodePeerMessage('AskIndex', { ...readIndex, internalId: 71 }, 1, identityOf(2)),
    );
    await quiet();
    t.like(peers.drain(2, 'Index')[0], { internalId: 71, index: view().commit });
  },
);

/** A peer gets the office that the node hands over. */
async function completeTransfer(peer: number, { peers, view, quiet }: Node): Promise<void> {
  const { term, last } = view();
  const lastEntry = { index: last, term };
  peers.send(peer, { kind: 'RequestVote', term: term + 1, last: lastEntry, isTransfer: true });
  await quiet();
  peers.send(peer, append(term + 1, lastEntry, [put(0)], last));
  await quiet();
}

testBothRuntimes(
  'T01 T07: a transfer is answered when the other leads; what is asked meanwhile may be tried again',
  async (t, node) => {
    const { becomeLeader, request, network, story } = node;
    await becomeLeader();
    assertReplies(t, await request(ALICE, encodeRequest(1, 'transfer', { to: 2 })), []);
    t.true(story.includes('to 2: TimeoutNow'));
    assertReplies(t, await request(ALICE, put(2)), rejected('TRANSFERRING', 2));
    await completeTransfer(2, node);
    assertReplies(t, network.takeReplies(), [{ id: 1, ok: true, leader: 2 }]);
  },
);

testBothRuntimes(
  'a transfer to who is no voter, or cannot be reached, is refused; one that has begun may happen yet',
  async (t, node) => {
    const { becomeLeader, request, peers, pass, network } = node;
    await becomeLeader();
    assertReplies(
      t,
      await request(ALICE, encodeRequest(1, 'transfer', { to: 9 })),
      rejected('NOT_A_MEMBER', 1),
    );
    await request(ALICE, encodeRequest(2, 'transfer', {}));
    await pass(1000);
    assertReplies(t, network.takeReplies(), unknown('TIMEOUT', 2));
    // one that does not get what is in the log
    peers.silent.add(3);
    assertReplies(t, await request(ALICE, put(3)), [{ id: 3, ok: true }]);
    await request(ALICE, encodeRequest(4, 'transfer', { to: 3 }));
    await pass(1000);
    assertReplies(t, network.takeReplies(), rejected('NOT_READY', 4));
  },
);

testBothRuntimes(
  'O07: a leader that leaves makes another lead first, takes nothing new and answers what it holds',
  async (t, node) => {
    const { becomeLeader, request, shutdown, peers, pass, network, ends, receive, story } = node;
    await becomeLeader();
    peers.isResponding = false;
    await request(ALICE, put(1));
    shutdown();
    await node.quiet();
    assertReplies(t, await request(ALICE, put(2)), rejected('SHUTTING_DOWN', 2));
    // what others have forwarded to it is not sent away as from a node that stops
    for (const frames of encodeForward([{ internalId: 7, frame: put(3) }], 1, identityOf(3))) {
      await receive(frames);
    }
    peers.isResponding = true;
    await pass(100);
    assertReplies(t, network.takeReplies(), [{ id: 1, ok: true }]);
    t.true(story.some((line) => /to \d: TimeoutNow/.test(line)));
    t.deepEqual(ends, []);
    await completeTransfer(2, node);
    await pass(500);
    t.deepEqual(ends, ['complete']);
  },
);

testBothRuntimes(
  'a node that leaves goes when nobody waits for an answer, or after a while',
  async (t, node) => {
    await follow(node);
    const { request, shutdown, pass, network, ends } = node;
    await request(ALICE, put(1), get(2));
    shutdown();
    await pass(1000);
    t.deepEqual([network.takeReplies(), ends], [[], []]);
    await pass(1500);
    assertReplies(t, network.takeReplies(), [
      { id: 1, outcome: 'unknown' },
      { id: 2, outcome: 'rejected' },
    ]);
    t.deepEqual(ends, ['complete']);
  },
);

const add = (id: number, more: object = {}): Buffer => {
  const { incarnation: _, ...node } = member(4);
  return encodeRequest(id, 'member.add', { node, ...more });
};

testBothRuntimes(
  'a change of members is answered when it is complete; of two at a time one is refused',
  async (t, node) => {
    const { becomeLeader, request, pass, network, peers } = node;
    await becomeLeader();
    await pass(100);
    peers.isResponding = false;
    assertReplies(
      t,
      await request(
        ALICE,
        add(1, { learner: true }),
        encodeRequest(2, 'member.remove', { node: 3 }),
      ),
      rejected('CONFIG_IN_PROGRESS', 2),
    );
    peers.isResponding = true;
    await pass(1000);
    const [done, ...others] = network.takeReplies() as { members: { id: number }[] }[];
    t.like(done, { id: 1, ok: true, joint: false });
    t.deepEqual([done?.members.map(({ id }) => id), others], [[1, 2, 3, 4], []]);
    assertReplies(
      t,
      await request(ALICE, encodeRequest(3, 'member.remove', { node: 9 })),
      rejected('NOT_A_MEMBER', 3),
    );
  },
);

testBothRuntimes(
  'a leader that is deposed cannot know what becomes of a change; a follower passes it on',
  async (t, node) => {
    const { becomeLeader, request, network, peers, quiet, pass } = node;
    await becomeLeader();
    await pass(100);
    peers.isResponding = false;
    await request(ALICE, add(1));
    await completeTransfer(2, node);
    await quiet();
    assertReplies(t, network.takeReplies(), unknown('LEADERSHIP_LOST', 1));
    peers.drain(2, 'Forward');
    assertReplies(t, await request(ALICE, add(2)), []);
    t.is(peers.drain(2, 'Forward').length, 1);
  },
);

const WITH_CLUSTER_ID = { configuration: { version: 3, history: 77 } };

testBothRuntimes(
  'a request for another history is refused, by whoever gets it, and changes nothing',
  async (t, node) => {
    const { becomeLeader, request } = node;
    await becomeLeader();
    const other = { history: 78 };
    const replies = await request(
      ALICE,
      put(1, other),
      get(2, other),
      encodeRequest(3, 'status', other),
      put(4, { history: 77 }),
    );
    assertReplies(t, replies, [...rejected('OTHER_HISTORY', 1, 2, 3), { id: 4, ok: true, rev: 1 }]);
  },
  WITH_CLUSTER_ID,
);

testBothRuntimes(
  'what the cluster has not switched on is refused, and who holds it back is named',
  async (t, { becomeLeader, request }) => {
    await becomeLeader();
    const [refusal] = await request(ALICE, encodeRequest(1, 'digest', {}));
    t.like(refusal, { id: 1, outcome: 'rejected' });
    t.regex(JSON.stringify(refusal), /digest needs version 3 .*Node 2 speaks version 2/);
  },
  { configuration: { members: [member(1), { ...member(2), version: 2 }, member(3)] } },
);

testBothRuntimes(
  'before a node knows the history of its cluster it takes nothing that rests on one',
  async (t, node) => {
    await follow(node);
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
  'nodes compare their databases now and then, and tell whose differs',
  async (t, { becomeLeader, request, peers, receive, pass }) => {
    const write = () => request(ALICE, ...[1, 2, 3, 4].map((id) => put(id)));
    await becomeLeader();
    await write();
    const [asked] = peers.drain(2, 'Forward');
    t.is(peers.drain(3, 'Forward').length, 1);
    await write();
    t.is(peers.drain(2, 'Forward').length, 0, 'it is too soon');

    const { internalId } = asked?.items[0] ?? { internalId: 0 };
    const digests = [4, 8].map((index) => ({ index, sum: 5 }));
    const frame = encodeReply(1, { ok: true, digests });
    const status = encodeRequest(9, 'status', {});
    for (const [from, differing] of [
      [3, []], // it was asked by another name
      [2, [2]],
    ] as const) {
      for (const frames of encodeForwardReply([{ internalId, frame }], 1, identityOf(from)))
        await receive(frames);
      const [{ differing: told } = {}] = (await request(ALICE, status)) as {
        differing?: unknown;
      }[];
      t.deepEqual(told, differing);
    }
    await pass(10_000);
    await write();
    t.is(peers.drain(2, 'Forward').length, 1);
  },
  { configuration: { version: 3 } },
);

testBothRuntimes(
  'a database that fails ends the node, as the error it is',
  async (t, { becomeLeader, request, ends, stateMachine }) => {
    await becomeLeader();
    stateMachine.apply = () => {
      throw new StorageError('FULL', 'the disk is full');
    };
    await request(ALICE, put(1));
    const [reason] = ends;
    t.true(reason instanceof StorageError);
    t.like(reason, { code: 'FULL', message: 'the disk is full' });
  },
);

testBothRuntimes(
  'a node that nobody asks is woken by nothing but Raft itself',
  async (t, { pass, clock, request, becomeLeader }) => {
    await becomeLeader();
    await pass(1000);
    const timersFiredIn = async (ms: number): Promise<number> => {
      const before = clock.firedCount();
      await pass(ms);
      return clock.firedCount() - before;
    };
    const idle = await timersFiredIn(1000);
    await request(ALICE, get(1, { read: 'stale', atLeast: 99, timeout: 60_000 }));
    t.true((await timersFiredIn(1000)) >= idle + 15, 'somebody waits, and has a deadline');
    await pass(60_000);
    t.true((await timersFiredIn(1000)) <= idle + 1);
  },
);
