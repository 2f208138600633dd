import { deepStrictEqual, ok } from 'node:assert/strict';
import {
  createHeartbeatFields,
  decodeHeartbeat,
  HEARTBEAT_TOPIC,
} from '../../../../../lib/protocol/events.ts';
import { unpack, unpackAt } from '../../../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../../../lib/protocol/msgpack/encode.ts';
import {
  decodePeerMessage,
  encodeForward,
  encodeForwardReply,
  encodeNodeReport,
  encodePeerMessage,
  encodeRaftMessage,
  encodeRejection,
  OPCODES,
} from '../../../../../lib/protocol/peer/envelope.ts';
import { decodeItems, encodeItems } from '../../../../../lib/protocol/peer/forwarded-batch.ts';
import { makeEntry } from '../../../../../lib/raft/log/entry.ts';
import { bootstrapConfiguration } from '../../../../../lib/raft/membership/quorum.ts';
import type { Message } from '../../../../../lib/raft/message.ts';
import { checksum } from '../../../../../lib/util/checksum.ts';
import { FULL_REPORT } from '../../../../unit/protocol/report-fixture.ts';
import { identityOf, member } from '../../../../unit/streams/node-fixture.ts';
import { mutate } from '../../mutate.ts';
import type { FuzzTarget } from '../../target.ts';
import { hostileValue } from './generate-request.ts';
import { withHostileFields } from './replies.ts';

const [SENDER, RECEIVER] = [identityOf(1), identityOf(2)];
const LIMITS = { recordBytes: 1 << 20 };
const CHECKSUM_BYTES = 4;
const ITEMS = [1, 2].map((internalId) => ({ internalId, frame: Buffer.from('a request') }));
const last = { index: 3, term: 1 };
const HEARTBEAT = { kind: 'Heartbeat', term: 2, commit: last, round: 4 } as const;

function raftMessages(): readonly Message[] {
  const entries = [4, 5].map((index) => makeEntry(index, 2, 'command', Buffer.from('payload')));
  const configuration = bootstrapConfiguration([1, 2].map(member));
  const snapshot = { ...last, configuration, configurationIndex: 1, rev: 2, bytes: 9, checksum: 7 };
  const progress = { index: 3, checksum: 7, offset: 4, granted: 9 };
  return [
    HEARTBEAT,
    { kind: 'PreVote', term: 2, last },
    { kind: 'PreVoteReply', term: 2, granted: true },
    { kind: 'RequestVote', term: 2, last, isTransfer: true },
    { kind: 'RequestVoteReply', term: 2, granted: false },
    { kind: 'AppendEntries', term: 2, prev: last, entries, commit: 3 },
    { kind: 'AppendEntriesReply', term: 2, result: 'matched', index: 5 },
    { kind: 'AppendEntriesReply', term: 2, result: 'conflict', rejected: 5, hint: last },
    { kind: 'HeartbeatReply', term: 2, round: 4, last },
    { kind: 'InstallSnapshot', term: 2, snapshot, offset: 0, chunk: Buffer.alloc(4) },
    { kind: 'InstallSnapshotReply', term: 2, ...progress, result: 'continue' },
    { kind: 'TimeoutNow', term: 2 },
  ];
}

function sampleMessages(): readonly (readonly Uint8Array[])[] {
  const refused = { from: 2, cluster: SENDER.cluster, incarnation: 5 };
  return [
    ...raftMessages().map((message) => encodeRaftMessage({ from: 1, to: 2, message }, SENDER)),
    ...encodeForward(ITEMS, 2, SENDER),
    ...encodeForwardReply(ITEMS, 2, SENDER),
    encodePeerMessage('ReadIndex', { internalId: 1, byLease: false }, 2, SENDER),
    encodePeerMessage('ReadIndexReply', { internalId: 1, index: 3 }, 2, SENDER),
    encodeNodeReport(FULL_REPORT, 2, SENDER),
    encodePeerMessage('Hello', member(1), 2, SENDER),
    encodePeerMessage('VersionInfo', { version: 3, processId: 9 }, 2, SENDER),
    encodePeerMessage(
      'ClusterInfo',
      {
        clusterId: 7,
        origin: null,
        receiverIncarnation: 5,
        hasLeader: true,
        details: {
          isLogEmpty: false,
          machine: 'custom',
          machineVersion: 1,
          enabledMachineVersion: 0,
        },
      },
      2,
      SENDER,
    ),
    ...(['DuplicateProcess', 'VersionUnsupported', 'IncarnationMismatch'] as const).map((reason) =>
      encodeRejection(refused, reason, { index: 1, version: 3, processId: 9 }, SENDER),
    ),
  ];
}

