import type { Change, WatchItem } from '../../client/client.ts';
import type { ClientErrorReply } from '../../client/common/error.ts';
import type * as Op from '../../client/common/operations.ts';
import { findOperation, type OperationName } from '../../protocol/client/operations.ts';
import { toText } from '../../protocol/msgpack/to-text.ts';
import { OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import { describeBootstrapWait } from '../../util/bootstrap-wait.ts';
import { printable, TYPOGRAPHIC_QUOTE, unambiguous } from '../../util/characters.ts';
import { plural } from '../../util/plural.ts';
import { formatSeconds } from '../../util/seconds.ts';
import type { Paint } from '../terminal.ts';

/**
 * A reply as text: a headline, and the items if the reply is a list. Scripts parse these lines, so
 * their wording is part of the public interface.
 */
export type FormattedReply = { readonly head: string; readonly items: readonly string[] };

type Reply = { readonly [field: string]: unknown };
/** Formats the reply of one operation. A string is a headline without items. */
type Formatter = (reply: Reply, paint: Paint) => FormattedReply | string;
/** The parts of a request that decide how its reply is shown. */
type FormattedRequest = { readonly args?: Reply; readonly isBuiltIn?: boolean | undefined };

export function toSingleLine({ head, items }: FormattedReply): string {
  return items.length === 0 ? head : `${head}: ${items.join(', ')}`;
}

export function formatReply(
  op: string,
  reply: Reply,
  paint: Paint,
  request: FormattedRequest = {},
): FormattedReply {
  const formatted = selectFormatter(op, reply, request)(reply, paint);
  return typeof formatted === 'string' ? { head: formatted, items: [] } : formatted;
}

function selectFormatter(op: string, reply: Reply, request: FormattedRequest): Formatter {
  if (op === 'get' && request.args?.['withTtl'] === true) return formatTtl;
  const kind = findOperation(op, request.isBuiltIn)?.kind;
  if (kind === 'change') return formatMembership;
  const isCustom = REQUIRED_FIELDS[op as OperationName]?.some((field) => !(field in reply));
  if (kind === undefined || isCustom) return formatFields;
  return FORMATTERS[op as OperationName] ?? formatFields;
}

/** A reply without these fields comes from a custom state machine that uses the same name. */
const REQUIRED_FIELDS: Readonly<Partial<Record<OperationName, readonly string[]>>> = {
  increment: ['value', 'rev'],
  expire: ['found', 'rev'],
  'delete.range': ['deleted', 'rev'],
  'lease.get': ['lease', 'ttl', 'remaining', 'keys'],
  'lease.list': ['leases'],
  defrag: ['before', 'after'],
};

export function formatFailure(
  { code, outcome, message }: ClientErrorReply,
  paint: Paint,
): FormattedReply {
  const label = `error ${code} (${outcome})`;
  return {
    head: `${paint(outcome === 'unknown' ? 'yellow' : 'red', label)} ${printable(message)}`,
    items: [],
  };
}

const FORMATTERS: Readonly<Partial<Record<OperationName, Formatter>>> = {
  put: ({ rev }, paint) => `ok  ${paint('dim', `rev ${rev}`)}`,
  delete: ({ deleted, rev }, paint) =>
    deleted === true ? `deleted  ${paint('dim', `rev ${rev}`)}` : 'absent',
  get: (reply, paint) => {
    const { found, value, rev, version } = reply as Partial<Op.GetResult>;
    if (found !== true) return 'absent';
    return `${toText(value)}  ${paint('dim', `rev ${rev}, version ${version}`)}`;
  },
  cas: (reply, paint) => {
    const { swapped, rev } = reply;
    if (swapped === true) return `swapped  ${paint('dim', `rev ${rev}`)}`;
    const current = 'current' in reply ? toText(reply['current']) : 'absent';
    return `not swapped, it is ${current}`;
  },
  increment: ({ value, rev }, paint) => `${toText(value)}  ${paint('dim', `rev ${rev}`)}`,
  expire: ({ found, rev }, paint) =>
    found === true ? `ok  ${paint('dim', `rev ${rev}`)}` : 'absent',
  'delete.range': ({ deleted, rev }, paint) =>
    `deleted ${plural(Number(deleted), 'key')}  ${paint('dim', `rev ${rev}`)}`,
  range: (reply, paint) => {
    if ('count' in reply) return plural(Number(reply['count']), 'key');
    const { entries, more } = reply as Partial<Op.RangeResult>;
    const items = asArray(entries).map((entry) => {
      const { key, value, rev } = entry;
      const shown = 'value' in entry ? ` = ${toText(value)}` : '';
      return `${formatKey(key)}${shown}  ${paint('dim', `rev ${rev}`)}`;
    });
    return listReply(items, 'key', more);
  },
  changes: (reply, paint) => {
    const { changes, more } = reply as Partial<Op.ChangesResult>;
    const items = asArray(changes).map((change) => formatChange(change, paint));
    return listReply(items, 'change', more);
  },
  'lease.grant': formatLease,
  'lease.keep': formatLease,
  'lease.revoke': ({ lease, rev }, paint) =>
    `revoked lease ${lease}  ${paint('dim', `rev ${rev}`)}`,
  'lease.get': (reply, paint) => {
    const items = asArray(reply['keys'] as unknown[]).map((key) => formatKey(String(key)));
    return { head: `${formatLeaseInfo(reply, paint)}, ${plural(items.length, 'key')}`, items };
  },
  'lease.list': ({ leases, more }, paint) => {
    const items = asArray(leases as Reply[]).map((item) => formatLeaseInfo(item, paint));
    return listReply(items, 'lease', more);
  },
  status: (reply, paint) => {
    const { node, cluster, role, term, leader, commit, applied, uptime } = reply;
    const { version, clusterVersion = OLDEST_VERSION } = reply;
    const state =
      role === 'leader' ? 'leads' : leader ? `follows node ${leader}` : 'knows no leader';
    const details = printable(
      `commit ${commit}, applied ${applied}, up ${formatSeconds(Number(uptime))}, version ${version}, cluster version ${clusterVersion}`,
    );
    const head = `node ${node} of ${toText(cluster)} ${state} in term ${term}  ${paint('dim', details)}`;
    const awaited = leader ? '' : asArray(reply['awaited'] as number[]).join(', ');
    return { head, items: awaited ? [printable(describeBootstrapWait(awaited))] : [] };
  },
  page: ({ link }) => String(link),
  defrag: ({ before, after }) => `defragmented the database from ${before} to ${after} bytes`,
  snapshot: ({ index, bytes }, paint) =>
    `snapshot up to entry ${index}  ${paint('dim', `${bytes} bytes`)}`,
  members: formatMembership,
  transfer: ({ leader, term }, paint) => `node ${leader} leads  ${paint('dim', `term ${term}`)}`,
};

function formatMembership(reply: Reply, paint: Paint): FormattedReply {
  const { members, joint, catchingUp } = reply as Partial<Op.MembersResult>;
  const items = asArray(members).map((member) => {
    const { id, role, client, version = OLDEST_VERSION } = member;
    const catchUpProgress = asArray(catchingUp).find((entry) => entry.id === id);
    const details = printable(`${client}, supports cluster version ${version}`);
    return `${id} ${role}${catchUpProgress ? ', catches up' : ''}  ${paint('dim', details)}`;
  });
  const { head } = listReply(items, 'member', false);
  return { head: joint === true ? `${head} (changing)` : head, items };
}

function formatFields(reply: Reply, paint: Paint): string {
  const fields = Object.entries(reply).filter(([name]) => name !== 'ok');
  if (fields.length === 0) return 'ok';
  return fields.map(([name, value]) => `${paint('dim', name)} ${toText(value)}`).join('  ');
}

function formatLease({ lease, ttl }: Reply, paint: Paint): string {
  return `lease ${lease}  ${paint('dim', `lives for ${formatSeconds(Number(ttl))} unless it is kept`)}`;
}

function formatLeaseInfo({ lease, ttl, remaining }: Reply, paint: Paint): string {
  const times = `${formatSeconds(Number(remaining))} of ${formatSeconds(Number(ttl))} left`;
  return `lease ${lease}  ${paint('dim', times)}`;
}

function formatTtl({ found, lease, remaining }: Reply, paint: Paint): string {
  if (found !== true) return 'absent';
  if (remaining === undefined) return 'does not expire';
  const cause = lease === undefined ? '' : `  ${paint('dim', `lease ${lease}`)}`;
  return `expires in ${formatSeconds(Number(remaining))}${cause}`;
}

function listReply(items: readonly string[], noun: string, more: unknown): FormattedReply {
  const count = plural(items.length, noun);
  return { head: more === true ? `${count}, and more` : count, items };
}

function asArray<T>(items: readonly T[] | undefined): readonly T[] {
  return Array.isArray(items) ? items : [];
}

export function formatWatchItem(item: WatchItem, paint: Paint): string {
  if (!('reread' in item)) return formatChange(item, paint);
  const { reread, rev, oldest } = item;
  return reread === 'begin'
    ? paint('yellow', `changes up to rev ${oldest} were compacted; all keys as of rev ${rev}:`)
    : paint('yellow', `changes after rev ${rev}:`);
}

function formatChange(change: Change, paint: Paint): string {
  const effect = change.deleted ? 'deleted' : `= ${toText(change.value)}`;
  const lease = 'lease' in change ? `, lease ${change.lease}` : '';
  return `${formatKey(change.key)} ${effect}  ${paint('dim', `rev ${change.rev}${lease}`)}`;
}

/**
 * Formats a key as a user would type it, with escapes so that different keys never look the same.
 */
export function formatKey(key: string): string {
  const isWord = /^[^\s"'{[#\p{C}]+$/u.test(key) && !TYPOGRAPHIC_QUOTE.test(key);
  return isWord && unambiguous(key) === key ? key : unambiguous(JSON.stringify(key));
}
