import { isDeepStrictEqual } from 'node:util';
import test from 'ava';
import { parseCommand, parseMembershipChanges } from '../../../lib/protocol/client/command.ts';
import { FastPathBatch, splitRequests } from '../../../lib/protocol/client/fast-batch.ts';
import { splitMaps } from '../../../lib/protocol/client/multi-request.ts';
import {
  decodeReply,
  decodeRequest,
  encodeReply,
  encodeRequest,
  type InvalidRequest,
  type Request,
} from '../../../lib/protocol/client/request.ts';
import {
  createHeartbeatFields,
  decodeEvent,
  decodeHeartbeat,
  encodeEvent,
  HEARTBEAT_TOPIC,
} from '../../../lib/protocol/events.ts';
import { unpack } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { sameValue } from '../../../lib/protocol/msgpack/equal.ts';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';
import {
  readBytes,
  readString,
  readUint,
  scanArray,
  scanMap,
} from '../../../lib/protocol/msgpack/scan.ts';
import {
  decodePeerMessage,
  encodeForward,
  encodeRaftMessage,
  type NodeIdentity,
} from '../../../lib/protocol/peer/envelope.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { Prng } from '../../../lib/sim/prng.ts';
import { assert } from '../../../lib/util/assert.ts';
import { leader, TestNode } from '../raft/test-node.ts';
import { MALFORMED, toBytes } from './corpus.ts';
import { framesWithChecksum } from './peer-frames.ts';

const one: NodeIdentity = { cluster: 'local', node: 1, incarnation: 5 };
const two: NodeIdentity = { cluster: 'local', node: 2, incarnation: 7 };
const limits = { valueBytes: 1 << 20, recordBytes: 1 << 20 };
const topic = Buffer.from(HEARTBEAT_TOPIC);

/** Everything that reads what strangers sent. */
function decodeAll(bytes: Buffer): void {
  scanMap(bytes);
  const raw = new Raw(bytes);
  scanArray(raw, 1024);
  readString(raw);
  readUint(raw);
  readBytes(raw);
  unpack(bytes);
  sameValue(raw, ONE);
  sameValue(raw, ONE, 'canonical');
  const request = decodeRequest(bytes, limits);
  if (!('refusal' in request)) {
    parseCommand(request, limits);
    parseMembershipChanges(request);
  }
  const parts = splitRequests(bytes, limits.valueBytes);
  const [first] = parts;
  if (first instanceof FastPathBatch && first.ids.length === 1 && parts.length === 1) {
    assertSame(first, request);
  }
  const all = parts.flatMap((one) => (one instanceof FastPathBatch ? one.requests : [one]));
  assert(isDeepStrictEqual(all, splitMaps(bytes)), 'a frame is taken to pieces in another way');
  decodeReply(bytes);
  decodePeerMessage([bytes], two, limits);
  decodePeerMessage([HEADER, bytes], two, limits);
  decodePeerMessage([FORWARD_HEADER, bytes], two, limits);
  decodeHeartbeat(topic, bytes, two);
  decodeEvent(topic, bytes);
}

/** A plain request is what every reader of requests says that it is, and is taken. */
function assertSame(run: FastPathBatch, request: Request | InvalidRequest): void {
  const isTaken = !('refusal' in request) && !('ok' in parseCommand(request, limits));
  assert(isTaken, 'what is no request is taken for a plain one');
  const { id, op, timeoutMs, history, session, args } = request;
  const told = [run.ids[0], run.op, run.timeoutMs, run.clusterId, run.isInSession];
  const key = op === 'get' ? readString(args.get('key') as Raw) : null;
  assert(
    isDeepStrictEqual(told, [id, op, timeoutMs, history, session !== null]) &&
      (key === null || key === run.key(0).toString()),
    'a plain request is taken for another',
  );
}

const ONE = new Raw(Buffer.from([1]));
const appendEntries = encodeRaftMessage(
  {
    from: 1,
    to: 2,
    message: {
      kind: 'AppendEntries',
      term: 2,
      prev: { index: 3, term: 1 },
      entries: [4, 5].map((index) => makeEntry(index, 2, 'command', Buffer.from('payload'))),
      commit: 3,
    },
  },
  one,
);
const [HEADER = Buffer.alloc(0)] = appendEntries;
const forward = encodeForward([{ internalId: 1, frame: Buffer.from('request') }], 2, one)[0] ?? [];
const [FORWARD_HEADER = Buffer.alloc(0)] = forward;

const isRefused = test.macro({
  exec(t, bytes: Buffer) {
    const request = decodeRequest(bytes, limits);
    const taken = 'refusal' in request ? request : parseCommand(request, limits);
    t.true('refusal' in taken || 'ok' in taken);
    t.is(typeof decodeReply(bytes), 'string');
    t.is(typeof decodePeerMessage([bytes], two, limits), 'string');
    t.is(typeof decodeHeartbeat(topic, bytes, two), 'string');
    t.is(typeof decodeEvent(topic, bytes), 'string');
  },
  title: (what) => `refused by every decoder: ${what}`,
});

for (const malformed of MALFORMED) test(malformed.what, isRefused, toBytes(malformed));

