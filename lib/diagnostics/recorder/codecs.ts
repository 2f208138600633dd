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
import type { Capacity, EntryCost, LogRoom } from '../../raft/state/capacity.ts';
import type { SavedState } from '../../raft/state/init.ts';
import type { Pace } from '../../raft/state/pace.ts';
import type { FailoverState, Leader, RaftRole } from '../../raft/state/state.ts';
import { ENTRIES, ENTRIES_MAX, zeroFilled } from './entry-runs.ts';
import { CHANGES } from './membership-changes.ts';

/*
 * Codecs for the states and turns in a flight recording. They store fields and tags by position.
 * Only the release that wrote a recording reads it, so the next release may change any of them.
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

/** Returns the codecs of consecutive fields that are numbers. */
export function numbers<Name extends string>(...names: readonly Name[]) {
  const codecs = Object.fromEntries(names.map((name) => [name, is.number]));
  return codecs as Record<Name, typeof is.number>;
}

const TIMED_WRITE = is.orNull(is.struct({ index: is.number, startedAt: is.number }));

const PACE = is.struct<Pace>({
  ...numbers('loopLagMs', 'diskLagMs', 'sampledAt', 'lastIndex'),
  ownWrite: TIMED_WRITE,
  othersWrite: TIMED_WRITE,
  othersMs: is.number,
});

const LEADER = is.struct<Omit<Leader, 'name'>>({
  ...numbers('round', 'nextHeartbeatAt', 'lastHeartbeatAt', 'announcedCommit', 'uncommittedBytes'),
  reads: is.struct({
    waiting: is.list(is.number),
    inflight: is.orNull(
      is.struct({ round: is.number, index: is.number, requestIds: is.list(is.number) }),
    ),
    broadcastAt: is.number,
    fastQuorum: is.list(is.number),
  }),
  sentTimeoutNow: is.boolean,
  lease: is.struct({
    electedAt: is.number,
    confirmedAt: is.number,
    unconfirmed: is.list(is.struct({ round: is.number, sentAt: is.number })),
    ...numbers('confirmedRound', 'firstRound', 'lastReadAt'),
  }),
  progress: is.map(
    is.number,
    is.struct({
      mode: is.oneOf('probe', 'replicate', 'snapshot'),
      match: is.number,
      next: is.number,
      probeSent: is.boolean,
      loading: is.boolean,
      ...numbers('pendingSnapshot', 'snapshotAttempts', 'inflightBytes', 'sentAt', 'sentAtRound'),
      ...numbers('lastContactAt', 'round', 'missedHeartbeats'),
      ...numbers('ackedIndex', 'ackedAtRound', 'regressedSince'),
      inflight: is.list(is.struct({ last: is.number, bytes: is.number })),
      deliveredAt: is.number,
      bytesInTransit: is.number,
      hasSendFailed: is.boolean,
      readyIndex: is.number,
      readyAt: is.number,
    }),
  ),
  change: is.orNull(is.struct({ requestId: is.number, index: is.number })),
  catchUps: is.list(is.struct(numbers('id', 'round', 'match', 'target', 'startedAt'))),
  departing: is.map(is.number, is.millisOrNull),
  linkCheck: is.struct({ round: is.number, sentAt: is.number }),
  pace: PACE,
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
    ...numbers('writable', 'measuredIndex', 'largestWrite'),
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
  delayedAcks: is.list(is.struct(numbers('to', 'term', 'index', 'dueIndex'))),
});

const CANDIDATE = is.struct({ votes: is.map(is.number, is.boolean) });

/** Codec for the Raft state. */
export const STATE = is.struct<SavedState>({
  id: is.number,
  settings: is.struct({
    ...numbers('heartbeatMs', 'electionMsMin', 'electionMsMax', 'leaseMs', 'diskStallMs'),
    ...numbers('inflightMessagesMax', 'inflightBytesMax', 'messageBytesMax', 'windowBytesMax'),
    ...numbers('uncommittedBytesMax', 'keepEntries'),
    releasesEntries: is.boolean,
  }),
  configurations: is.list(is.struct({ index: is.number, configuration: CONFIGURATION })),
  wasMember: is.boolean,
  now: is.number,
  random: is.number,
  hard: is.struct({ term: is.number, vote: is.nodeOrNull }),
  ...numbers('commit', 'applyingIndex', 'electionDeadline'),
  unpersistedSince: is.millisOrNull,
  clockAt: is.number,
  leaderCommit: is.entryId,
  snapshot: is.orNull(SNAPSHOT),
  transfer: is.orNull(
    is.struct({
      to: is.nodeOrNull,
      ...numbers('term', 'deadline', 'round'),
      sentTimeoutNow: is.boolean,
      requestIds: is.list(is.number),
      handOvers: is.number,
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
  failover: FAILOVER,
  limitIndex: is.number,
  runningPeers: is.list(is.number),
  mayLeaderBeBusy: is.boolean,
  emptyPeers: is.orNull(is.list(is.number)),
  capacity: CAPACITY,
  hardStateSince: is.millisOrNull,
  handOvers: is.struct({ count: is.number, forgetAt: is.number }),
  missedPing: is.orNull(MISSED_PING),
  congestedUntil: is.number,
  restoredAt: is.orNull(is.number),
  retentionIndex: is.number,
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
export function decodeTurn(value: unknown): Turn {
  const [now, ...items] = Array.isArray(value) ? value : [];
  if (!Number.isFinite(now)) throw new TypeError('a turn does not begin with its time');
  let entryCount = 0;
  const inputs = items.map((item) => {
    if (!Array.isArray(item)) throw new TypeError('an input of a turn is not a list');
    const input = is.decodeFields(INPUT, new is.FieldReader(item));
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
  createRaftMessageCodecs(ENTRIES, {
    encode: (fields, chunk) => void fields.push(chunk.length),
    decode: (fields) => zeroFilled(PAYLOAD_BYTES.decode(fields)),
  }),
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

/** The position of each kind is its stored tag. */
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
  SnapshotSendFinished: is.struct({ ...numbers('to', 'term', 'index'), ok: is.boolean }),
  // An input with `wallMs` always has `skipMs`, because only the last fields can be omitted.
  ExpiryDue: is.struct<Omit<Input<'ExpiryDue'>, 'kind'>>({
    skipMs: is.trailing(is.safeUint),
    wallMs: is.trailing(is.safeUint),
    wallOffsets: is.trailing(is.struct({ earliest: is.number, latest: is.number })),
  }),
  LinkChanged: is.struct({ peer: is.number, up: is.boolean }),
  PingChanged: is.struct({ peer: is.number, up: is.boolean }),
  PeerSteppedDown: is.struct({ peer: is.number, term: is.number }),
  RoomChanged: is.struct({ room: ROOM }),
  ReadyIndexChanged: is.struct({ index: is.number }),
});
