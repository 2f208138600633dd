import {
  createHeartbeatFields,
  encodeEvent,
  HEARTBEAT_TOPIC,
} from '../../../lib/protocol/events.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { encodeRaftMessage } from '../../../lib/protocol/peer/envelope.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import type { Message } from '../../../lib/raft/message.ts';
import type { NodeId } from '../../../lib/raft/types.ts';
import { CLUSTER, initialIncarnation } from '../../../lib/sim/identity.ts';
import type { Prng } from '../../../lib/sim/prng.ts';

type Generator = (prng: Prng, from: NodeId, to: NodeId) => readonly Uint8Array[];

/** A term far in the future. A node that accepted it would depose the leader. */
const FUTURE_TERM = 1_000_000;
const APPEND: Message = {
  kind: 'AppendEntries',
  term: FUTURE_TERM,
  prev: { index: 0, term: 0 },
  entries: [],
  commit: 0,
};
const VOTE: Message = {
  kind: 'RequestVote',
  term: FUTURE_TERM,
  last: { index: 900, term: FUTURE_TERM - 1 },
};

function encode(cluster: string, from: NodeId, to: NodeId, message: Message): Uint8Array[] {
  return encodeRaftMessage(
    { from, to, message },
    { cluster, node: from, incarnation: initialIncarnation(from) },
  );
}

const GENERATORS: readonly Generator[] = [
  // Bytes that are not a peer message.
  () => [],
  () => [Buffer.alloc(0)],
  (prng) => [randomBytes(prng, prng.integer(1, 200))],
  (prng) => [randomBytes(prng, 20), randomBytes(prng, 20), randomBytes(prng, 20)],
  () => [Buffer.alloc(1 << 20, 0x91)],
  () => [pack([1, CLUSTER, 1])],
  // The wrong cluster, the wrong recipient, the recipient as sender, and an unknown sender.
  (prng, from, to) => encode('another', from, to, prng.pick([VOTE, APPEND])),
  (prng, from, to) => encode(CLUSTER, from, to + 1, prng.pick([VOTE, APPEND])),
  (prng, _, to) => encode(CLUSTER, to, to, prng.pick([VOTE, APPEND])),
  (prng, _, to) => encode(CLUSTER, 99, to, prng.pick([VOTE, APPEND])),
  // Field values that no correct node sends.
  (_, from, to) => encode(CLUSTER, from, to, { ...VOTE, term: 2 ** 53 - 1 }),
  (_, from, to) => encode(CLUSTER, from, to, { ...VOTE, term: Number.NaN }),
  (_, from, to) => encode(CLUSTER, from, to, { ...VOTE, term: -1 }),
  (_, from, to) =>
    encode(CLUSTER, from, to, { ...VOTE, last: { index: 5, term: FUTURE_TERM + 1 } }),
  (_, from, to) => encode(CLUSTER, from, to, appendWithGap()),
  // A valid header followed by random bytes instead of entries.
  (prng, from, to) => {
    const [header = Buffer.alloc(0)] = encode(CLUSTER, from, to, appendWithGap());
    return [header, randomBytes(prng, 64)];
  },
];

/** Generates frames that the receiver must reject without changing its state. */
export function generateInvalidMessage(prng: Prng, from: NodeId, to: NodeId): readonly Buffer[] {
  return prng.pick(GENERATORS)(prng, from, to) as readonly Buffer[];
}

/** Generates a heartbeat that must be ignored: it has the wrong cluster, sender or checksum. */
export function generateInvalidHeartbeat(prng: Prng, from: NodeId): readonly Buffer[] {
  const [cluster, node, changed] = prng.pick([
    ['another', from, {}],
    [CLUSTER, 99, {}],
    [CLUSTER, from, { term: FUTURE_TERM + 1 }],
  ] as const);
  const commit = { index: 0, term: 0 };
  const heartbeat = { kind: 'Heartbeat', term: FUTURE_TERM, round: 1, commit } as const;
  const fields = createHeartbeatFields(heartbeat, {
    cluster,
    node,
    incarnation: initialIncarnation(node),
  });
  const event = { node, at: 1, seq: 1, ...fields, ...changed };
  return [Buffer.from(HEARTBEAT_TOPIC), encodeEvent(event)];
}

/** Returns an AppendEntries message whose entries do not follow `prev`. */
function appendWithGap(): Message {
  const entries = [makeEntry(12, FUTURE_TERM, 'noop')];
  return {
    kind: 'AppendEntries',
    term: FUTURE_TERM,
    prev: { index: 10, term: 2 },
    entries,
    commit: 12,
  };
}

function randomBytes(prng: Prng, length: number): Buffer {
  return Buffer.from(Array.from({ length }, () => prng.integer(0, 255)));
}
