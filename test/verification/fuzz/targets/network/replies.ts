import { deepStrictEqual } from 'node:assert/strict';
import { extractPrefixRanges } from '../../../../../lib/client/features/watch/revision-range.ts';
import {
  decodeReplies,
  decodeReply,
  encodeReply,
  errorReply,
  peekReply,
} from '../../../../../lib/protocol/client/request.ts';
import {
  BATCH_TOPIC_PREFIX,
  decodeEvent,
  EXACT_PROGRESS_TOPIC_PREFIX,
  PROGRESS_TOPIC_PREFIX,
  parseBatchTopic,
} from '../../../../../lib/protocol/events.ts';
import { unpack } from '../../../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../../../lib/protocol/msgpack/encode.ts';
import { sameValue } from '../../../../../lib/protocol/msgpack/equal.ts';
import { Raw } from '../../../../../lib/protocol/msgpack/raw.ts';
import { toJson, toText } from '../../../../../lib/protocol/msgpack/to-text.ts';
import { MESSAGE_DEPTH_MAX, valueEnd } from '../../../../../lib/protocol/msgpack/walk.ts';
import { WatchProgress } from '../../../../../lib/server/events/watch-progress.ts';
import type { Prng } from '../../../../../lib/sim/prng.ts';
import { SubscriptionTable } from '../../../../../lib/transport/subscriptions.ts';
import { mutate, randomBytes } from '../../mutate.ts';
import type { FuzzTarget } from '../../target.ts';
import { hostileValue } from './generate-request.ts';

/** Encodes `fields` after replacing some of their values with hostile ones. */
export function withHostileFields(fields: object, random: Prng): Buffer {
  const entries = Object.entries(fields).map(([name, value]) => {
    return [name, random.happens(0.2) ? hostileValue(random) : value];
  });
  return pack(Object.fromEntries(entries));
}

export const values: FuzzTarget = {
  name: 'msgpack-values',
  start: () => ({
    samples: [pack({ a: [1, -200, 1.5, 'text', null, Buffer.alloc(3), new Date(1), 2n ** 60n] })],
    generate: (random) => pack([hostileValue(random), { key: hostileValue(random) }]),
    check(input, random) {
      const decoded = unpack(input);
      const larger = Buffer.concat([input, randomBytes(random, 16)]);
      const again = unpack(larger.subarray(0, input.length));
      deepStrictEqual(toText(again), toText(decoded));
      toJson(decoded);
      const [a, b] = [new Raw(input), new Raw(mutate(input, random))];
      deepStrictEqual(sameValue(a, b, 'canonical'), sameValue(b, a, 'canonical'));
    },
  }),
};

/** Decodes a frame of replies without the fast reader. */
function decodeEach(frame: Buffer): readonly unknown[] {
  const replies: unknown[] = [];
  let start = 0;
  do {
    const found = valueEnd(frame, start, MESSAGE_DEPTH_MAX);
    const end = found < 0 ? frame.length : found;
    replies.push(decodeReply(frame.subarray(start, end)));
    start = end;
  } while (start < frame.length);
  return replies;
}

const PUT_REPLY = { id: 7, ok: true, rev: 300, index: 70_000 };

export const replies: FuzzTarget = {
  name: 'client-replies',
  start: () => ({
    samples: [
      pack(PUT_REPLY),
      encodeReply(2 ** 31, { ok: true, rev: 2 ** 40, index: 2 ** 41 }),
      encodeReply(3, { ok: true, found: true, value: { a: [1] }, rev: 1, at: 2 }),
      encodeReply(
        4,
        errorReply('NOT_LEADER', 'ask node 2', { id: 2, client: 'tcp://node.invalid:1' }),
      ),
    ],
    generate: (random) => Buffer.concat([0, 1].map(() => withHostileFields(PUT_REPLY, random))),
    check(input) {
      deepStrictEqual(decodeReplies(input), decodeEach(input));
      peekReply(input);
    },
  }),
};

const STAMP = { node: 1, at: 1_700_000_000_000, seq: 9 };
const CHANGE = { rev: 5, key: 'a/é', value: [1] };
const EVENTS = [
  { ...STAMP, ...CHANGE, after: [[2, 4]] },
  { ...STAMP, after: 4, rev: 5, changes: [CHANGE] },
  { ...STAMP, rev: 5, last: 4, every: 100, batches: true },
];
const TOPICS = ['kv.a/é', 'batch.2.a/', 'mark.a/', 'progress.2.a/', 'raft.', ''].map((text) =>
  Buffer.from(text),
);

export const events: FuzzTarget = {
  name: 'client-events',
  start: () => ({
    samples: EVENTS.map((event) => pack(event)),
    generate: (random) => withHostileFields(random.pick(EVENTS), random),
    check(input, random) {
      for (const topic of [...TOPICS, mutate(random.pick(TOPICS), random)]) {
        const event = decodeEvent(topic, input);
        if (typeof event !== 'string') extractPrefixRanges(event, input.length);
      }
    },
  }),
};

export const subscriptions: FuzzTarget = {
  name: 'subscriptions',
  start: () => ({
    samples: TOPICS.map((topic) => Buffer.concat([Buffer.of(1), topic])),
    check(input) {
      const table = new SubscriptionTable();
      table.handleMessage(input);
      for (const topic of TOPICS) {
        const prefix = input.subarray(1);
        const matches = input[0] === 1 && topic.subarray(0, prefix.length).equals(prefix);
        deepStrictEqual(table.hasSubscriber(topic.toString()), matches);
      }
      const progress = new WatchProgress(0);
      progress.setSubscriptions(
        table.startingWith(PROGRESS_TOPIC_PREFIX),
        table.startingWith(BATCH_TOPIC_PREFIX),
        table.startingWith(EXACT_PROGRESS_TOPIC_PREFIX),
      );
      progress.record({ rev: 1, key: 'a/é' });
      progress.drainBatches();
      table.startingWith(BATCH_TOPIC_PREFIX).map(parseBatchTopic);
      table.handleMessage(Buffer.concat([Buffer.of(0), input.subarray(1)]));
      deepStrictEqual(table.startingWith(''), []);
    },
  }),
};
