import test from 'ava';
import {
  DROPPED_BYTES_MAX,
  DroppedReplies,
  REPLIES_BYTES_MAX,
  ReplyCache,
} from '../../../../lib/kv/sessions/reply-cache.ts';
import { openKvStateMachine } from '../../../../lib/kv/state-machine.ts';
import { decodeReply, encodeReply } from '../../../../lib/protocol/client/request.ts';
import {
  apply,
  createMemoryStateMachine,
  enableVersion,
  entriesAfter,
  LIMITS,
  openSession,
  put,
  request,
  type TestRequest,
} from '../state-machine-fixture.ts';

const LARGE = 'x'.repeat(REPLIES_BYTES_MAX / 2);
const GET = { op: 'get.logged', key: 'k' };
const FAILING_CAS = { op: 'cas', key: 'k', expect: { absent: true }, value: 1 };

function start(historyRevs = 100) {
  const limits = { ...LIMITS, history: { revs: historyRevs, bytes: 1 << 24 } };
  let machine = enableVersion(createMemoryStateMachine(limits), 10);
  const session = openSession(machine);
  return {
    /** Applies a request in the session, and returns the reply as the leader sends it. */
    send(seq: number, fields: TestRequest) {
      const inSession = { ...fields, session, seq };
      const [applied] = machine.apply(entriesAfter(machine.applied, [inSession]));
      const reply = machine.completeReply(request(inSession), applied?.reply as never);
      return (decodeReply(encodeReply(1, reply)) as { reply: Record<string, unknown> }).reply;
    },
    write: (...requests: TestRequest[]) => apply(machine, ...requests),
    /** Reopens the database, which empties the node's memory. */
    restart(): void {
      machine = openKvStateMachine(machine.context.tables, limits);
    },
    measureSession: () =>
      machine.context.database.sessions.find(session)?.replies.items.length ?? 0,
  };
}

test('a session stores a logged read without its large value', (t) => {
  const { send, write, measureSession } = start();
  write({ ...put('k', LARGE), ttl: 5000 });
  t.like(send(1, GET), { found: true, value: LARGE, rev: 1, at: 1, remaining: 5000 });
  t.true(measureSession() < 100);
  t.like(send(2, { ...GET, key: 'missing' }), { found: false, at: 1 });
});

test('a repeated logged read gets its value from memory, the key or the history', (t) => {
  for (const source of ['memory', 'key', 'history']) {
    const { send, write, restart } = start(source === 'history' ? 100 : 1);
    write(put('k', LARGE));
    const first = send(1, GET);
    write(put(source === 'key' ? 'k2' : 'k', 1), put('k3', 1));
    if (source !== 'memory') restart();
    t.deepEqual(send(1, GET), first, source);
  }
});

test('a repeated logged read fails alone if its large value is gone, and never gets another', (t) => {
  const { send, write, restart } = start(1);
  write(put('k', LARGE));
  const replies = [send(1, GET), send(2, put('k', 'small')), send(3, GET), send(4, put('k', 0))];
  restart();
  t.like(send(1, GET), { code: 'TIMEOUT' });
  t.regex(String(send(1, GET)['message']), /is no longer cached.* safe to read/);
  t.deepEqual([send(2, put('k', 'small')), send(3, GET)], replies.slice(1, 3));
});

test('a full session drops only its oldest large replies, and still knows their writes', (t) => {
  const { send, write, restart, measureSession } = start();
  write(put('k', LARGE));
  const requests = [1, 2, 3].flatMap(() => [{ op: 'increment', key: 'n' }, FAILING_CAS]);
  const sendAll = () => requests.map((fields, i) => send(i + 1, fields));
  const replies = sendAll();
  t.true(measureSession() < REPLIES_BYTES_MAX);
  t.deepEqual(sendAll(), replies);
  restart();
  t.deepEqual(
    sendAll().map((reply) => reply['code'] ?? reply['index']),
    replies.map((reply, i) => (i === 1 || i === 3 ? 'TIMEOUT' : reply['index'])),
  );
  t.like(send(7, { op: 'increment', key: 'n', behind: [1, 2] }), { value: 4 });
});

test('dropping large replies keeps the count of large bytes and the other replies', (t) => {
  const large = { bytes: 0 };
  const cache = new ReplyCache(0, 0, Buffer.alloc(0), large);
  const create = (seq: number) => Buffer.alloc(seq % 2 ? 10 : 50_000, seq);
  const dropped: number[] = [];
  for (const seq of [2, 1, 3, 4, 6, 5, 8, 10, 7, 9, 14, 12, 11, 13]) {
    cache.add(seq, create(seq));
    cache.dropLarge((it, reply) => t.true(reply.equals(create(it)) && dropped.push(it) > 0));
  }
  t.deepEqual(dropped, [2, 4]);
  t.is(large.bytes, cache.countLargeBytes());
  for (let seq = 1; seq <= 14; seq += 1)
    t.true(cache.find(seq)?.equals(dropped.includes(seq) ? Buffer.alloc(0) : create(seq)));
});

test('dropped replies leave memory when they are acknowledged, or their session is the least active', (t) => {
  const dropped = new DroppedReplies();
  const reply = new Uint8Array(Math.floor(DROPPED_BYTES_MAX / 3.5));
  const slots = [
    [1, 1],
    [2, 1],
    [1, 2],
    [1, 3],
  ] as const;
  const listKept = () => slots.map(([session, seq]) => dropped.find(session, seq) !== null);
  for (const [session, seq] of slots) dropped.add(session, seq, reply);
  t.deepEqual(listKept(), [true, false, true, true]);
  dropped.removeThrough(1, 2);
  t.deepEqual(listKept(), [false, false, false, true]);
});
