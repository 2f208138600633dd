import {
  check,
  checkState,
  hasCommittedInTerm,
  type Invariant,
  type StateSummary,
} from '../../../lib/diagnostics/invariants.ts';
import { isMember, isQuorum } from '../../../lib/raft/membership/quorum.ts';
import { REQUIRES_SYNC } from '../../../lib/raft/message.ts';
import type { LogWrite, Output } from '../../../lib/raft/output.ts';
import { buildStatus } from '../../../lib/raft/state/build-status.ts';
import { committedConfiguration } from '../../../lib/raft/state/configurations.ts';
import type { Leader } from '../../../lib/raft/state/state.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import type { Index } from '../../../lib/raft/types.ts';

/**
 * Checks the state after a turn, and the turn's output against the state before it.
 *
 * @throws {InvariantViolation} naming the first invariant that does not hold.
 */
export function checkStep(before: StateSummary, output: Output): void {
  checkState(output.state);
  const { state } = output;
  check(TURN_INVARIANTS, [output, before], state);
  const { role, hard } = state;
  const isSameLeadership = before.role === 'leader' && before.hard.term === hard.term;
  if (isSameLeadership && role.name === 'leader')
    check(LEADERSHIP_INVARIANTS, [output, before, role], state);
}

const TURN_INVARIANTS = Object.entries<Invariant<[Output, before: StateSummary]>>({
  'time never goes backwards': ({ state }, before) => before.now <= state.now,
  'the term never decreases': ({ state }, before) => before.hard.term <= state.hard.term,
  'a vote does not change within its term': ({ state }, { hard }) =>
    hard.term !== state.hard.term || hard.vote === null || hard.vote === state.hard.vote,
  'the commit index never decreases': ({ state }, before) => before.commit <= state.commit,
  'committed entries are never replaced': ({ state }, before) =>
    state.log.last.index >= before.commit && state.log.persisted >= before.applyingIndex,
  'replacing entries starts a new log epoch': ({ state: { log } }, before) =>
    log.epoch !== before.epoch || log.has(before.last),
  'replacement entries do not count as persisted, unless they come from a snapshot': (
    { write, state: { log } },
    before,
  ) =>
    log.epoch === before.epoch ||
    log.persisted === write?.base?.index ||
    log.persisted < (write?.entries[0]?.index ?? 0),
  'the cache evicts no entry above the applying index': (
    { state: { log, applyingIndex } },
    before,
  ) => log.firstCached <= Math.max(before.firstCached, applyingIndex + 1),
  'a new term or vote is written in the same turn': ({ write, state: { hard } }, before) =>
    (hard.term === before.hard.term && hard.vote === before.hard.vote) || write?.hard === hard,
  'new entries are written in the same turn, up to the last index': (
    { write, state: { log } },
    before,
  ) =>
    (log.epoch === before.epoch && log.last.index === before.last.index) ||
    (write?.entries.at(-1)?.index === log.last.index &&
      startsAtValidIndex(before, write.entries)) ||
    (write?.base !== undefined && coversWholeLog(write, log.last.index)),
  'the persist acknowledgement matches the state after its write': ({
    write,
    state: { log, hard },
  }) =>
    write === null ||
    (write.onPersisted.term === hard.term &&
      write.onPersisted.last === log.last.index &&
      write.onPersisted.epoch === log.epoch),
  'no message that requires a sync is sent immediately': (output) =>
    output.messages.every(({ message }) => !REQUIRES_SYNC[message.kind]),
  'only messages that require a sync wait for one': (output) =>
    output.messagesAfterSync.every(({ message }) => REQUIRES_SYNC[message.kind]),
  'only pre-vote messages have a term above the current one': ({
    messages,
    messagesAfterSync,
    heartbeat,
    state: { hard },
  }) =>
    [...messages, ...messagesAfterSync].every(
      ({ message: { kind, term } }) =>
        term <= hard.term || kind === 'PreVote' || kind === 'PreVoteReply',
    ) &&
    (heartbeat === null || heartbeat.term === hard.term),
  'a granted vote matches the vote in the hard state': ({ messagesAfterSync, state: { hard } }) =>
    messagesAfterSync.every(
      ({ to, message: m }) =>
        m.kind !== 'RequestVoteReply' || !m.granted || m.term < hard.term || hard.vote === to,
    ),
  'an acknowledgement covers only entries that are in the log': ({ messagesAfterSync, state }) =>
    messagesAfterSync.every(
      ({ message: m }) =>
        m.kind !== 'AppendEntriesReply' ||
        m.term < state.hard.term ||
        m.result === 'conflict' ||
        m.index <= state.log.last.index,
    ),
  'entries are applied in order and only once': ({ applyBatch, state }, before) =>
    (applyBatch?.upTo ?? before.applyingIndex) === state.applyingIndex &&
    (applyBatch === null ||
      applyBatch.entries.every((entry, i) => {
        const index = applyBatch.upTo - applyBatch.entries.length + 1 + i;
        const previous = Math.max(before.applyingIndex, applyBatch.install?.index ?? 0);
        return index > previous && entry.index === index && state.log.has(entry);
      })),
  'a log reset installs a snapshot that is ahead of the previous commit index': (
    { write, applyBatch, state },
    before,
  ) =>
    (write?.base ?? null) === null
      ? !applyBatch?.install
      : applyBatch?.install === state.snapshot &&
        write?.base?.index === applyBatch?.install?.index &&
        (write?.base?.index ?? 0) > before.commit,
  'the log base changes only through a compaction or reset in the output': (
    { compact, write, state: { log } },
    before,
  ) => log.base === (compact ?? write?.base ?? before.base),
  'a committed configuration is never lost': ({ state: { configurations } }, before) =>
    before.configurationIndex > before.commit ||
    configurations.some(({ index }) => index >= before.configurationIndex),
  'a removed node stays removed until a committed configuration includes it': ({ state }, before) =>
    !before.isRemoved ||
    state.status.isRemoved ||
    isMember(committedConfiguration(state).configuration, state.id),
  'TimeoutNow is sent only when the target has the whole log and it is committed':
    isTransferTargetCaughtUp,
  'a sole voter never steps down within its term': ({ state }, before) =>
    before.role !== 'leader' ||
    state.role.name === 'leader' ||
    state.hard.term > before.hard.term ||
    !isQuorum(state.configuration, (id) => id === state.id),
  'no proposal is accepted during a leadership transfer': rejectsProposalsDuringTransfer,
  'the next turn is due at a finite time in the future': ({ wakeAt, state }) =>
    wakeAt > state.now && wakeAt < Number.POSITIVE_INFINITY,
  'the status matches the state': ({ status, state }) => {
    const expected = Object.entries(buildStatus(state)) as [keyof RaftStatus, unknown][];
    return expected.every(([name, value]) => status[name] === value);
  },
});