test.serial(
  'N03: the whole corpus takes little time and memory, and leaves nothing behind',
  (t) => {
    const corpus = MALFORMED.map(toBytes);
    const rss = process.memoryUsage().rss;
    const cpu = process.cpuUsage();
    for (const bytes of corpus) decodeAll(bytes);
    const { user, system } = process.cpuUsage(cpu);
    t.true((user + system) / 1e6 < 2, `${(user + system) / 1e6} s of CPU time`);
    const grown = (process.memoryUsage().rss - rss) / (1 << 20);
    t.true(grown < 200, `${grown} MiB more memory`);

    t.deepEqual(Object.keys(Object.prototype), []);
    t.false('polluted' in {});
    t.like(decodeRequest(encodeRequest(1, 'get', { key: 'a' })), { id: 1, op: 'get' });
    t.deepEqual(unpack(pack({ a: [1] })), { value: { a: [1] } });
    t.is(typeof decodePeerMessage(appendEntries, two, limits), 'object');
  },
);

test.serial('N14: whatever the bytes, no decoder throws', (t) => {
  const chance = new Prng(15);
  const below = (limit: number): number => chance.whole(0, limit - 1);
  const wellFormed = [
    encodeRequest(7, 'put', { key: 'a/b', value: 'x', session: 9, seq: 4, acked: 2 }, 900),
    encodeRequest(1, 'put', { key: 'orders/1', value: { a: [1, 'x', null], b: Buffer.alloc(9) } }),
    encodeRequest(2, 'txn', {
      if: [{ key: 'a', expect: { value: 1 } }],
      else: [
        { op: 'put', key: 'a', value: 1.5 },
        { op: 'range', prefix: 'b' },
      ],
    }),
    encodeReply(3, { ok: true, entries: [{ key: 'a', value: -7, rev: 2 ** 40 }] }),
    encodeEvent({
      node: 1,
      at: 1,
      seq: 1,
      ...createHeartbeatFields(
        { kind: 'Heartbeat', term: 2, commit: { index: 3, term: 1 }, round: 4 },
        one,
      ),
    }),
    ...appendEntries,
    ...forward,
  ].map((frame) => Buffer.from(frame));

  const noise = (): Buffer => {
    const bytes = Buffer.alloc(below(60));
    for (let at = 0; at < bytes.length; at += 1) bytes[at] = below(256);
    return bytes;
  };
  const mutation = (): Buffer => {
    const bytes = Buffer.from(wellFormed[below(wellFormed.length)] as Buffer);
    for (let i = below(4); i >= 0; i -= 1) bytes[below(bytes.length)] = below(256);
    return below(4) === 0 ? bytes.subarray(0, below(bytes.length)) : bytes;
  };
  const odd = [0, 1, 2, 3, -1, 1.5, Number.NaN, 2 ** 48, 2n ** 63n, true, null, 'x', [], {}];
  const lies = (): readonly Uint8Array[] => {
    const fields = Array.from({ length: below(6) }, () => odd[below(odd.length)]);
    return framesWithChecksum(
      [1, 'local', 1, 2, 5, 1 + below(18), ...fields],
      below(2) ? noise() : undefined,
    );
  };
  for (let tried = 0; tried < 20_000; tried += 1) {
    const bytes = tried % 2 === 0 ? noise() : mutation();
    try {
      decodeAll(bytes);
      decodePeerMessage(lies(), two, limits);
    } catch (reason) {
      t.fail(`${bytes.toString('hex')}: ${reason}`);
      return;
    }
  }
  t.pass();
});

const OPCODES = 8;

/** Values that fields may have: mostly small numbers, so that many a lie is possible. */
const FIELDS: readonly unknown[] = [0, 1, 2, 3, 4, 1, 2, 3, 4, 9, true, false, -1, 1.5, 2 ** 40];

/** Mail from a peer with the right checksum, and anything at all in it. */
function lie(chance: Prng): readonly Uint8Array[] {
  const opcode = chance.whole(1, OPCODES);
  const fields = Array.from({ length: chance.whole(1, 5) }, () => chance.pick(FIELDS));
  const head = [1, 'local', chance.whole(2, 4), 1, 7, opcode, ...fields];
  if (opcode !== 5 || chance.happens(0.3)) return framesWithChecksum(head);
  const { index, term } = { index: chance.whole(0, 4), term: chance.whole(0, 3) };
  const entries = Array.from({ length: chance.whole(1, 3) }, (_, i) =>
    makeEntry(index + 1 + i, chance.whole(Math.max(1, term), 4), 'command'),
  );
  const append = [chance.whole(1, 5), index, index === 0 ? 0 : term, chance.whole(0, 9)];
  const run = Buffer.concat(entries.map(({ record }) => record));
  return framesWithChecksum(
    [1, 'local', chance.whole(2, 4), 1, 7, 5, ...append, entries.length],
    run,
  );
}

/** A server in some role, with a log of its own. */
function anybody(chance: Prng): TestNode {
  const log = chance.pick(['', '1', '1 1 2', '1 2 3 3']);
  const kind = chance.pick(['follower', 'candidate', 'leader']);
  if (kind === 'leader') return leader({ log });
  const n1 = new TestNode(1, { log });
  if (kind === 'candidate') n1.campaign();
  return n1;
}

test('N14: whatever a peer says under a right checksum, it is refused or breaks no rule of one server', (t) => {
  const chance = new Prng(14);
  const taken = new Set<string>();
  let refused = 0;
  for (let life = 0; life < 1000; life += 1) {
    const n1 = anybody(chance);
    for (let i = 0; i < 20; i += 1) {
      const mail = decodePeerMessage(lie(chance), one, limits);
      if (typeof mail === 'string') refused += 1;
      else if (mail.kind === 'Received') {
        taken.add(mail.message.kind);
        n1.receive(mail.from, mail.message);
      }
    }
  }
  t.is(taken.size, OPCODES, 'some mail of each kind is taken');
  t.true(refused > 1000);
});
