import { formatEntries, formatEntryId, formatNodeList } from '../../lib/diagnostics/format.ts';
import type { Envelope, Message } from '../../lib/raft/message.ts';
import type { Output } from '../../lib/raft/output.ts';
import type { RaftStatus } from '../../lib/raft/state/status.ts';
import type { Configuration, EntryId, Index } from '../../lib/raft/types.ts';

/**
 * What a reader of a story is told: who leads, what is committed, which messages carry the story. Not
 * what else messages and states have, so that these may change without any story.
 *
 * An entry is `index/term`, a run of them `2..5/1`.
 */

/** `n1  term 2  leader        1..2/1 3/2 | 4/2`: what stands before the bar is committed. */
export function formatNode(status: RaftStatus, termAt: (index: Index) => number): string {
  const { id, term, last, commit, configurationIndex, configuration, isRemoved } = status;
  const log = [formatRange(1, commit, termAt), '|', formatRange(commit + 1, last, termAt)]
    .filter(Boolean)
    .join(' ');
  const members = configurationIndex > 0 ? `   ${formatMembers(configuration)}` : '';
  return `n${id}  ${`term ${term}`.padEnd(7)} ${formatRole(status).padEnd(12)}  ${log}${members}${isRemoved ? ', it is out' : ''}`;
}

function formatRole({ role, leader }: RaftStatus): string {
  return role === 'follower' && leader !== null ? `follows n${leader}` : role;
}

function formatRange(from: Index, to: Index, termAt: (index: Index) => number): string {
  const all: EntryId[] = [];
  for (let index = from; index <= to; index += 1) all.push({ index, term: termAt(index) });
  return all.length > 0 ? formatEntries(all) : '';
}

/** `voters n2 n3 n4 and n1 n2 n3, learners n5`: of two sets of voters both have to agree. */
function formatMembers({ voters, outgoing, learners }: Configuration): string {
  const both = outgoing.length > 0 ? ` and ${formatNodeList(outgoing)}` : '';
  const learning = learners.length > 0 ? `, learners ${formatNodeList(learners)}` : '';
  return `voters ${formatNodeList(voters)}${both}${learning}`;
}

export function formatEnvelope({ from, to, message }: Envelope): string {
  return `n${from}->n${to} ${message.kind}${formatContent(message)}`;
}

function formatContent(m: Message): string {
  switch (m.kind) {
    case 'PreVote':
    case 'RequestVote':
      return ` for term ${m.term}`;
    case 'PreVoteReply':
    case 'RequestVoteReply':
      return m.granted ? ': yes' : ': no';
    case 'AppendEntries':
      return ` after ${formatEntryId(m.prev)}: ${formatEntries(m.entries)}`;
    case 'AppendEntriesReply':
      if (m.result === 'matched') return `: has all up to ${m.index}`;
      return `: does not fit, perhaps after ${formatEntryId(m.hint)}`;
    default:
      return '';
  }
}

/** What is new with a server after a turn. @param done commands that clients were told of. */
export function describeTurn(
  before: RaftStatus,
  output: Output,
  done: readonly number[],
): readonly string[] {
  const { status } = output;
  const name = `n${status.id}`;
  const events = [...describeVotes(output), ...describeRoleChange(before, status)];
  if (status.role === 'leader' && status.configurationIndex > before.configurationIndex) {
    events.push(`${name} goes by ${formatMembers(status.configuration)}`);
  }
  if (status.commit > before.commit) events.push(`${name} has committed ${status.commit}`);
  return [
    ...events,
    ...describeResults(output),
    ...done.map((requestId) => `${requestId} is acknowledged`),
  ];
}

function describeVotes({ status, messages, messagesAfterSync }: Output): readonly string[] {
  const sendsPreVote = messages.some(({ message }) => message.kind === 'PreVote');
  const replies = [...messages, ...messagesAfterSync].flatMap(({ to, message: m }) => {
    if (m.kind === 'PreVoteReply') return `would ${m.granted ? '' : 'not '}vote for n${to}`;
    if (m.kind !== 'RequestVoteReply') return [];
    return m.granted ? `votes for n${to}` : `does not vote for n${to}`;
  });
  const lines = sendsPreVote
    ? [`asks whether it could win term ${status.term + 1}`, ...replies]
    : replies;
  return lines.map((what) => `n${status.id} ${what}`);
}

/** Whether a server began or ceased to lead in a turn, or null. */
export function describeLeadershipChange(
  before: RaftStatus,
  { id, role, term }: RaftStatus,
): string | null {
  if (role === before.role) return null;
  if (role === 'leader') return `n${id} leads term ${term}`;
  return before.role === 'leader' ? `n${id} leads no more` : null;
}

function describeRoleChange(before: RaftStatus, status: RaftStatus): readonly string[] {
  const { id, role, term, leader } = status;
  const change = describeLeadershipChange(before, status);
  const events = change === null ? [] : [change];
  const isNew = role !== before.role || term !== before.term;
  if (role === 'candidate' && isNew) events.push(`n${id} stands in term ${term}`);
  const follows = role === 'follower' && leader !== null;
  if (follows && (isNew || leader !== before.leader)) {
    events.push(`n${id} follows n${leader} in term ${term}`);
  }
  return events;
}

/** What becomes of what was asked of a server. */
function describeResults(output: Output): readonly string[] {
  const { accepted, rejected, readable, reconfigured, transferred, protocolErrors } = output;
  return [
    ...accepted.flatMap(({ requestIds, first, term }) =>
      requestIds.map(
        (requestId, i) =>
          `${requestId} becomes the entry ${formatEntryId({ index: first + i, term })}`,
      ),
    ),
    ...rejected.map(({ requestIds, reason }) => `${requestIds.join(' ')} is refused: ${reason}`),
    ...readable.map(
      ({ requestIds, index }) => `${requestIds.join(' ')} reads what is committed up to ${index}`,
    ),
    ...reconfigured.map(({ requestId }) => `${requestId} is complete`),
    ...transferred.map(
      ({ requestIds, leader }) => `${requestIds.join(' ')} is answered: n${leader} leads`,
    ),
    ...protocolErrors.map((sentence) => `alarm: ${sentence}`),
  ];
}
