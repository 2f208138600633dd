import type { LogImage, TermStart } from '../../core/log/log.ts';
import type { Snapshot } from '../../core/log/snapshot.ts';
import type { Progress } from '../../core/state/progress.ts';
import type { Leader, RaftState, Role } from '../../core/state/state.ts';
import type { Input } from '../../core/turn/input.ts';
import type { Envelope, Message } from '../../core/turn/message.ts';
import type { Outcome, RefusalReason, Refused, Shipment, Write } from '../../core/turn/outcome.ts';
import type { EntryId, HardState } from '../../core/types.ts';
import type { Without } from '../../wire/fields.ts';
import {
  count,
  type Hasher,
  list,
  map,
  mix,
  numbers,
  record,
  scalar,
  stringHash,
  variant,
  word,
} from './hashers.ts';

/**
 * Returns a 32-bit hash of a turn's output and of the state after the turn. The recorder stores it with each turn,
 * and a replay compares it to detect the first turn that differs.
 *
 * The tables in this file give every field and every tag a weight. THE WEIGHTS ARE PART OF RECORDING FORMAT 7.
 * When you rename a field or a tag, keep its weight. Give a new field the entry `null`, which leaves it out, or
 * introduce a new format.
 */
export function digestOf(outcome: Outcome): number {
  const { base, last, stored, epoch, windowFirst } = outcome.state.log;
  const ends = mix(mix(mix(base.index, base.term), last.index), last.term);
  const log = mix(mix(mix(ends, stored), epoch), windowFirst);
  return (mix(log, STATE(outcome.state)) + OTHER_FIELDS(outcome) + TEXT_FIELDS(outcome)) >>> 0;
}

/** Upper bound on the length that a text had in the version that wrote a recording. */
const TEXT_LENGTH_MAX = 512;
/** The search tries `TEXT_LENGTH_MAX ** n` digests for n distinct texts, so n must stay small. */
const SEARCHED_TEXTS_MAX = 2;

/**
 * Compares the digest of a replayed turn with the recorded one.
 *
 * The digest includes the length of each text for operators (errors, warnings and rejection details), and the
 * wording of these texts can change between versions. If the digests differ and the output has such texts, the turn
 * therefore still matches when other text lengths give the recorded digest.
 *
 * @returns `unknown` if the digests differ and the output has too many distinct texts to search.
 */
export function compareDigest(
  outcome: Outcome,
  recorded: number,
): 'match' | 'mismatch' | 'unknown' {
  if (digestOf(outcome) === recorded) return 'match';
  const { alarms, notices, refused } = outcome;
  const texts = [...new Set([...alarms, ...notices, ...refused.flatMap(({ why }) => why ?? [])])];
  if (texts.length > SEARCHED_TEXTS_MAX) return 'unknown';
  // The digest is a sum, so the search needs to recompute only the part that has the texts.
  const wanted = (recorded - digestOf(outcome) + TEXT_FIELDS(outcome)) | 0;
  const lengths = texts.map(() => 0);
  const hasher = textFields((text) => lengths[texts.indexOf(text)] as number);
  const search = (from: number): boolean => {
    if (from === texts.length) return hasher(outcome) === wanted;
    for (let length = 1; length <= TEXT_LENGTH_MAX; length += 1) {
      lengths[from] = length;
      if (search(from + 1)) return true;
    }
    return false;
  };
  return search(0) ? 'match' : 'mismatch';
}

const ENTRY_ID = record<EntryId>({ index: 5, term: 4 });
const HARD_STATE = record<HardState>({ term: 4, vote: 4 });

const SNAPSHOT = record<Snapshot>({
  index: 5,
  term: 4,
  // The index determines the configuration.
  configuration: null,
  configurationIndex: 18,
  rev: 3,
  bytes: 5,
  checksum: 8,
});

const PROGRESS = record<Progress>({
  mode: [4, word({ probe: 5, replicate: 9, snapshot: 8 })],
  match: 5,
  next: 4,
  waiting: 7,
  loading: 7,
  pending: 7,
  attempts: 8,
  inflight: [8, list(record({ last: 4, bytes: 5 }))],
  inflightBytes: 13,
  sentAt: 6,
  sentAfter: 9,
  heardAt: 7,
  round: 5,
  missed: 6,
  owed: 4,
  owedAfter: 9,
  lacksSince: 10,
});

const LEADER = record<Omit<Leader, 'name'>>({
  progress: [8, map(PROGRESS)],
  round: 5,
  beatAt: 6,
  lastBeatAt: 10,
  told: 4,
  uncommittedBytes: 16,
  reads: [
    5,
    record({
      waiting: [7, numbers],
      attached: [8, record({ round: 5, index: 5, tokens: [6, numbers] })],
      askAllAt: 8,
      quick: [5, numbers],
    }),
  ],
  change: [6, record({ token: 5, index: 5 })],
  catchUps: [8, list(record({ id: 2, round: 5, match: 5, target: 6, startedAt: 9 }))],
  departing: [9, map(scalar)],
  contact: [7, record({ electedAt: 9, at: 2, beats: [5, list(record({ round: 5, sentAt: 6 }))] })],
  hasNominated: 12,
});

const ROLE = variant<Role, 'name'>('name', 4, {
  follower: [8, record({ leader: 6, heardAt: 7 })],
  precandidate: [12, record({ votes: [5, map(scalar)] })],
  candidate: [9, record({ votes: [5, map(scalar)] })],
  leader: [6, LEADER],
});

