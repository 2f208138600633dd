import * as is from '../../protocol/codec.ts';
import { OPCODES } from '../../protocol/peer/envelope.ts';
import {
  CONFIGURATION,
  createRaftMessageCodecs,
  SNAPSHOT as WIRE_SNAPSHOT,
  withConfigurationIndex,
} from '../../protocol/peer/raft-messages.ts';
import type { Input, Proposal, Turn } from '../../raft/input.ts';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import type { Message } from '../../raft/message.ts';
import { proposedRequestIds } from '../../raft/proposals.ts';
import {
  type Capacity,
  createCapacity,
  type EntryCost,
  type LogRoom,
} from '../../raft/state/capacity.ts';
import { createFailoverState, type SavedState } from '../../raft/state/init.ts';
import { createPace, NO_HAND_OVERS, type Pace } from '../../raft/state/pace.ts';
import type { FailoverState, Leader, RaftRole } from '../../raft/state/state.ts';
import { type NodeId, ORIGIN } from '../../raft/types.ts';
import { ENTRIES, ENTRIES_MAX, zeroFilled } from './entry-runs.ts';
import { CHANGES } from './membership-changes.ts';

/*
 * Codecs for the states and turns in a flight recording. They store fields and tags by position,
 * not by name. Renaming a field or a tag is safe; reordering or removing one changes the format.
 */

/**
 * Codec for snapshot metadata: the wire fields, followed by the optional configuration index. A
 * snapshot inside a peer message has only the wire fields.
 */
const SNAPSHOT: is.Codec<Snapshot> = {
  encode(fields, snapshot) {
    WIRE_SNAPSHOT.encode(fields, snapshot);
    const { configurationIndex } = snapshot;
    fields.push(configurationIndex !== undefined);
    if (configurationIndex !== undefined) fields.push(configurationIndex);
  },
  decode(fields) {
    const snapshot = WIRE_SNAPSHOT.decode(fields);
    return is.boolean.decode(fields) ? withConfigurationIndex(snapshot, fields) : snapshot;
  },
};

/** The format of each output array of `encodeState`, in which `sinceFormat` omits later fields. */
const FORMAT_OF_FIELDS = new WeakMap<unknown[], number>();

/** A field that was added in `format`. Older recordings yield `defaultValue`. */
function sinceFormat<T>(format: number, codec: is.Codec<T>, defaultValue: T): is.Codec<T> {
  return {
    ...is.since(format, codec, defaultValue),
    encode(fields, value) {
      if ((FORMAT_OF_FIELDS.get(fields) ?? format) >= format) codec.encode(fields, value);
    },
  };
}

/** Encodes a state in recording format 7 or later. */
export function encodeState(state: SavedState, format: number): readonly unknown[] {
  const fields: unknown[] = [];
  FORMAT_OF_FIELDS.set(fields, format);
  STATE.encode(fields, state);
  return fields;
}

const TIMED_WRITE = is.orNull(is.struct({ index: is.number, startedAt: is.number }));

const PACE = is.struct<Pace>({
  loopLagMs: is.number,
  diskLagMs: is.number,
  sampledAt: is.number,
  lastIndex: is.number,
  ownWrite: TIMED_WRITE,
  othersWrite: TIMED_WRITE,
  othersMs: is.number,
});