/** Appends the right checksum to a header, so that the damage reaches the parsers behind that check. */
function withChecksum(header: Buffer, body: Uint8Array | undefined): readonly Uint8Array[] {
  const decoded = unpackAt(header, 0);
  const opcode = typeof decoded === 'object' && Array.isArray(decoded.value) && decoded.value[5];
  const coversBody = [OPCODES.Forward, OPCODES.ForwardReply, OPCODES.InstallSnapshot].includes(
    opcode,
  );
  const sum = Buffer.alloc(CHECKSUM_BYTES);
  sum.writeUInt32LE(body && coversBody ? checksum(body, checksum(header)) : checksum(header));
  return [Buffer.concat([header, sum]), ...(body ? [body] : [])];
}

/** Raft messages, handshakes, reports and forwarded batches. The input is the header without its checksum. */
export const peerMessages: FuzzTarget = {
  name: 'peer-messages',
  start() {
    const messages = sampleMessages().map(([header, body]) => {
      return { header: Buffer.from(header as Uint8Array).subarray(0, -CHECKSUM_BYTES), body };
    });
    const decode = (frames: readonly Uint8Array[]) => decodePeerMessage(frames, RECEIVER, LIMITS);
    for (const { header, body } of messages) {
      ok(typeof decode(withChecksum(header, body)) === 'object', 'a sample message is rejected');
    }
    const bodies = messages.flatMap(({ body }) => (body ? [body] : []));
    return {
      samples: messages.map(({ header }) => header),
      generate(random) {
        const { value } = unpack(random.pick(messages).header) as { value: unknown[] };
        const damage = (fields: readonly unknown[]): unknown[] => {
          const i = random.integer(0, fields.length - 1);
          const field = fields[i];
          const descends = Array.isArray(field) && random.integer(0, 3) > 0;
          return fields.with(i, descends ? damage(field) : hostileValue(random));
        };
        return pack(damage(value));
      },
      check(input, random) {
        decode([input]);
        for (const body of [undefined, ...bodies]) decode(withChecksum(input, body));
        const { header, body = input } = random.pick(messages);
        decode(withChecksum(header, mutate(body, random, bodies)));
      },
    };
  },
};

export const forwardedBatches: FuzzTarget = {
  name: 'peer-forwarded-batches',
  start: () => ({
    samples: [encodeItems(ITEMS), encodeItems(ITEMS.slice(1))],
    check(input) {
      for (const count of [1, 2, 3, 65_536]) {
        const items = decodeItems(input, count);
        if (typeof items !== 'string') deepStrictEqual(encodeItems(items), input);
      }
    },
  }),
};

export const heartbeats: FuzzTarget = {
  name: 'peer-heartbeats',
  start() {
    const event = { node: 1, at: 1, seq: 1, ...createHeartbeatFields(HEARTBEAT, SENDER) };
    return {
      samples: [pack(event)],
      generate: (random) => withHostileFields(event, random),
      check(input) {
        const decoded = decodeHeartbeat(Buffer.from(HEARTBEAT_TOPIC), input, RECEIVER);
        // The checksum rejects any change to what the heartbeat says.
        if (typeof decoded !== 'string') deepStrictEqual(decoded.heartbeat, HEARTBEAT);
      },
    };
  },
};
