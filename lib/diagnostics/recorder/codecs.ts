import * as is from '../../protocol/codec.ts';
import { OPCODES } from '../../protocol/peer/envelope.ts';
import {
  CONFIGURATION,
  shapesOfMessages,
  SNAPSHOT as UNNAMED,
  withConfigurationIndex,
} from '../../protocol/peer/raft-messages.ts';
import type { Input, Proposal, Turn } from '../../raft/input.ts';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import type { Message } from '../../raft/message.ts';
import { proposedTokens } from '../../raft/proposals.ts';
import type { StateImage } from '../../raft/state/init.ts';
import type { Leader, Role } from '../../raft/state/state.ts';
import { type NodeId, ORIGIN } from '../../raft/types.ts';
import { blank, ENTRIES, ENTRIES_MAX } from './entry-runs.ts';
import { CHANGES } from './membership-changes.ts';

/*
 * These codecs store fields and tags by position, not by name. Renaming an entry is safe; reordering or removing
 * one changes the format.
 */

/** A snapshot that is there; one on its way has the fields of the wire. */
const SNAPSHOT: is.Shape<Snapshot> = {
  put(fields, snapshot) {
    UNNAMED.put(fields, snapshot);
    const { configurationIndex } = snapshot;
    fields.push(configurationIndex !== undefined);
    if (configurationIndex !== undefined) fields.push(configurationIndex);
  },
  take(fields) {
    const snapshot = UNNAMED.take(fields);
    return is.flag.take(fields) ? withConfigurationIndex(snapshot, fields) : snapshot;
  },
};

const LEADER = is.record<Omit<Leader, 'name'>>({
  round: is.number,
  beatAt: is.number,
  lastBeatAt: is.since(6, is.number, Number.NEGATIVE_INFINITY),
  told: is.number,
  uncommittedBytes: is.number,
  reads: is.record({
    // before format 4 a leader had a clock of its own, which stood here
    waiting: is.after(4, is.number, is.list(is.number)),
    attached: is.orNull(
      is.record({ round: is.number, index: is.number, tokens: is.list(is.number) }),
    ),
    askAllAt: is.since(6, is.number, Number.POSITIVE_INFINITY),
    quick: is.since<readonly NodeId[]>(6, is.list(is.number), []),
  }),
  hasNominated: is.flag,
  contact: is.record({
    electedAt: is.number,
    at: is.number,
    beats: is.list(is.record({ round: is.number, sentAt: is.number })),
  }),
  progress: is.map(
    is.number,
    is.record({
      mode: is.word('probe', 'replicate', 'snapshot'),
      match: is.number,
      next: is.number,
      waiting: is.flag,
      loading: is.flag,
      pending: is.number,
      attempts: is.number,
      inflightBytes: is.number,
      sentAt: is.number,
      sentAfter: is.number,
      heardAt: is.number,
      round: is.number,
      missed: is.since(6, is.number, 0),
      owed: is.since(4, is.number, 0),
      owedAfter: is.since(4, is.number, 0),
      lacksSince: is.since(4, is.number, Number.POSITIVE_INFINITY),
      inflight: is.list(is.record({ last: is.number, bytes: is.number })),
    }),
  ),
  change: is.orNull(is.record({ token: is.number, index: is.number })),
  catchUps: is.list(
    is.record({
      id: is.number,
      round: is.number,
      match: is.number,
      target: is.number,
      startedAt: is.number,
    }),
  ),
  departing: is.map(is.number, is.millisOrNever),
});

const CANDIDATE = is.record({ votes: is.map(is.number, is.flag) });

/** A new member of the state is added behind the others of its type, `since` the format that has it (segment.ts). */
export const STATE = is.record<StateImage>({
  id: is.number,
  settings: is.record({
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
    keepEntries: is.number,
  }),
  configurations: is.list(is.record({ index: is.number, configuration: CONFIGURATION })),
  hasTakenPart: is.flag,
  now: is.number,
  random: is.number,
  hard: is.record({ term: is.number, vote: is.nodeOrNobody }),
  commit: is.number,
  released: is.number,
  electionDeadline: is.number,
  unstoredSince: is.millisOrNever,
  clockAt: is.since(4, is.number, 0),
  heardCommit: is.since(4, is.entryId, ORIGIN),
  snapshot: is.orNull(SNAPSHOT),
  transfer: is.orNull(
    is.record({
      to: is.nodeOrNobody,
      term: is.number,
      until: is.number,
      round: is.number,
      isSent: is.flag,
      tokens: is.list(is.number),
    }),
  ),
  log: is.record({
    base: is.entryId,
    last: is.entryId,
    stored: is.number,
    epoch: is.number,
    terms: is.list(is.record({ term: is.number, first: is.number })),
    tail: ENTRIES,
  }),
  role: is.variant<Role, 'name'>('name', {
    follower: is.record({ leader: is.nodeOrNobody, heardAt: is.number }),
    precandidate: CANDIDATE,
    candidate: CANDIDATE,
    leader: LEADER,
  }),
  outgrown: is.last(is.number, 0),
});

