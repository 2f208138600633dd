import { formatEntries, formatEntryId, formatNodeList } from '../../lib/diagnostics/format.ts';
import type { Envelope, Message } from '../../lib/raft/message.ts';
import type { Output } from '../../lib/raft/output.ts';
import type { RaftStatus } from '../../lib/raft/state/status.ts';
import type { Configuration, EntryId, Index } from '../../lib/raft/types.ts';

/**
 * Formats the output of scenarios. It shows only roles, logs, commits and the essential fields of
 * messages, so that other details can change without affecting the scenario files.
 *
 * An entry is written `index/term`, and a range of entries `2..5/1`.
 */

/**
 * Formats a node as `n1  term 2  leader        1..2/1 3/2 | 4/2`. Entries before the bar are
 * committed.
 */
export function formatNode(status: RaftStatus, termAt: (index: Index) => number): string {
  const { id, term, last, commit, configurationIndex, configuration, isRemoved } = status;
  const log = [formatRange(1, commit, termAt), '|', formatRange(commit + 1, last, termAt)]
    .filter(Boolean)
    .join(' ');
  const members = configurationIndex > 0 ? `   ${formatMembers(configuration)}` : '';
  return `n${id}  ${`term ${term}`.padEnd(7)} ${formatRole(status).padEnd(12)}  ${log}${members}${isRemoved ? ', removed' : ''}`;
}

function formatRole({ role, leader }: RaftStatus): string {
  return role === 'follower' && leader !== null ? `follows n${leader}` : role;
}

function formatRange(from: Index, to: Index, termAt: (index: Index) => number): string {
  const ids: EntryId[] = [];
  for (let index = from; index <= to; index += 1) ids.push({ index, term: termAt(index) });
  return ids.length > 0 ? formatEntries(ids) : '';
}

/**
 * Formats a configuration as `voters n2 n3 n4 and n1 n2 n3, learners n5`. "and" marks a joint one.
 */
function formatMembers({ voters, outgoing, learners }: Configuration): string {
  const joint = outgoing.length > 0 ? ` and ${formatNodeList(outgoing)}` : '';
  const learnerList = learners.length > 0 ? `, learners ${formatNodeList(learners)}` : '';
  return `voters ${formatNodeList(voters)}${joint}${learnerList}`;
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
      return m.granted ? ': granted' : ': rejected';
    case 'AppendEntries':
      return ` after ${formatEntryId(m.prev)}: ${formatEntries(m.entries)}`;
    case 'AppendEntriesReply':
      if (m.result === 'matched') return `: matched ${m.index}${m.notReady ? ', not ready' : ''}`;
      return `: conflict, hint ${formatEntryId(m.hint)}`;
    default:
      return '';
  }
}

/**
 * Describes what a node did in a turn.
 *
 * @param acknowledged The request IDs of the commands that were acknowledged to clients.
 */
export function describeTurn(
  before: RaftStatus,
  output: Output,
  acknowledged: readonly number[],
): readonly string[] {
  const { status } = output;
  const name = `n${status.id}`;
  const events = [...describeVotes(output), ...describeRoleChange(before, status)];
  if (status.role === 'leader' && status.configurationIndex > before.configurationIndex) {
    events.push(`${name} uses configuration: ${formatMembers(status.configuration)}`);
  }
  if (status.commit > before.commit) events.push(`${name} commits ${status.commit}`);
  return [
    ...events,
    ...describeResults(output),
    ...acknowledged.map((requestId) => `request ${requestId} is acknowledged`),
  ];
}

function describeVotes({ status, messages, messagesAfterSync }: Output): readonly string[] {
  const sendsPreVote = messages.some(({ message }) => message.kind === 'PreVote');
  const replies = [...messages, ...messagesAfterSync].flatMap(({ to, message: m }) => {
    if (m.kind === 'PreVoteReply')
      return `${m.granted ? 'grants' : 'rejects'} the pre-vote of n${to}`;
    if (m.kind !== 'RequestVoteReply') return [];
    return m.granted ? `votes for n${to}` : `does not vote for n${to}`;
  });
  const lines = sendsPreVote
    ? [`starts a pre-vote for term ${status.term + 1}`, ...replies]
    : replies;
  return lines.map((line) => `n${status.id} ${line}`);
}

/** Describes a node becoming leader or stepping down, or returns null if it did neither. */
export function describeLeadershipChange(
  before: RaftStatus,
  { id, role, term }: RaftStatus,
): string | null {
  if (role === before.role) return null;
  if (role === 'leader') return `n${id} becomes leader of term ${term}`;
  return before.role === 'leader' ? `n${id} steps down` : null;
}

function describeRoleChange(before: RaftStatus, status: RaftStatus): readonly string[] {
  const { id, role, term, leader } = status;
  const change = describeLeadershipChange(before, status);
  const events = change === null ? [] : [change];
  const isNewRoleOrTerm = role !== before.role || term !== before.term;
  if (role === 'candidate' && isNewRoleOrTerm)
    events.push(`n${id} starts an election in term ${term}`);
  const follows = role === 'follower' && leader !== null;
  if (follows && (isNewRoleOrTerm || leader !== before.leader)) {
    events.push(`n${id} follows n${leader} in term ${term}`);
  }
  return events;
}

/** Describes the results of client requests, and any protocol errors. */
function describeResults(output: Output): readonly string[] {
  const { accepted, rejected, readable, reconfigured, transferred, protocolErrors } = output;
  return [
    ...accepted.flatMap(({ requestIds, first, term }) =>
      requestIds.map(
        (requestId, i) =>
          `request ${requestId} is appended as ${formatEntryId({ index: first + i, term })}`,
      ),
    ),
    ...rejected.map(
      ({ requestIds, reason }) => `request ${requestIds.join(' ')} is rejected: ${reason}`,
    ),
    ...readable.map(
      ({ requestIds, index }) => `request ${requestIds.join(' ')} has read index ${index}`,
    ),
    ...reconfigured.map(({ requestId }) => `request ${requestId} is complete`),
    ...transferred.map(
      ({ requestIds, leader }) =>
        `request ${requestIds.join(' ')} is complete: n${leader} is the leader`,
    ),
    ...protocolErrors.map((message) => `protocol error: ${message}`),
  ];
}