function coversWholeLog({ base, entries }: LogWrite, last: Index): boolean {
  const from = base?.index ?? 0;
  return from + entries.length === last && entries.every(({ index }, i) => index === from + 1 + i);
}

/** Checks that new entries neither replace a committed entry nor leave a gap in the log. */
function startsAtValidIndex(
  before: StateSummary,
  entries: readonly { readonly index: Index }[],
): boolean {
  const from = entries[0]?.index ?? 0;
  return from > before.commit && from <= before.last.index + 1;
}

/** Invariants for a turn in which the node was, and remains, leader of the same term. */
const LEADERSHIP_INVARIANTS = Object.entries<
  Invariant<[Output, before: StateSummary, role: Leader]>
>({
  'a leader only appends to its log': ({ state: { log } }, before) =>
    log.epoch === before.epoch && log.has(before.last),
  'a membership change waits until the previous one and an entry of this term are committed': (
    { state },
    before,
  ) =>
    state.configurations.every(({ index }, i) => {
      const previous = state.configurations[i - 1]?.index ?? 0;
      return index <= before.last.index || (previous <= state.commit && hasCommittedInTerm(state));
    }),
  "no read on the leader waits for the leader's disk": ({ readable, state }) =>
    readable.every(({ index }) => index <= state.applyingIndex),
  'a slow leader starts a hand-over only if the other voters form a quorum': ({ state }, before) =>
    !state.transfer?.handOvers ||
    before.transferRound !== null ||
    state.configurations.some(({ configuration }) =>
      isQuorum(configuration, (id) => id !== state.id),
    ),
  'the heartbeat round never decreases': (_output, before, role) => before.round <= role.round,
  'a leader commits by counting replicas only for entries of its own term': ({ state }, before) =>
    state.commit === before.commit || hasCommittedInTerm(state),
  "a follower's match index never decreases": (_output, before, role) =>
    [...role.progress].every(([id, { match }]) => match >= (before.matches.get(id) ?? 0)),
});

/**
 * Checks that a leader accepts no proposals during a leadership transfer, except in the turn that
 * starts the transfer.
 */
function rejectsProposalsDuringTransfer(
  { accepted, state }: Output,
  before: StateSummary,
): boolean {
  const { transfer, settings, now } = state;
  if (transfer === null || accepted.length === 0) return true;
  if (transfer.handOvers > 0) return transfer.round !== before.transferRound;
  // This repeats the addition that gave the deadline, because a subtraction can round differently.
  return transfer.deadline >= now + settings.electionMsMax;
}

/**
 * Checks that a node that is still leader sends TimeoutNow only when the target has the whole log
 * and every entry is committed.
 */
function isTransferTargetCaughtUp({ messages, state }: Output): boolean {
  const { role, log, commit } = state;
  return messages.every(({ to, message }) => {
    if (message.kind !== 'TimeoutNow' || role.name !== 'leader') return true;
    return commit === log.last.index && role.progress.get(to)?.match === log.last.index;
  });
}