/**
 * A turn in a recording: its moment, then each input as a list of fields. Of commands only the length is
 * kept: a recording shows what a node decided, not what its clients stored.
 */
export function itemsOfTurn({ now, inputs }: Turn): readonly unknown[] {
  const items: unknown[] = [now];
  for (const input of inputs) items.push(is.fieldsIn(INPUT, input));
  return items;
}

/** @throws {TypeError} if `value` is not a valid turn. */
export function takeTurn(value: unknown, format: number): Turn {
  const [now, ...items] = Array.isArray(value) ? value : [];
  if (!Number.isFinite(now)) throw new TypeError('a turn does not begin with its time');
  let entries = 0;
  const inputs = items.map((item) => {
    if (!Array.isArray(item)) throw new TypeError('an input of a turn is not a list');
    const input = is.valueIn(INPUT, new is.Fields(item, format));
    entries += countEntries(input);
    if (entries > ENTRIES_MAX) throw new TypeError(`a turn has more than ${ENTRIES_MAX} entries`);
    return input;
  });
  return { now, inputs };
}

/** Returns the number of log entries that an input carries. */
export function countEntries(input: Input): number {
  const carrier = input.kind === 'Received' ? input.message : input;
  return 'entries' in carrier ? carrier.entries.length : 0;
}

/** Tokens count up, mostly by one: each is written as what it is more than the one before. */
const TOKENS: is.Shape<number[]> = {
  put(fields, tokens) {
    fields.push(tokens.length);
    let before = 0;
    for (const token of tokens) {
      fields.push(token - before);
      before = token;
    }
  },
  take(fields) {
    let token = 0;
    return NUMBERS.take(fields).map((more) => {
      token += more;
      return token;
    });
  },
};

const NUMBERS = is.list(is.number);
const PAYLOAD = is.whole(0, 1 << 28);

/** The tokens of all commands, and then of each the bytes of its payload, doubled, and one more if it is timed. */
const PROPOSALS: is.Shape<Proposal[]> = {
  put(fields, proposals) {
    TOKENS.put(fields, proposedTokens(proposals));
    for (const { payload, ends = [payload.length], timed } of proposals) {
      let start = 0;
      for (const end of ends) {
        fields.push((end - start) * 2 + (timed ? 1 : 0));
        start = end;
      }
    }
  },
  take(fields) {
    return TOKENS.take(fields).map((token) => {
      const length = PAYLOAD.take(fields);
      const payload = blank(length >>> 1);
      return length % 2 === 0 ? { token, payload } : { token, payload, timed: true };
    });
  },
};

/** The fields that it has on the wire. Of a part of a snapshot the length is kept, of entries what the core reads. */
const MESSAGE = is.variant<Message, 'kind'>(
  'kind',
  shapesOfMessages(
    // before format 5 their number stood in front
    is.after(5, is.number, ENTRIES),
    {
      put: (fields, chunk) => void fields.push(chunk.length),
      take: (fields) => blank(PAYLOAD.take(fields)),
    },
  ),
  OPCODES,
);

/** Most inputs are messages: they are written without a look at the table. */
const RECEIVED: is.Shape<Omit<Input<'Received'>, 'kind'>> = {
  ...is.record({ from: is.number, message: MESSAGE }),
  put(fields, { from, message }) {
    fields.push(from);
    MESSAGE.put(fields, message);
  },
};

/** In the order of their numbers: a new kind comes last. */
const INPUT = is.variant<Input, 'kind'>('kind', {
  Tick: is.record({}),
  Received: RECEIVED,
  Proposed: is.record({ proposals: PROPOSALS }),
  Asked: is.record({ byLease: is.ifTrue, tokens: TOKENS }),
  Stored: is.record({ term: is.number, last: is.number, epoch: is.number }),
  Loaded: is.record({ to: is.number, entries: ENTRIES }),
  Unreachable: is.record({ peer: is.number }),
  TransferAsked: is.record({ token: is.number, to: is.nodeOrNobody }),
  Reconfigured: is.record({ token: is.number, changes: CHANGES }),
  Snapshotted: is.record({ snapshot: SNAPSHOT, outgrown: is.last(is.number) }),
  Fetched: is.record({ snapshot: SNAPSHOT }),
  Delivered: is.record({ to: is.number, term: is.number, index: is.number, ok: is.flag }),
  Elapsed: is.record({}),
});
