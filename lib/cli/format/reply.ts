import type { Change, WatchItem } from '../../client/client.ts';
import type { ClientErrorReply } from '../../client/error.ts';
import type * as Op from '../../client/operations.ts';
import { findOperation, type OperationName } from '../../protocol/client/operations.ts';
import { toText } from '../../protocol/msgpack/to-text.ts';
import { OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import { distinct, printable, TYPOGRAPHIC_QUOTE } from '../../util/characters.ts';
import type { Paint } from '../terminal.ts';

/** A reply for people: one line, and the entries of a list if it is one. */
export type Shown = { readonly head: string; readonly items: readonly string[] };

type Reply = { readonly [member: string]: unknown };
type Show = (reply: Reply, paint: Paint) => Shown;

export function onOneLine({ head, items }: Shown): string {
  return items.length === 0 ? head : `${head}: ${items.join(', ')}`;
}

export function showReply(op: string, reply: Reply, paint: Paint): Shown {
  const kind = findOperation(op)?.kind;
  if (kind === 'change') return showMembership(reply, paint);
  const show = kind === undefined ? undefined : SHOWS[op as OperationName];
  return (show ?? showAll)(reply, paint);
}

export function showFailure({ code, outcome, message }: ClientErrorReply, paint: Paint): Shown {
  const label = `error ${code} (${outcome})`;
  return {
    head: `${paint(outcome === 'unknown' ? 'yellow' : 'red', label)} ${printable(message)}`,
    items: [],
  };
}

const SHOWS: Readonly<Partial<Record<OperationName, Show>>> = {
  put: ({ rev }, paint) => line(`ok  ${paint('dim', `rev ${rev}`)}`),
  delete: ({ deleted, rev }, paint) =>
    line(deleted === true ? `deleted  ${paint('dim', `rev ${rev}`)}` : 'absent'),
  get: (reply, paint) => {
    const { found, value, rev, version } = reply as Partial<Op.GetResult>;
    if (found !== true) return line('absent');
    return line(`${toText(value)}  ${paint('dim', `rev ${rev}, version ${version}`)}`);
  },
  cas: (reply, paint) => {
    const { swapped, rev } = reply;
    if (swapped === true) return line(`swapped  ${paint('dim', `rev ${rev}`)}`);
    const current = 'current' in reply ? toText(reply['current']) : 'absent';
    return line(`not swapped, it is ${current}`);
  },
  range: (reply, paint) => {
    const { entries, more } = reply as Partial<Op.RangeResult>;
    const items = listOf(entries).map((entry) => {
      const { key, value, rev } = entry as Op.KeyValue;
      return `${shownKey(key)} = ${toText(value)}  ${paint('dim', `rev ${rev}`)}`;
    });
    return list(items, 'key', more);
  },
  changes: (reply, paint) => {
    const { changes, more } = reply as Partial<Op.ChangesResult>;
    const items = listOf(changes).map((change) => showChange(change as Op.Change, paint));
    return list(items, 'change', more);
  },
  'lease.grant': showLease,
  'lease.keep': showLease,
  'lease.revoke': ({ lease, rev }, paint) =>
    line(`revoked lease ${lease}  ${paint('dim', `rev ${rev}`)}`),
  status: (reply, paint) => {
    const { node, cluster, role, term, leader, commit, applied, uptime } = reply;
    const { version, clusterVersion = OLDEST_VERSION } = reply;
    const who = role === 'leader' ? 'leads' : leader ? `follows node ${leader}` : 'knows no leader';
    const rest = printable(
      `commit ${commit}, applied ${applied}, up ${seconds(uptime)}, version ${version}, cluster version ${clusterVersion}`,
    );
    return line(`node ${node} of ${toText(cluster)} ${who} in term ${term}  ${paint('dim', rest)}`);
  },
  page: ({ link }) => line(String(link)),
  snapshot: ({ index, bytes }, paint) =>
    line(`snapshot up to entry ${index}  ${paint('dim', `${bytes} bytes`)}`),
  members: showMembership,
  transfer: ({ leader, term }, paint) =>
    line(`node ${leader} leads  ${paint('dim', `term ${term}`)}`),
};

function showMembership(reply: Reply, paint: Paint): Shown {
  const { members, joint, catchingUp } = reply as Partial<Op.MembersResult>;
  const items = listOf(members).map((member) => {
    const { id, role, client, version = OLDEST_VERSION } = member as Op.Member;
    const behind = listOf(catchingUp).find((one) => (one as Op.LearnerProgress).id === id);
    const rest = printable(`${client}, speaks version ${version}`);
    return `${id} ${role}${behind ? ', catches up' : ''}  ${paint('dim', rest)}`;
  });
  const { head } = list(items, 'member', false);
  return { head: joint === true ? `${head} (changing)` : head, items };
}

function showAll(reply: Reply, paint: Paint): Shown {
  const members = Object.entries(reply).filter(([name]) => name !== 'ok');
  if (members.length === 0) return line('ok');
  return line(members.map(([name, value]) => `${paint('dim', name)} ${toText(value)}`).join('  '));
}

function showLease({ lease, ttl }: Reply, paint: Paint): Shown {
  return line(`lease ${lease}  ${paint('dim', `lives for ${seconds(ttl)} unless it is kept`)}`);
}

function line(head: string): Shown {
  return { head, items: [] };
}

function list(items: readonly string[], what: string, more: unknown): Shown {
  const count = `${items.length} ${what}${items.length === 1 ? '' : 's'}`;
  return { head: more === true ? `${count}, and more` : count, items };
}

function listOf(items: readonly unknown[] | undefined): readonly unknown[] {
  return Array.isArray(items) ? items : [];
}

function seconds(ms: unknown): string {
  return `${(Number(ms) / 1000).toFixed(1)} s`;
}

export function showItem(item: WatchItem, paint: Paint): string {
  if (!('reread' in item)) return showChange(item, paint);
  const { reread, rev, oldest } = item;
  return reread === 'begin'
    ? paint('yellow', `changes up to rev ${oldest} are gone; all keys, as they are at rev ${rev}:`)
    : paint('yellow', `changes after rev ${rev}:`);
}

function showChange(change: Change, paint: Paint): string {
  const what = change.deleted ? 'deleted' : `= ${toText(change.value)}`;
  return `${shownKey(change.key)} ${what}  ${paint('dim', `rev ${change.rev}`)}`;
}

/** Keys are shown as they would be typed, and so that two that differ look different. */
export function shownKey(key: string): string {
  const isWord = /^[^\s"'{[#\p{C}]+$/u.test(key) && !TYPOGRAPHIC_QUOTE.test(key);
  return isWord && distinct(key) === key ? key : distinct(JSON.stringify(key));
}
