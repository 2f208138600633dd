import { formatNodeList, tellEntries, tellEntry } from '../../lib/diagnostics/format.ts';
import type { Envelope, Message } from '../../lib/raft/message.ts';
import type { Outcome } from '../../lib/raft/output.ts';
import type { View } from '../../lib/raft/state/status.ts';
import type { Configuration, EntryId, Index } from '../../lib/raft/types.ts';

/**
 * What a reader of a story is told: who leads, what is committed, which messages carry the story. Not
 * what else messages and states have, so that these may change without any story.
 *
 * An entry is `index/term`, a run of them `2..5/1`.
 */

/** `n1  term 2  leader        1..2/1 3/2 | 4/2`: what stands before the bar is committed. */
export function tellServer(view: View, termAt: (index: Index) => number): string {
  const { id, term, last, commit, configurationIndex, configuration, isRemoved } = view;
  const log = [runs(1, commit, termAt), '|', runs(commit + 1, last, termAt)]
    .filter(Boolean)
    .join(' ');
  const members = configurationIndex > 0 ? `   ${tellMembers(configuration)}` : '';
  return `n${id}  ${`term ${term}`.padEnd(7)} ${tellRole(view).padEnd(12)}  ${log}${members}${isRemoved ? ', it is out' : ''}`;
}

function tellRole({ role, leader }: View): string {
  return role === 'follower' && leader !== null ? `follows n${leader}` : role;
}

function runs(from: Index, to: Index, termAt: (index: Index) => number): string {
  const all: EntryId[] = [];
  for (let index = from; index <= to; index += 1) all.push({ index, term: termAt(index) });
  return all.length > 0 ? tellEntries(all) : '';
}

/** `voters n2 n3 n4 and n1 n2 n3, learners n5`: of two sets of voters both have to agree. */
function tellMembers({ voters, outgoing, learners }: Configuration): string {
  const both = outgoing.length > 0 ? ` and ${formatNodeList(outgoing)}` : '';
  const learning = learners.length > 0 ? `, learners ${formatNodeList(learners)}` : '';
  return `voters ${formatNodeList(voters)}${both}${learning}`;
}

export function tellMail({ from, to, message }: Envelope): string {
  return `n${from}->n${to} ${message.kind}${tellContent(message)}`;
}

function tellContent(m: Message): string {
  switch (m.kind) {
    case 'PreVote':
    case 'RequestVote':
      return ` for term ${m.term}`;
    case 'PreVoteReply':
    case 'RequestVoteReply':
      return m.granted ? ': yes' : ': no';
    case 'AppendEntries':
      return ` after ${tellEntry(m.prev)}: ${tellEntries(m.entries)}`;
    case 'AppendEntriesReply':
      if (m.result === 'matched') return `: has all up to ${m.index}`;
      return `: does not fit, perhaps after ${tellEntry(m.hint)}`;
    default:
      return '';
  }
}

/** What is new with a server after a turn. @param done commands that clients were told of. */
export function tellNews(
  before: View,
  outcome: Outcome,
  done: readonly number[],
): readonly string[] {
  const { view } = outcome;
  const name = `n${view.id}`;
  const news = [...tellVotes(outcome), ...tellOffice(before, view)];
  if (view.role === 'leader' && view.configurationIndex > before.configurationIndex) {
    news.push(`${name} goes by ${tellMembers(view.configuration)}`);
  }
  if (view.commit > before.commit) news.push(`${name} has committed ${view.commit}`);
  return [...news, ...tellAnswers(outcome), ...done.map((token) => `${token} is acknowledged`)];
}

function tellVotes({ view, free, sworn }: Outcome): readonly string[] {
  const asks = free.some(({ message }) => message.kind === 'PreVote');
  const replies = [...free, ...sworn].flatMap(({ to, message: m }) => {
    if (m.kind === 'PreVoteReply') return `would ${m.granted ? '' : 'not '}vote for n${to}`;
    if (m.kind !== 'RequestVoteReply') return [];
    return m.granted ? `votes for n${to}` : `does not vote for n${to}`;
  });
  const said = asks ? [`asks whether it could win term ${view.term + 1}`, ...replies] : replies;
  return said.map((what) => `n${view.id} ${what}`);
}

/** Whether a server began or ceased to lead in a turn, or null. */
export function tellReign(before: View, { id, role, term }: View): string | null {
  if (role === before.role) return null;
  if (role === 'leader') return `n${id} leads term ${term}`;
  return before.role === 'leader' ? `n${id} leads no more` : null;
}

function tellOffice(before: View, view: View): readonly string[] {
  const { id, role, term, leader } = view;
  const reign = tellReign(before, view);
  const news = reign === null ? [] : [reign];
  const isNew = role !== before.role || term !== before.term;
  if (role === 'candidate' && isNew) news.push(`n${id} stands in term ${term}`);
  const follows = role === 'follower' && leader !== null;
  if (follows && (isNew || leader !== before.leader)) {
    news.push(`n${id} follows n${leader} in term ${term}`);
  }
  return news;
}

/** What becomes of what was asked of a server. */
function tellAnswers(outcome: Outcome): readonly string[] {
  const { accepted, refused, readable, reconfigured, transferred, alarms } = outcome;
  return [
    ...accepted.flatMap(({ tokens, first, term }) =>
      tokens.map(
        (token, i) => `${token} becomes the entry ${tellEntry({ index: first + i, term })}`,
      ),
    ),
    ...refused.map(({ tokens, reason }) => `${tokens.join(' ')} is refused: ${reason}`),
    ...readable.map(
      ({ tokens, index }) => `${tokens.join(' ')} reads what is committed up to ${index}`,
    ),
    ...reconfigured.map(({ token }) => `${token} is complete`),
    ...transferred.map(({ tokens, leader }) => `${tokens.join(' ')} is answered: n${leader} leads`),
    ...alarms.map((sentence) => `alarm: ${sentence}`),
  ];
}
