import { deepStrictEqual, notEqual, ok } from 'node:assert/strict';
import { Dealer } from 'zeromq';
import type { Config } from '../../../../../config/schema.ts';
import {
  parseMembershipChanges,
  parseOperation,
} from '../../../../../lib/protocol/client/command.ts';
import { splitMaps } from '../../../../../lib/protocol/client/multi-request.ts';
import { decodeRequest, encodeReply } from '../../../../../lib/protocol/client/request.ts';
import { unpackMap } from '../../../../../lib/protocol/msgpack/decode.ts';
import type { FuzzSession, FuzzTarget } from '../../target.ts';
import { generateFrame, sampleFrames } from './generate-request.ts';
import { startLocalNode } from './local-node.ts';

const MAX_IN_FLIGHT = 200;
const REPLY_TIMEOUT_MS = 20_000;
const DELIMITER = Buffer.alloc(0);

/**
 * False for three kinds of valid request. A membership change with addresses would make the node connect
 * to them, a read of a future revision would wait for its whole timeout, and `queue.lost` for its `wait`.
 */
function isSafeToSend(frame: Uint8Array): boolean {
  const request = decodeRequest(frame);
  if ('refusal' in request) return true;
  const changes = parseMembershipChanges(request);
  if (Array.isArray(changes) && changes.some((change) => 'member' in change)) return false;
  const parsed = request.op === 'queue.lost' ? parseOperation<'queue.lost'>(request) : null;
  if (parsed && 'wait' in parsed && Number(parsed.wait) > 200) return false;
  return !request.args.has('atLeast') || request.timeoutMs <= 200;
}

function decode(reply: Uint8Array): Record<string, unknown> {
  const fields = unpackMap(reply);
  ok(typeof fields === 'object', `the node sent an unreadable reply: ${fields}`);
  return fields;
}

/** Checks that every request gets exactly one reply with its ID. */
class ExpectedReplies {
  readonly #counts = new Map<string, number>();
  size = 0;

  add(request: Uint8Array): void {
    const id = `${decode(encodeReply(decodeRequest(request).id, { ok: true }))['id']}`;
    this.#counts.set(id, (this.#counts.get(id) ?? 0) + 1);
    this.size += 1;
  }

  remove(reply: Uint8Array): void {
    const { id, code } = decode(reply);
    const count = this.#counts.get(`${id}`) ?? 0;
    ok(count > 0, `the node sent an unexpected reply with the ID ${id}`);
    this.#counts.set(`${id}`, count - 1);
    this.size -= 1;
    notEqual(code, 'INTERNAL_ERROR');
  }
}

async function start(runtime: Config['runtime']): Promise<FuzzSession> {
  const node = await startLocalNode(runtime);
  const socket = new Dealer({ linger: 0, receiveTimeout: REPLY_TIMEOUT_MS });
  socket.connect(node.endpoint);
  const expected = new ExpectedReplies();
  const receiveUntil = async (inFlight: number): Promise<void> => {
    while (expected.size > inFlight) {
      deepStrictEqual(node.errors, []);
      const frames = await socket.receive().catch(() => null);
      ok(frames, `${expected.size} requests got no reply. ${node.errors.join('\n')}`);
      const replies = frames.filter(({ length }) => length > 0).flatMap(splitMaps);
      for (const reply of replies) expected.remove(reply);
    }
  };
  return {
    samples: sampleFrames(),
    generate: generateFrame,
    async check(input, random) {
      // Cutting off the last byte turns an unsafe frame into a malformed one.
      let frame = input;
      while (!splitMaps(frame).every(isSafeToSend)) frame = frame.subarray(0, -1);
      for (const request of splitMaps(frame)) expected.add(request);
      await socket.send(random.happens(0.2) ? [DELIMITER, frame] : [frame]);
      await receiveUntil(MAX_IN_FLIGHT);
    },
    async close() {
      try {
        await receiveUntil(0);
        await node.assertServes();
      } finally {
        socket.close();
        await node.stop();
      }
    },
  };
}

/** A real node receives damaged frames, replies to each request, and still serves afterwards. */
export function clientPort(runtime: Config['runtime']): FuzzTarget {
  return {
    name: `node-${runtime}`,
    fullInputs: 100_000,
    stateful: true,
    start: () => start(runtime),
  };
}
