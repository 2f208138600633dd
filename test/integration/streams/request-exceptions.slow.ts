import test, { type ExecutionContext } from 'ava';
import { Dealer } from 'zeromq';
import type { Config } from '../../../config/schema.ts';
import { FRAME_REQUESTS_MAX } from '../../../lib/protocol/client/multi-request.ts';
import { decodeReplies, decodeReply, encodeRequest } from '../../../lib/protocol/client/request.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { encodeForward } from '../../../lib/protocol/peer/envelope.ts';
import { until } from '../../support/wait.ts';
import { ALICE, createNodeFixture, get, identityOf, put } from '../../unit/streams/node-fixture.ts';
import { startLocalNode } from '../../verification/fuzz/targets/network/local-node.ts';

const STATE_MACHINE = new URL('../../support/throwing-machine.js', import.meta.url);
const INTERNAL_ERROR = { code: 'INTERNAL_ERROR', outcome: 'rejected' };

async function start(t: ExecutionContext, runtime: Config['runtime']) {
  const node = await startLocalNode(runtime, STATE_MACHINE);
  t.teardown(node.stop);
  return node;
}

/** Sends the requests in one frame, and returns the replies in the order of their IDs. */
async function sendFrame(endpoint: string, requests: readonly Buffer[]): Promise<unknown[]> {
  const socket = new Dealer({ linger: 0, receiveTimeout: 30_000 });
  try {
    socket.connect(endpoint);
    // With an envelope, all replies arrive in one message, which needs an exact count in the node.
    await socket.send(['', Buffer.concat(requests)]);
    const [, ...frames] = await socket.receive();
    const replies = frames.flatMap(decodeReplies).filter((reply) => typeof reply !== 'string');
    return replies.sort((a, b) => Number(a.id) - Number(b.id)).map(({ reply }) => reply);
  } finally {
    socket.close();
  }
}

/** Waits until `read` returns text that matches, and returns that text. */
function untilMatch(read: () => string | Promise<string>, pattern: RegExp): Promise<string> {
  return until(
    `${pattern}`,
    async () => read(),
    (text) => pattern.test(text),
  );
}

for (const runtime of ['async', 'threaded'] as const) {
  test.serial(
    `an exception before the proposal fails only its own request (${runtime})`,
    async (t) => {
      const node = await start(t, runtime);
      const requests = [
        put(0),
        encodeRequest(1, 'delete', { key: 'check' }),
        encodeRequest(2, 'delete', { key: 'isTimed' }),
        get(3, { key: 'read', read: 'stale' }),
        get(4, { key: 'encode', read: 'stale' }),
        ...[get(5), get(6, { key: 'find' }), get(7), put(8)],
      ];
      const ok = { ok: true };
      for (const rev of [1, 3]) {
        const expected = [
          { rev },
          INTERNAL_ERROR,
          INTERNAL_ERROR,
          INTERNAL_ERROR,
          INTERNAL_ERROR,
          ok,
          INTERNAL_ERROR,
          ok,
          { rev: rev + 1 },
        ];
        t.like(await sendFrame(node.endpoint, requests), expected);
      }
      const scrape = async (): Promise<string> => (await fetch(`${node.http}/metrics`)).text();
      const metrics = await untilMatch(scrape, /^raftmq_pending_requests 0$/m);
      t.regex(metrics, /^raftmq_pending_requests 0$/m);
      t.regex(metrics, /^raftmq_pending_request_bytes 0$/m);
      t.regex(metrics, /^raftmq_request_exceptions_total 10$/m);
      t.regex(metrics, /^raftmq_requests_refused_total\{code="INTERNAL_ERROR"\} 10$/m);
      t.regex(metrics, /^raftmq_requests_total\{op="get",result="ok"\} 5$/m);
      const log = await untilMatch(() => node.errors.join('\n'), /(request\.failed.*\n?){5}/);
      t.regex(log, /request\.failed .*"op":"delete","reason":"a bug in check","stack":/);
      t.is(node.errors.length, 5, 'the log is rate-limited');
    },
  );

  for (const [description, request, reason] of [
    ['an exception in apply', put(1, { key: 'apply' }), /the node stopped: .*a bug in apply/],
    ['a storage error in a read', get(1, { key: 'storage', read: 'stale' }), /stopped: .*damaged/],
  ] as const) {
    test.serial(`${description} stops the node (${runtime})`, async (t) => {
      const node = await start(t, runtime);
      const socket = new Dealer({ linger: 0 });
      t.teardown(() => socket.close());
      socket.connect(node.endpoint);
      await socket.send(request);
      const log = await untilMatch(() => node.errors.join('\n'), reason);
      t.regex(log, reason);
      t.notRegex(log, /request\.failed/);
    });
  }
}

async function createLeader(t: ExecutionContext): Promise<ReturnType<typeof createNodeFixture>> {
  const node = createNodeFixture();
  t.teardown(() => node.running.stop());
  await node.becomeLeader();
  return node;
}

async function forward(node: ReturnType<typeof createNodeFixture>, frames: readonly Buffer[]) {
  const items = frames.map((frame, i) => ({ internalId: 100 + i, frame }));
  for (const message of encodeForward(items, 1, identityOf(2))) await node.receive(message);
  const replies = node.peers.drain(2, 'ForwardReply').flatMap((reply) => reply.items);
  return replies.sort((a, b) => a.internalId - b.internalId).map(({ frame }) => decodeReply(frame));
}

test.serial('an exception in the request parser fails only its own request', async (t) => {
  const node = await createLeader(t);
  // No known input makes the parser throw, so this injects a bug into the reading of one number.
  const { readDoubleBE } = Buffer.prototype;
  t.teardown(() => Object.assign(Buffer.prototype, { readDoubleBE }));
  Buffer.prototype.readDoubleBE = function (this: Buffer, offset: number): number {
    const value = readDoubleBE.call(this, offset);
    if (value === 0.123) throw new RangeError('a bug in the parser');
    return value;
  };
  const requests = [put(1), pack({ id: 2, op: 'put', timeout: 0.123, key: 'k', value: 2 }), put(3)];
  const replies = await node.request(ALICE, Buffer.concat(requests));
  t.like(replies, [
    { id: 2, ...INTERNAL_ERROR },
    { id: 1, rev: 1 },
    { id: 3, rev: 2 },
  ]);
  const expected = [{ reply: { rev: 3 } }, { id: 2, reply: INTERNAL_ERROR }, { reply: { rev: 4 } }];
  t.like(await forward(node, requests), expected);
});

test.serial('a truncated forwarded request is not completed by the next one', async (t) => {
  const node = await createLeader(t);
  const twoRequests = Buffer.concat([put(1), put(2)]);
  const rejected = { reply: { code: 'BAD_REQUEST' } };
  t.like(await forward(node, [twoRequests.subarray(0, 9), twoRequests.subarray(9)]), [
    rejected,
    rejected,
  ]);
  t.is(node.stateMachine.rev, 0);
});

test.serial('a frame with too many requests gets one error and has no effect', async (t) => {
  const node = await createLeader(t);
  const frame = Buffer.concat([put(1), Buffer.alloc(FRAME_REQUESTS_MAX, 0x80)]);
  const replies = await node.request(ALICE, frame);
  t.is(replies.length, 1);
  t.like(replies, [{ id: null, code: 'TOO_LARGE' }]);
  t.is(node.stateMachine.rev, 0);
});
