import { concatRecords, type Entry } from '../../raft/log/entry.ts';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import { decodeConfiguration, encodeConfiguration } from '../../raft/membership/codec.ts';
import type { Message } from '../../raft/message.ts';
import type { Configuration, EntryId, Term } from '../../raft/types.ts';
import * as is from '../codec.ts';

export const CONFIGURATION: is.Codec<Configuration> = {
  encode: (fields, configuration) => void fields.push(encodeConfiguration(configuration)),
  decode(fields) {
    const configuration = decodeConfiguration(is.bytes.decode(fields));
    if (typeof configuration !== 'string') return configuration;
    throw new is.FieldError(configuration);
  },
};

/** Snapshot metadata without the configuration index, which snapshot format 1 lacks. */
export const SNAPSHOT = is.checked(
  is.struct<Omit<Snapshot, 'configurationIndex'>>({
    index: is.index,
    term: is.term,
    configuration: CONFIGURATION,
    rev: is.index,
    bytes: is.index,
    checksum: is.u32,
  }),
  ({ index }) => (index > 0 ? null : 'the snapshot index is 0'),
);

/** Reads the configuration index from the next field, and adds it to the snapshot. */
export function withConfigurationIndex(snapshot: Snapshot, fields: is.FieldReader): Snapshot {
  const configurationIndex = is.index.decode(fields);
  if (configurationIndex <= snapshot.index) return { ...snapshot, configurationIndex };
  throw new is.FieldError('the configuration index is greater than the snapshot index');
}

const APPEND_RESULT = is.variant<
  is.Without<Message<'AppendEntriesReply'>, 'kind' | 'term'>,
  'result'
>(
  'result',
  {
    matched: is.struct({ index: is.index, notReady: is.trailing(is.ifTrue) }),
    conflict: is.struct({ rejected: is.index, hint: is.entryId }),
  },
  { matched: true, conflict: false },
);

const TERM = is.struct({ term: is.term });

/** Returns an error message if `entry` has a later term than `term`, which no valid log allows. */
function checkEntryTerm(term: Term, entry: EntryId): string | null {
  return entry.term <= term
    ? null
    : `entry ${entry.index} has term ${entry.term}, which is later than term ${term}`;
}

export const HEARTBEAT_CODEC = is.checked(
  is.struct({
    term: is.term,
    commit: is.entryId,
    round: is.index,
    withoutLease: is.trailing(is.ifTrue),
  }),
  ({ term, commit }) => checkEntryTerm(term, commit),
);

/**
 * Creates the codecs of all Raft messages (lib/raft/message.ts). The caller supplies the codecs for
 * entries and snapshot chunks, because the wire and the flight recorder store them differently.
 */
export function createRaftMessageCodecs(
  entries: is.Codec<readonly Entry[]>,
  chunk: is.Codec<Uint8Array>,
): is.Variants<Message, 'kind'> {
  const installSnapshotFields = is.struct({
    term: is.term,
    snapshot: SNAPSHOT,
    offset: is.index,
    chunk,
  });
  return {
    PreVote: is.checked(is.struct({ term: is.term, last: is.entryId }), ({ term, last }) =>
      checkEntryTerm(term - 1, last),
    ),
    PreVoteReply: is.struct({ term: is.termOrNone, granted: is.boolean }),
    RequestVote: is.checked(
      is.struct({ term: is.term, last: is.entryId, isTransfer: is.ifTrue }),
      ({ term, last }) => checkEntryTerm(term - 1, last),
    ),
    RequestVoteReply: is.struct({ term: is.term, granted: is.boolean }),
    AppendEntries: is.checked(
      is.struct({ term: is.term, prev: is.entryId, commit: is.index, entries }),
      validateAppendEntries,
    ),
    AppendEntriesReply: {
      encode(fields, reply) {
        fields.push(reply.term);
        APPEND_RESULT.encode(fields, reply);
      },
      decode: (fields, into) =>
        APPEND_RESULT.decode(fields, TERM.decode(fields, into)) as Message<'AppendEntriesReply'>,
    },
    Heartbeat: HEARTBEAT_CODEC,
    HeartbeatReply: is.struct({ term: is.term, round: is.index, last: is.entryId }),
    InstallSnapshot: is.checked(
      {
        encode(fields, message) {
          installSnapshotFields.encode(fields, message);
          const { configurationIndex } = message.snapshot;
          if (configurationIndex !== undefined) fields.push(configurationIndex);
        },
        decode(fields, into) {
          const decoded: Omit<Message<'InstallSnapshot'>, 'kind'> = installSnapshotFields.decode(
            fields,
            into,
          );
          if (fields.remaining === 0) return decoded;
          return { ...decoded, snapshot: withConfigurationIndex(decoded.snapshot, fields) };
        },
      },
      ({ term, snapshot, offset, chunk }) => {
        const end = offset + chunk.length;
        if (end <= snapshot.bytes) return checkEntryTerm(term, snapshot);
        return `the chunk ends at offset ${end}, but the snapshot has only ${snapshot.bytes} bytes`;
      },
    ),
    InstallSnapshotReply: is.struct({
      term: is.term,
      index: is.index,
      checksum: is.u32,
      offset: is.index,
      /** The offset up to which the leader may send. */
      granted: is.index,
      result: is.oneOf('continue', 'resume', 'complete'),
      repliedAt: is.trailing(is.safeUint),
    }),
    TimeoutNow: is.struct({ term: is.term, handOvers: is.trailing(is.index) }),
  };
}

function validateAppendEntries(message: Omit<Message<'AppendEntries'>, 'kind'>): string | null {
  const { term, prev, entries } = message;
  const [first = prev] = entries;
  const followsPrev = first.index === prev.index + 1 && first.term >= Math.max(prev.term, 1);
  if (first === prev || followsPrev) return checkEntryTerm(term, entries.at(-1) ?? prev);
  return `entry ${first.index} of term ${first.term} does not follow entry ${prev.index} of term ${prev.term}`;
}

/** Caches the last body, because the leader usually sends the same entries to every follower. */
let lastEntries: readonly Entry[] = [];
let lastBody: Uint8Array = Buffer.alloc(0);

/** Returns a message's body (its log records or its snapshot chunk), or null if it has none. */
export function encodeBody(message: Message): Uint8Array | null {
  if (message.kind === 'InstallSnapshot') return message.chunk.length > 0 ? message.chunk : null;
  if (message.kind !== 'AppendEntries' || message.entries.length === 0) return null;
  const { entries } = message;
  if (entries !== lastEntries) {
    lastBody = concatRecords(entries);
    lastEntries = entries;
  }
  return lastBody;
}