const LEADER = is.struct<Omit<Leader, 'name'>>({
  round: is.number,
  nextHeartbeatAt: is.number,
  lastHeartbeatAt: is.since(6, is.number, Number.NEGATIVE_INFINITY),
  announcedCommit: is.number,
  uncommittedBytes: is.number,
  reads: is.struct({
    // Before format 4, the leader's own clock was stored here.
    waiting: is.afterRemovedField(4, is.number, is.list(is.number)),
    inflight: is.orNull(
      is.struct({ round: is.number, index: is.number, requestIds: is.list(is.number) }),
    ),
    broadcastAt: is.since(6, is.number, Number.POSITIVE_INFINITY),
    fastQuorum: is.since<readonly NodeId[]>(6, is.list(is.number), []),
  }),
  sentTimeoutNow: is.boolean,
  lease: is.struct({
    electedAt: is.number,
    confirmedAt: is.number,
    unconfirmed: is.list(is.struct({ round: is.number, sentAt: is.number })),
    confirmedRound: sinceFormat(8, is.number, 0),
    firstRound: sinceFormat(8, is.number, 0),
    lastReadAt: sinceFormat(8, is.number, Number.NEGATIVE_INFINITY),
  }),
  progress: is.map(
    is.number,
    is.struct({
      mode: is.oneOf('probe', 'replicate', 'snapshot'),
      match: is.number,
      next: is.number,
      probeSent: is.boolean,
      loading: is.boolean,
      pendingSnapshot: is.number,
      snapshotAttempts: is.number,
      inflightBytes: is.number,
      sentAt: is.number,
      sentAtRound: is.number,
      lastContactAt: is.number,
      round: is.number,
      missedHeartbeats: is.since(6, is.number, 0),
      ackedIndex: is.since(4, is.number, 0),
      ackedAtRound: is.since(4, is.number, 0),
      regressedSince: is.since(4, is.number, Number.POSITIVE_INFINITY),
      inflight: is.list(is.struct({ last: is.number, bytes: is.number })),
      deliveredAt: sinceFormat(8, is.number, 0),
      bytesInTransit: sinceFormat(8, is.number, 0),
      hasSendFailed: sinceFormat(8, is.boolean, false),
      readyIndex: sinceFormat(10, is.number, 0),
      readyAt: sinceFormat(10, is.number, 0),
    }),
  ),
  change: is.orNull(is.struct({ requestId: is.number, index: is.number })),
  catchUps: is.list(
    is.struct({
      id: is.number,
      round: is.number,
      match: is.number,
      target: is.number,
      startedAt: is.number,
    }),
  ),
  departing: is.map(is.number, is.millisOrNull),
  linkCheck: sinceFormat(8, is.struct({ round: is.number, sentAt: is.number }), {
    round: 0,
    sentAt: 0,
  }),
  pace: sinceFormat(12, PACE, createPace(0, 0)),
});

const FAILOVER = is.struct<FailoverState>({
  connected: is.list(is.number),
  leaseGrantedAt: is.number,
  lostLink: is.orNull(is.struct({ leader: is.number, term: is.number, at: is.number })),
  isLeaderSuspected: is.boolean,
  campaignAt: is.number,
  suspendedUntil: is.number,
});

const MISSED_PING = is.struct({ peer: is.number, at: is.number, congestedAt: is.millisOrNull });

const ROOM = is.orNull(
  is.struct<LogRoom>({
    writable: is.number,
    measuredIndex: is.number,
    largestWrite: is.number,
    isExhausted: is.boolean,
    isNeeded: is.boolean,
  }),
);

const COSTS: is.Codec<readonly EntryCost[]> = is.list(
  is.struct({ bytes: is.number, addsData: is.boolean }),
);

const CAPACITY = is.struct<Capacity>({
  room: ROOM,
  held: is.list(
    is.struct({
      from: is.number,
      term: is.number,
      prev: is.entryId,
      entries: ENTRIES,
      commit: is.number,
      costs: COSTS,
    }),
  ),
  unmeasured: is.list(is.struct({ last: is.number, bytes: is.number })),
  readyIndex: is.number,
  delayedAcks: is.list(
    is.struct({ to: is.number, term: is.number, index: is.number, dueIndex: is.number }),
  ),
});

/** In format 8, an unused flag follows this setting. */
const KEEP_ENTRIES: is.Codec<number> = {
  ...is.number,
  decode(fields) {
    const value = is.number.decode(fields);
    if (fields.format === 8) is.ifTrue.decode(fields);
    return value;
  },
};

const CANDIDATE = is.struct({ votes: is.map(is.number, is.boolean) });

/**
 * Codec for the Raft state. Add a new field at the end of its record, but before any `is.trailing`
 * field. A new field needs a new recording format (segment.ts) and a wrapper like `sinceFormat`.
 */
