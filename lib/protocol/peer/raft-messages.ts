import { concatRecords, type Entry } from '../../raft/log/entry.ts';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import { decodeConfiguration, encodeConfiguration } from '../../raft/membership/codec.ts';
import type { Message } from '../../raft/message.ts';
import type { Configuration, EntryId, Term } from '../../raft/types.ts';
import * as is from '../codec.ts';

export const CONFIGURATION: is.Shape<Configuration> = {
  put: (fields, configuration) => void fields.push(encodeConfiguration(configuration)),
  take(fields) {
    const configuration = decodeConfiguration(is.bytes.take(fields));
    if (typeof configuration !== 'string') return configuration;
    throw new is.FieldFault(configuration);
  },
};

/** Without the index of its configuration: programs of the first version know none. */
export const SNAPSHOT = is.checked(
  is.record<Omit<Snapshot, 'configurationIndex'>>({
    index: is.index,
    term: is.term,
    configuration: CONFIGURATION,
    rev: is.index,
    bytes: is.index,
    checksum: is.u32,
  }),
  ({ index }) => (index > 0 ? null : 'a snapshot of nothing'),
);

/** Adds that, from the next field. */
export function withConfigurationIndex(snapshot: Snapshot, fields: is.Fields): Snapshot {
  const configurationIndex = is.index.take(fields);
  if (configurationIndex <= snapshot.index) return { ...snapshot, configurationIndex };
  throw new is.FieldFault('a snapshot before its configuration');
}

const RESULT = is.variant<is.Without<Message<'AppendEntriesReply'>, 'kind' | 'term'>, 'result'>(
  'result',
  {
    matched: is.record({ index: is.index }),
    conflict: is.record({ rejected: is.index, hint: is.entryId }),
  },
  { matched: true, conflict: false },
);

const TERM = is.record({ term: is.term });

/** Logs hold no entries of terms to come. */
function laterThan(term: Term, entry: EntryId): string | null {
  return entry.term <= term
    ? null
    : `entry ${entry.index} of term ${entry.term}, a term to come after ${term}`;
}

export const HEARTBEAT = is.checked(
  is.record({ term: is.term, commit: is.entryId, round: is.index }),
  ({ term, commit }) => laterThan(term, commit),
);

/**
 * All that one server says to another (lib/raft/message.ts), as fields. How entries and parts of a
 * snapshot stand there is for whoever writes them down.
 */
export function shapesOfMessages(
  entries: is.Shape<readonly Entry[]>,
  chunk: is.Shape<Uint8Array>,
): is.Variants<Message, 'kind'> {
  const part = is.record({ term: is.term, snapshot: SNAPSHOT, offset: is.index, chunk });
  return {
    PreVote: is.checked(is.record({ term: is.term, last: is.entryId }), ({ term, last }) =>
      laterThan(term - 1, last),
    ),
    PreVoteReply: is.record({ term: is.termOrNone, granted: is.flag }),
    RequestVote: is.checked(
      is.record({ term: is.term, last: is.entryId, isTransfer: is.ifTrue }),
      ({ term, last }) => laterThan(term - 1, last),
    ),
    RequestVoteReply: is.record({ term: is.term, granted: is.flag }),
    AppendEntries: is.checked(
      is.record({ term: is.term, prev: is.entryId, commit: is.index, entries }),
      faultInLog,
    ),
    AppendEntriesReply: {
      put(fields, reply) {
        fields.push(reply.term);
        RESULT.put(fields, reply);
      },
      take: (fields, into) =>
        RESULT.take(fields, TERM.take(fields, into)) as Message<'AppendEntriesReply'>,
    },
    Heartbeat: HEARTBEAT,
    HeartbeatReply: is.record({ term: is.term, round: is.index, last: is.entryId }),
    InstallSnapshot: is.checked(
      {
        put(fields, m) {
          part.put(fields, m);
          const { configurationIndex } = m.snapshot;
          if (configurationIndex !== undefined) fields.push(configurationIndex);
        },
        take(fields, into) {
          const taken: Omit<Message<'InstallSnapshot'>, 'kind'> = part.take(fields, into);
          if (fields.left === 0) return taken;
          return { ...taken, snapshot: withConfigurationIndex(taken.snapshot, fields) };
        },
      },
      ({ term, snapshot, offset, chunk }) => {
        const end = offset + chunk.length;
        if (end <= snapshot.bytes) return laterThan(term, snapshot);
        return `a chunk up to ${end}, beyond the end of a snapshot of ${snapshot.bytes} bytes`;
      },
    ),
    InstallSnapshotReply: is.record({
      term: is.term,
      index: is.index,
      checksum: is.u32,
      offset: is.index,
      granted: is.index,
      result: is.word('continue', 'resume', 'complete'),
    }),
    TimeoutNow: TERM,
  };
}

function faultInLog(log: Omit<Message<'AppendEntries'>, 'kind'>): string | null {
  const { term, prev, entries } = log;
  const [first = prev] = entries;
  const follows = first.index === prev.index + 1 && first.term >= Math.max(prev.term, 1);
  if (first === prev || follows) return laterThan(term, entries.at(-1) ?? prev);
  return `entry ${first.index} of term ${first.term} does not follow entry ${prev.index} of term ${prev.term}`;
}

/** Followers mostly get the same entries in the same turn, so the last run is kept. */
let lastEntries: readonly Entry[] = [];
let lastRun: Uint8Array = Buffer.alloc(0);

/** The records of a message's entries in one piece, or its chunk; null if it has none. */
export function runOf(m: Message): Uint8Array | null {
  if (m.kind === 'InstallSnapshot') return m.chunk.length > 0 ? m.chunk : null;
  if (m.kind !== 'AppendEntries' || m.entries.length === 0) return null;
  const { entries } = m;
  if (entries !== lastEntries) {
    lastRun = concatRecords(entries);
    lastEntries = entries;
  }
  return lastRun;
}
