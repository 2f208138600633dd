import type { Input } from '../raft/input.ts';
import type { Log } from '../raft/log/log.ts';
import { enabledVersion, OLDEST_VERSION } from '../raft/membership/cluster-version.ts';
import type { Output } from '../raft/output.ts';
import { proposedRequestIds } from '../raft/proposals.ts';
import { latestConfiguration } from '../raft/state/configurations.ts';
import type { Progress } from '../raft/state/progress.ts';
import type { Leader, RaftState } from '../raft/state/state.ts';
import type { Configuration, EntryId, NodeId, Term } from '../raft/types.ts';

/**
 * Compact text forms of Raft states, inputs and outputs. An entry is written as `index/term`, and a
 * range of entries in one term as `first..last/term`.
 */

/**
 * Formats a node's role, term and log on one line. For a leader, the line includes each follower's
 * progress.
 */
export function formatState(state: RaftState): string {
  const { id, role, hard, log, commit, applyingIndex } = state;
  const base = log.base.index > 0 ? ` base=${formatEntryId(log.base)}` : '';
  const summary = `${formatFields(hard)}${base} log=${formatLog(log)} commit=${commit}`;
  const persisted = log.persisted === log.last.index ? '' : ` persisted=${log.persisted}`;
  const applying = applyingIndex === commit ? '' : ` applying=${applyingIndex}`;
  const leadership = role.name === 'leader' ? formatLeader(role) : '';
  const members = `${formatMembership(state)}${formatTransfer(state)}`;
  return `${formatNode(id)} ${formatRole(state)} ${summary}${persisted}${applying}${members}${leadership}`;
}

function formatTransfer({ transfer }: RaftState): string {
  if (!transfer) return '';
  return ` transfer=${transfer.to === null ? 'any' : formatNode(transfer.to)}${transfer.sentTimeoutNow ? '(sent)' : ''}`;
}

function formatRole({ role }: RaftState): string {
  if (role.name === 'leader') return role.name;
  if (role.name === 'follower') {
    return role.leader === null ? role.name : `follower of ${formatNode(role.leader)}`;
  }
  const votes = [...role.votes].map(
    ([id, granted]) => `${formatNode(id)}:${granted ? 'yes' : 'no'}`,
  );
  return votes.length === 0 ? role.name : `${role.name}(${votes.join(' ')})`;
}

function formatLeader({ round, reads, progress }: Leader): string {
  const { waiting, inflight } = reads;
  const parts = [` round=${round}`];
  if (waiting.length > 0) parts.push(` waiting=${waiting.join()}`);
  if (inflight) parts.push(` reads=${inflight.requestIds.join()}@${inflight.round}`);
  for (const [id, follower] of progress)
    parts.push(` | ${formatNode(id)} ${formatProgress(follower)}`);
  return parts.join('');
}

export function formatProgress(progress: Progress): string {
  const { mode, match, next, pendingSnapshot, inflight, probeSent, loading } = progress;
  const parts = [`${mode} match=${match} next=${next}`];
  if (pendingSnapshot > 0) parts.push(`${mode === 'snapshot' ? mode : 'kept'}=${pendingSnapshot}`);
  if (inflight.length > 0) parts.push(`inflight=${inflight.length}`);
  if (probeSent) parts.push('waiting');
  if (loading) parts.push('loading');
  return parts.join(' ');
}

/** Formats the whole log as one range per term, such as `1..3/1 4/2`, or `-` if it is empty. */
export function formatLog({ terms, last }: Log): string {
  const ranges = terms.map(({ term, first }, i) => {
    return formatRange(first, (terms[i + 1]?.first ?? last.index + 1) - 1, term);
  });
  return ranges.join(' ') || '-';
}

/** Formats entries as ranges: `2..5/1 6/2` means entries 2 to 5 in term 1 and entry 6 in term 2. */
export function formatEntries(entries: readonly EntryId[]): string {
  const ranges: string[] = [];
  for (let from = 0; from < entries.length;) {
    const { index, term } = entries[from] as EntryId;
    let to = from;
    while (entries[to + 1]?.term === term) to += 1;
    ranges.push(formatRange(index, index + to - from, term));
    from = to + 1;
  }
  return ranges.join(' ') || '-';
}

/**
 * Formats the fields of a message, an input or an action as `name=value`. A field that is true is
 * shown by its name alone.
 */
export function formatFields(fields: object): string {
  return Object.entries(fields)
    .filter(([name, value]) => value !== undefined && (value !== null || NODE_FIELDS.has(name)))
    .map(([name, value]) => {
      if (name === 'kind') return String(value);
      if (value === true) return name;
      return name === 'message' ? formatFields(value) : `${name}=${formatValue(name, value)}`;
    })
    .join(' ');
}

const NODE_FIELDS: ReadonlySet<string> = new Set(['id', 'from', 'to', 'peer', 'leader', 'vote']);

function formatValue(name: string, value: unknown): string {
  if (NODE_FIELDS.has(name)) return value === null ? 'none' : formatNode(value as NodeId);
  if (name === 'entries') return formatEntries(value as readonly EntryId[]);
  if (value instanceof Uint8Array) return `${value.length}B`;
  if (Array.isArray(value)) return value.map((item) => formatValue('', item)).join();
  if (typeof value !== 'object' || value === null) return String(value);
  return 'index' in value && 'term' in value
    ? formatEntryId(value as EntryId)
    : `(${formatFields(value)})`;
}

export function formatInput(input: Input): string {
  if (input.kind !== 'Proposed') return formatFields(input);
  return `Proposed requestIds=${proposedRequestIds(input.proposals).join()}`;
}

const NON_ACTION_FIELDS: ReadonlySet<string> = new Set(['state', 'status', 'wakeAt']);

/** Returns one line per action in the output, in an order in which the actions may be performed. */
export function formatOutput(output: Output): readonly string[] {
  return Object.entries(output).flatMap(([name, value]) => {
    const items = NON_ACTION_FIELDS.has(name) ? [] : [value ?? []].flat();
    return items.map((item) => `${name} ${typeof item === 'object' ? formatFields(item) : item}`);
  });
}

function formatRange(first: number, last: number, term: Term): string {
  return first === last ? `${first}/${term}` : `${first}..${last}/${term}`;
}

export function formatEntryId({ index, term }: EntryId): string {
  return `${index}/${term}`;
}

function formatNode(id: NodeId): string {
  return `n${id}`;
}

/** Formats node IDs as `n1 n2 n3`. */
export function formatNodeList(ids: readonly NodeId[]): string {
  return ids.map(formatNode).join(' ');
}

/**
 * Formats the active configuration and its index. Returns an empty string if it is still the
 * configuration that the log starts with.
 */
function formatMembership(state: RaftState): string {
  const { index, configuration } = latestConfiguration(state);
  const isFirst = state.configurations.length === 1;
  return isFirst ? '' : ` members=${formatConfiguration(configuration)}@${index}`;
}

/**
 * Formats a configuration. The parts after the voters appear only if they apply:
 *
 *     n1,n2,n3       voters
 *     n1,n4<n1,n2    joint configuration: new voters, then outgoing voters
 *     +n5,n6^        learners; ^ marks one that will be promoted
 *     v2             enabled cluster version, omitted for version 1
 *     h7             cluster ID
 */
export function formatConfiguration(configuration: Configuration): string {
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