export const STATE = is.struct<SavedState>({
  id: is.number,
  settings: is.struct({
    heartbeatMs: is.number,
    electionMsMin: is.number,
    electionMsMax: is.number,
    leaseMs: is.number,
    diskStallMs: is.number,
    inflightMessagesMax: is.number,
    inflightBytesMax: is.number,
    messageBytesMax: is.number,
    windowBytesMax: is.number,
    uncommittedBytesMax: is.number,
    keepEntries: KEEP_ENTRIES,
    releasesEntries: sinceFormat(13, is.boolean, false),
  }),
  configurations: is.list(is.struct({ index: is.number, configuration: CONFIGURATION })),
  wasMember: is.boolean,
  now: is.number,
  random: is.number,
  hard: is.struct({ term: is.number, vote: is.nodeOrNull }),
  commit: is.number,
  applyingIndex: is.number,
  electionDeadline: is.number,
  unpersistedSince: is.millisOrNull,
  clockAt: is.since(4, is.number, 0),
  leaderCommit: is.since(4, is.entryId, ORIGIN),
  snapshot: is.orNull(SNAPSHOT),
  transfer: is.orNull(
    is.struct({
      to: is.nodeOrNull,
      term: is.number,
      deadline: is.number,
      round: is.number,
      sentTimeoutNow: is.boolean,
      requestIds: is.list(is.number),
      handOvers: sinceFormat(12, is.number, 0),
    }),
  ),
  log: is.struct({
    base: is.entryId,
    last: is.entryId,
    persisted: is.number,
    epoch: is.number,
    terms: is.list(is.struct({ term: is.number, first: is.number })),
    tail: ENTRIES,
  }),
  role: is.variant<RaftRole, 'name'>('name', {
    follower: is.struct({ leader: is.nodeOrNull, lastContactAt: is.number }),
    precandidate: CANDIDATE,
    candidate: CANDIDATE,
    leader: LEADER,
  }),
  failover: sinceFormat(8, FAILOVER, createFailoverState(Number.NEGATIVE_INFINITY)),
  limitIndex: sinceFormat(10, is.number, 0),
  runningPeers: sinceFormat(11, is.list(is.number), []),
  mayLeaderBeBusy: sinceFormat(11, is.boolean, false),
  emptyPeers: sinceFormat(11, is.orNull(is.list(is.number)), null),
  capacity: sinceFormat(11, CAPACITY, createCapacity()),
  hardStateSince: sinceFormat(12, is.millisOrNull, null),
  handOvers: sinceFormat(12, is.struct({ count: is.number, forgetAt: is.number }), NO_HAND_OVERS),
  missedPing: sinceFormat(12, is.orNull(MISSED_PING), null),
  congestedUntil: sinceFormat(12, is.number, Number.NEGATIVE_INFINITY),
  restoredAt: sinceFormat(12, is.orNull(is.number), null),
  retentionIndex: is.trailing(is.number, 0),
});

/**
 * Encodes a turn as its time followed by one list of fields per input. Only the length of each
 * command is kept, so a recording shows what a node decided but not what clients stored.
 */
export function encodeTurn({ now, inputs }: Turn): readonly unknown[] {
  const items: unknown[] = [now];
  for (const input of inputs) items.push(is.encodeFields(INPUT, input));
  return items;
}

/** @throws {TypeError} if `value` is not a valid turn. */
export function decodeTurn(value: unknown, format: number): Turn {
  const [now, ...items] = Array.isArray(value) ? value : [];
  if (!Number.isFinite(now)) throw new TypeError('a turn does not begin with its time');
  let entryCount = 0;
  const inputs = items.map((item) => {
    if (!Array.isArray(item)) throw new TypeError('an input of a turn is not a list');
    const input = is.decodeFields(INPUT, new is.FieldReader(item, format));
    entryCount += countEntries(input);
    if (entryCount > ENTRIES_MAX)
      throw new TypeError(`a turn has more than ${ENTRIES_MAX} entries`);
    return input;
  });
  return { now, inputs };
}

/** Returns the number of log entries that an input carries. */
export function countEntries(input: Input): number {
  const carrier = input.kind === 'Received' ? input.message : input;
  return 'entries' in carrier ? carrier.entries.length : 0;
}

/**
 * Request IDs usually increase by one, so each is stored as the difference from the previous ID.
 */
const REQUEST_IDS: is.Codec<number[]> = {
  encode(fields, requestIds) {
    fields.push(requestIds.length);
    let previousId = 0;
    for (const requestId of requestIds) {
      fields.push(requestId - previousId);
      previousId = requestId;
    }
  },
  decode(fields) {
    let requestId = 0;
    return NUMBERS.decode(fields).map((delta) => {
      requestId += delta;
      return requestId;
    });
  },
};