const LOG = record<Required<LogImage>>({
  base: [4, ENTRY_ID],
  last: [4, ENTRY_ID],
  stored: 6,
  terms: [5, list(record<TermStart>({ term: 4, first: 5 }))],
  epoch: 5,
  tail: null,
});

const STATE = record<RaftState>({
  id: 2,
  configurations: [14, list(record({ index: 5, configuration: null }))],
  hasTakenPart: 12,
  now: 3,
  random: 6,
  hard: [4, HARD_STATE],
  log: [3, LOG],
  commit: 6,
  heardCommit: [11, ENTRY_ID],
  released: 8,
  snapshot: [8, SNAPSHOT],
  outgrown: 8,
  role: [4, ROLE],
  electionDeadline: 16,
  unstoredSince: 13,
  clockAt: 7,
  transfer: [8, record({ to: 2, tokens: [6, numbers], term: 4, until: 5, round: 5, isSent: 6 })],
  // These fields never change, or are derived from the others.
  settings: null,
  configuration: null,
  view: null,
});

const APPEND_RESULT = variant<Without<Message<'AppendEntriesReply'>, 'kind'>, 'result'>(
  'result',
  6,
  {
    matched: [7, record({ term: 4, index: 5 })],
    conflict: [8, record({ term: 4, rejected: 8, hint: [4, ENTRY_ID] })],
  },
);

const MESSAGE = variant<Message, 'kind'>('kind', 4, {
  PreVote: [7, record({ term: 4, last: [4, ENTRY_ID] })],
  PreVoteReply: [12, record({ term: 4, granted: 7 })],
  RequestVote: [11, record({ term: 4, last: [4, ENTRY_ID], isTransfer: 10 })],
  RequestVoteReply: [16, record({ term: 4, granted: 7 })],
  AppendEntries: [13, record({ term: 4, prev: [4, ENTRY_ID], entries: [7, count], commit: 6 })],
  AppendEntriesReply: [18, APPEND_RESULT],
  Heartbeat: [9, record({ term: 4, commit: [6, ENTRY_ID], round: 5 })],
  HeartbeatReply: [14, record({ term: 4, round: 5, last: [4, ENTRY_ID] })],
  InstallSnapshot: [15, record({ term: 4, snapshot: [8, SNAPSHOT], offset: 6, chunk: [5, count] })],
  InstallSnapshotReply: [
    20,
    record({
      term: 4,
      index: 5,
      checksum: 8,
      offset: 6,
      granted: 7,
      result: [6, word({ continue: 8, resume: 6, complete: 8 })],
    }),
  ],
  TimeoutNow: [10, record({ term: 4 })],
});

const ENVELOPES = list(record<Envelope>({ from: 4, to: 2, message: [7, MESSAGE] }));

const PERSIST_ACK = record<Input<'Stored'>>({
  kind: [4, word({ Stored: 6 })],
  term: 4,
  last: 4,
  epoch: 5,
});

const WRITE = record<Write>({
  base: [4, ENTRY_ID],
  hard: [4, HARD_STATE],
  entries: [7, count],
  receipt: [7, PERSIST_ACK],
});

const SHIPMENT = variant<Shipment, 'kind'>('kind', 4, {
  send: [4, record({ to: 2, term: 4, snapshot: [8, SNAPSHOT], attempt: 7 })],
  chunk: [5, record({ from: 4, message: [7, MESSAGE] })],
  reply: [5, record({ from: 4, message: [7, MESSAGE] })],
});

const REJECTION_REASON = word<RefusalReason>({
  NotLeader: 9,
  Busy: 4,
  Transferring: 12,
  ConfigInProgress: 16,
  BadChange: 9,
  NotAMember: 10,
  NotReady: 8,
  TransferReplaced: 16,
  TransferUnknown: 15,
});

/** The fields of an output that contain texts for operators. */
type TextFields = Pick<Outcome, 'refused' | 'alarms' | 'notices'>;

function textFields(lengthOf: (text: string) => number): Hasher<TextFields> {
  const text = (value: string): number => stringHash(lengthOf(value));
  return record<TextFields>({
    refused: [
      7,
      list(
        record<Refused>({
          tokens: [6, numbers],
          reason: [6, REJECTION_REASON],
          leader: 6,
          why: [3, text],
        }),
      ),
    ],
    alarms: [6, list(text)],
    notices: [7, list(text)],
  });
}

const TEXT_FIELDS = textFields((text) => text.length);

const OTHER_FIELDS = record<Omit<Outcome, keyof TextFields>>({
  write: [5, WRITE],
  beat: [4, MESSAGE],
  free: [4, ENVELOPES],
  sworn: [5, ENVELOPES],
  accepted: [8, list(record({ tokens: [6, numbers], first: 5, term: 4 }))],
  reconfigured: [12, list(record({ token: 5, index: 5 }))],
  transferred: [11, list(record({ tokens: [6, numbers], leader: 6, term: 4 }))],
  readable: [8, list(record({ tokens: [6, numbers], index: 5 }))],
  release: [7, record({ install: [7, SNAPSHOT], upTo: 4, entries: [7, count] })],
  loads: [5, list(record({ to: 2, from: 4, bytesMax: 8 }))],
  shipments: [9, list(SHIPMENT)],
  compact: [7, ENTRY_ID],
  forgetful: [9, list(record({ id: 2, owed: 4 }))],
  wakeAt: 6,
  // `digestOf` hashes the state separately, and the view is derived from it.
  state: null,
  view: null,
});
