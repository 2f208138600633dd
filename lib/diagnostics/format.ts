import type { Input } from '../raft/input.ts';
import type { Log } from '../raft/log/log.ts';
import { enabledVersion, OLDEST_VERSION } from '../raft/membership/cluster-version.ts';
import type { Message } from '../raft/message.ts';
import type { Output } from '../raft/output.ts';
import { proposedRequestIds } from '../raft/proposals.ts';
import { latestConfiguration } from '../raft/state/configurations.ts';
import type { Progress } from '../raft/state/progress.ts';
import type { Leader, RaftState } from '../raft/state/state.ts';
import type { Configuration, EntryId, NodeId, Term } from '../raft/types.ts';

/** An entry is `index/term`, a run of entries of one term `first..last/term`. */

/** One line: who this server is, what it holds, and as a leader what it knows of the others. */
export function tellState(state: RaftState): string {
  const { id, role, hard, log, commit, applyingIndex } = state;
  const base = log.base.index > 0 ? ` base=${tellEntry(log.base)}` : '';
  const facts = `${tellMessage(hard)}${base} log=${tellLog(log)} commit=${commit}`;
  const stored = log.persisted === log.last.index ? '' : ` stored=${log.persisted}`;
  const behind = applyingIndex === commit ? '' : ` released=${applyingIndex}`;
  const duty = role.name === 'leader' ? tellLeader(role) : '';
  const members = `${tellMembers(state)}${tellTransfer(state)}`;
  return `${server(id)} ${tellRole(state)} ${facts}${stored}${behind}${members}${duty}`;
}

function tellTransfer({ transfer }: RaftState): string {
  if (!transfer) return '';
  return ` transfer=${transfer.to === null ? 'anybody' : server(transfer.to)}${transfer.sentTimeoutNow ? '(sent)' : ''}`;
}

function tellRole({ role }: RaftState): string {
  if (role.name === 'leader') return role.name;
  if (role.name === 'follower') {
    return role.leader === null ? role.name : `follower of ${server(role.leader)}`;
  }
  const votes = [...role.votes].map(([id, granted]) => `${server(id)}:${granted ? 'yes' : 'no'}`);
  return votes.length === 0 ? role.name : `${role.name}(${votes.join(' ')})`;
}

function tellLeader({ round, reads, progress }: Leader): string {
  const { waiting, inflight } = reads;
  const parts = [` round=${round}`];
  if (waiting.length > 0) parts.push(` waiting=${waiting.join()}`);
  if (inflight) parts.push(` reads=${inflight.requestIds.join()}@${inflight.round}`);
  for (const [id, one] of progress) parts.push(` | ${server(id)} ${tellProgress(one)}`);
  return parts.join('');
}

export function tellProgress(progress: Progress): string {
  const { mode, match, next, pendingSnapshot, inflight, probeSent, loading } = progress;
  const parts = [`${mode} match=${match} next=${next}`];
  if (pendingSnapshot > 0) parts.push(`${mode === 'snapshot' ? mode : 'kept'}=${pendingSnapshot}`);
  if (inflight.length > 0) parts.push(`inflight=${inflight.length}`);
  if (probeSent) parts.push('waiting');
  if (loading) parts.push('loading');
  return parts.join(' ');
}

/** The whole log as runs of one term, `1..3/1 4/2`; `-` if it is empty. */
export function tellLog({ terms, last }: Log): string {
  const runs = terms.map(({ term, first }, i) => {
    return run(first, (terms[i + 1]?.first ?? last.index + 1) - 1, term);
  });
  return runs.join(' ') || '-';
}

/** `2..5/1 6/2`: the entries 2 to 5 of term 1, and 6 of term 2. */
export function tellEntries(entries: readonly EntryId[]): string {
  const runs: string[] = [];
  for (let from = 0; from < entries.length; ) {
    const { index, term } = entries[from] as EntryId;
    let to = from;
    while (entries[to + 1]?.term === term) to += 1;
    runs.push(run(index, index + to - from, term));
    from = to + 1;
  }
  return runs.join(' ') || '-';
}

/**
 * A message, or anything else that happens to a server or is decided by it: each member as `name=value`, or as its
 * name alone if it is true.
 */
export function tellMessage(m: object): string {
  return Object.entries(m)
    .filter(([name, value]) => value !== undefined && (value !== null || SERVERS.has(name)))
    .map(([name, value]) => tellMember(name, value))
    .join(' ');
}

function tellMember(name: string, value: unknown): string {
  if (name === 'kind') return String(value);
  if (value === true) return name;
  return name === 'message' ? tellMessage(value as Message) : `${name}=${tellValue(name, value)}`;
}

const SERVERS: ReadonlySet<string> = new Set(['id', 'from', 'to', 'peer', 'leader', 'vote']);

function tellValue(name: string, value: unknown): string {
  if (SERVERS.has(name)) return value === null ? 'nobody' : server(value as NodeId);
  if (name === 'entries') return tellEntries(value as readonly EntryId[]);
  if (value instanceof Uint8Array) return `${value.length}B`;
  if (Array.isArray(value)) return value.map((one) => tellValue('', one)).join();
  if (typeof value !== 'object' || value === null) return String(value);
  return 'index' in value && 'term' in value
    ? tellEntry(value as EntryId)
    : `(${tellMessage(value)})`;
}

export function tellInput(input: Input): string {
  if (input.kind !== 'Proposed') return tellMessage(input);
  return `Proposed tokens=${proposedRequestIds(input.proposals).join()}`;
}

const NO_DECISIONS: ReadonlySet<string> = new Set(['state', 'status', 'wakeAt']);

/** One line a decision, in the order in which they may be carried out; none if nothing is to do. */
export function tellOutcome(outcome: Output): readonly string[] {
  return Object.entries(outcome).flatMap(([name, decided]) => {
    const each = NO_DECISIONS.has(name) ? [] : [decided ?? []].flat();
    return each.map((one) => `${name} ${typeof one === 'object' ? tellMessage(one) : one}`);
  });
}

function run(first: number, last: number, term: Term): string {
  return first === last ? `${first}/${term}` : `${first}..${last}/${term}`;
}

export function tellEntry({ index, term }: EntryId): string {
  return `${index}/${term}`;
}

function server(id: NodeId): string {
  return `n${id}`;
}

/** Formats node IDs as `n1 n2 n3`. */
export function formatNodeList(ids: readonly NodeId[]): string {
  return ids.map(server).join(' ');
}

/** Nothing as long as the configuration is the one that the log starts from. */
function tellMembers(state: RaftState): string {
  const { index, configuration } = latestConfiguration(state);
  const isFirst = state.configurations.length === 1;
  return isFirst ? '' : ` members=${tellConfiguration(configuration)}@${index}`;
}

/**
 * `n1,n2,n3`; `n1,n4<n1,n2` while joint; learners after a `+`, with a `^` if they are promoted; and the
 * version that is switched on, ` v2`, unless that is the first; and the history, ` h` and its number.
 */
export function tellConfiguration(configuration: Configuration): string {
  const { voters, outgoing, learners, promoting } = configuration;
  const name = (id: NodeId): string => `n${id}${promoting.includes(id) ? '^' : ''}`;
  const parts = [voters.map(name).join()];
  if (outgoing.length > 0) parts.push(`<${outgoing.map(name).join()}`);
  if (learners.length > 0) parts.push(`+${learners.map(name).join()}`);
  if (enabledVersion(configuration) > OLDEST_VERSION)
    parts.push(` v${enabledVersion(configuration)}`);
  if (configuration.history !== undefined) parts.push(` h${configuration.history}`);
  return parts.join('');
}