const NUMBERS = is.list(is.number);
const PAYLOAD_BYTES = is.integer(0, 1 << 28);

/**
 * Stores the request IDs of all commands, then one number per command: twice its payload size, plus
 * one if the command starts or renews a TTL (`timed`).
 */
const PROPOSALS: is.Codec<Proposal[]> = {
  encode(fields, proposals) {
    REQUEST_IDS.encode(fields, proposedRequestIds(proposals));
    for (const { payload, ends = [payload.length], timed } of proposals) {
      let start = 0;
      for (const end of ends) {
        fields.push((end - start) * 2 + (timed ? 1 : 0));
        start = end;
      }
    }
  },
  decode(fields) {
    return REQUEST_IDS.decode(fields).map((requestId) => {
      const sizeAndFlag = PAYLOAD_BYTES.decode(fields);
      const payload = zeroFilled(sizeAndFlag >>> 1);
      return sizeAndFlag % 2 === 0 ? { requestId, payload } : { requestId, payload, timed: true };
    });
  },
};

/**
 * Stores a message with its wire fields, except that a snapshot chunk is reduced to its length and
 * entries to the parts that the core reads.
 */
const MESSAGE = is.variant<Message, 'kind'>(
  'kind',
  createRaftMessageCodecs(
    // Before format 5, the number of entries came first.
    is.afterRemovedField(5, is.number, ENTRIES),
    {
      encode: (fields, chunk) => void fields.push(chunk.length),
      decode: (fields) => zeroFilled(PAYLOAD_BYTES.decode(fields)),
    },
  ),
  OPCODES,
);

/** Most inputs are messages, so their encoder is written by hand to skip the generic field loop. */
const RECEIVED: is.Codec<Omit<Input<'Received'>, 'kind'>> = {
  ...is.struct({ from: is.number, message: MESSAGE, costs: is.trailing(COSTS) }),
  encode(fields, { from, message, costs }) {
    fields.push(from);
    MESSAGE.encode(fields, message);
    // The core does not read this last field, so it is not part of the recording format.
    if (message.kind === 'InstallSnapshotReply' && message.repliedAt !== undefined) fields.pop();
    if (costs) COSTS.encode(fields, costs);
  },
};

/** The position of each kind is its stored tag. Add new kinds at the end. */
const INPUT = is.variant<Input, 'kind'>('kind', {
  Tick: is.struct({}),
  Received: RECEIVED,
  Proposed: is.struct({ proposals: PROPOSALS }),
  ReadIndexRequested: is.struct({ byLease: is.ifTrue, requestIds: REQUEST_IDS }),
  LogPersisted: is.struct({ term: is.number, last: is.number, epoch: is.number }),
  EntriesLoaded: is.struct({ to: is.number, entries: ENTRIES }),
  Unreachable: is.struct({ peer: is.number }),
  TransferRequested: is.struct({ requestId: is.number, to: is.nodeOrNull }),
  ReconfigureRequested: is.struct({
    requestId: is.number,
    changes: CHANGES,
    minIndex: is.trailing(is.number),
  }),
  SnapshotCreated: is.struct({
    snapshot: SNAPSHOT,
    retentionIndex: is.trailing(is.number),
    limitIndex: is.trailing(is.number),
  }),
  SnapshotReceived: is.struct({ snapshot: SNAPSHOT }),
  SnapshotSendFinished: is.struct({
    to: is.number,
    term: is.number,
    index: is.number,
    ok: is.boolean,
  }),
  // An input with `wallMs` always has `skipMs`, because only the last fields can be omitted.
  ExpiryDue: is.struct<{ skipMs?: number; wallMs?: number }>({
    skipMs: is.trailing(is.safeUint),
    wallMs: is.trailing(is.safeUint),
  }),
  LinkChanged: is.struct({ peer: is.number, up: is.boolean }),
  PingChanged: is.struct({ peer: is.number, up: is.boolean }),
  PeerSteppedDown: is.struct({ peer: is.number, term: is.number }),
  RoomChanged: is.struct({ room: ROOM }),
  ReadyIndexChanged: is.struct({ index: is.number }),
});
