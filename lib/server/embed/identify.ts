/** Decides which node an application starts. What the data directory holds comes before the options. */
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { listStoredNodes, type StoredNode } from '../../storage/data-dir/nodes.ts';
import type { lookUpAddresses } from '../../util/hosts.ts';
import { type Logger, rateLimited } from '../../util/logger.ts';
import { type LocatedMember, locateMembers } from '../startup/addresses.ts';

const DNS_RETRY_MS = 500;
const WARN_EVERY_MS = 30_000;

export type IdentityOptions = {
  readonly data: string;
  readonly id?: number | undefined;
  readonly members?: Readonly<Record<string, string>> | undefined;
  readonly listen?: string | undefined;
  readonly signal?: AbortSignal | undefined;
};

/** Returns the node's ID, or a message that says what to pass. */
export async function identifyNode(
  options: IdentityOptions,
  logger: Logger,
  lookUp?: typeof lookUpAddresses,
): Promise<number | string> {
  const { id, members, listen, signal } = options;
  const data = resolve(options.data);
  const all = listStoredNodes(data);
  if (id !== undefined) {
    if (members || listen || all.some((node) => node.id === id)) return id;
    return `${data} holds no node ${id}. To create it, give either members, or listen and a join list; for a single node, omit id too`;
  }
  // A removed node is the answer only if there is no other. Its start then explains the removal.
  const current = all.filter(({ identity }) => !identity.removed);
  const stored = current.length > 0 ? current : all;
  if (!members) return chooseStoredNode(data, stored);
  const dnsLogger = rateLimited(logger, { intervalMs: WARN_EVERY_MS, by: [] });
  for (;;) {
    const located = await locateMembers(members, dnsLogger, lookUp);
    const choice = chooseMember(data, stored, located);
    if (choice !== null) return choice;
    const hosts = located.filter(({ isResolved }) => !isResolved).map(({ host }) => host);
    dnsLogger.warn('start.waiting', { why: 'dns', hosts });
    await sleep(DNS_RETRY_MS);
    signal?.throwIfAborted();
  }
}

function chooseStoredNode(data: string, stored: readonly StoredNode[]): number | string {
  const [first, ...others] = stored;
  if (first === undefined) return 1;
  // Node 1 may have been started with `data` alone before the others were put beside it. But if it is
  // in a rival cluster of the same name, it is probably the one that was created by mistake.
  const { members, cluster, history } = first.identity;
  const isRival = ({ identity: it }: StoredNode): boolean =>
    it.cluster === cluster && (it.history ?? history) !== history;
  const wasSingle = first.id === 1 && members?.length === 1 && !others.some(isRival);
  if (others.length === 0 || wasSingle) return first.id;
  const ids = stored.map(({ id }) => id).join(', ');
  return `${data} holds the nodes ${ids}; pass id to say which of them this node is`;
}

/** Returns null while a name that does not resolve may turn out to belong to this host. */
function chooseMember(
  data: string,
  stored: readonly StoredNode[],
  located: readonly LocatedMember[],
): number | string | null {
  const local = located.filter(({ isLocal }) => isLocal);
  const describe = (members: readonly LocatedMember[]): string =>
    members.map(({ label }) => label).join('; ');
  const own = stored.length === 1 ? located.find(({ id }) => id === stored[0]?.id) : undefined;
  // If no address is local yet, the node waits for its own when it binds its ports.
  if (own && (own.isLocal || local.length === 0)) return own.id;
  if (own && !stored[0]?.identity.removed) {
    return (
      `${data} holds the data of member ${own.label}, but this host is member ${describe(local)}. ` +
      `Mount each volume on the host of its member. If node ${own.id} has moved to this host, give ` +
      'it an address of this host in members'
    );
  }
  if (local[0] && local.length === 1) return local[0].id;
  if (local.length === 0 && located.some(({ isResolved }) => !isResolved)) return null;
  const [subject, listed] =
    local.length === 0
      ? ['no address in members belongs', located]
      : ['several members belong', local];
  return `${subject} to this host (${describe(listed)}); pass id to say which member this node is`;
}
