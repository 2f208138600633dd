import type { Client } from '../client/client.ts';
import type { Member, Status } from '../client/common/operations.ts';
import type { IncomingSnapshot } from '../server/observability/snapshot-transfers.ts';
import { printable } from '../util/characters.ts';
import { connectToEndpoint, type Target, tryStatus } from './connection-options.ts';
import { isOtherCluster, readCondition } from './health/survey.ts';
import { formatTable } from './terminal.ts';

/** The wait for a node that the cluster does not hear from either. Any other may only be far away. */
const SILENT_NODE_TIMEOUT_MS = 1000;

type Seeds = Pick<Target, 'endpoints' | 'connection'>;
type Transfers = { readonly snapshots?: { readonly receiving: IncomingSnapshot | null } };

/** Formats the members of the cluster with the state of each. */
export async function formatMemberTable(client: Client, target: Seeds): Promise<string> {
  const [{ joint, members: unsorted }, own] = await Promise.all([
    client.members(),
    client.status(),
  ]);
  const members = [...unsorted].sort((a, b) => a.id - b.id);
  const found = await findNodes(members, own, target);
  const statuses = new Map([own, ...found.map(({ status }) => status)].map((it) => [it.node, it]));
  const isAtOwnAddress = ({ id, client }: Member): boolean =>
    found.some(({ endpoint, status }) => endpoint === client && status.node === id);
  const isForwarded = members.some((member) => statuses.has(member.id) && !isAtOwnAddress(member));
  const newest = [...statuses.values()].reduce((a, b) => (b.term > a.term ? b : a));
  const leader = [...statuses.values()].find(
    ({ role, term }) => role === 'leader' && term === newest.term,
  );
  const problems = members.flatMap(({ id }) => {
    const status = statuses.get(id);
    return status ? readCondition(status, [...statuses.values()]) : [];
  });
  const rows = members.map(({ id, role, client: endpoint, machineVersion }) => {
    const status = statuses.get(id);
    const behind = status && leader ? countBehind(status, leader) : '-';
    const suffix = problems.some(({ node }) => node === id) ? ', unhealthy' : '';
    const state = status
      ? describeState(status) + suffix
      : describeMissing(id, newest, isForwarded);
    const machine = own.machine ? [`${status?.machine?.version ?? machineVersion ?? '-'}`] : [];
    const release = printable(status?.version ?? '-');
    return [`${id}`, role, state, `${behind}`, ...machine, printable(endpoint), release];
  });
  const header = [
    'NODE',
    'ROLE',
    'STATE',
    'BEHIND',
    ...(own.machine ? ['MACHINE'] : []),
    'CLIENTS',
    'RELEASE',
  ];
  const notes = [
    ...problems.map(({ node, message }) => `node ${node}: ${printable(message)}`),
    ...(joint ? ['the voters are being changed'] : []),
    ...describeUpgrade(leader ?? own),
  ];
  return [...formatTable([header, ...rows]), ...notes].join('\n');
}

/** Returns the nodes of the cluster of `own` that reply at a member's or the user's endpoints. */
async function findNodes(
  members: readonly Member[],
  own: Status,
  target: Seeds,
): Promise<readonly { readonly endpoint: string; readonly status: Status }[]> {
  const endpoints = new Set([...target.endpoints, ...members.map((member) => member.client)]);
  const silent = members.filter(({ id }) => own.silent?.includes(id)).map(({ client }) => client);
  const replies = await Promise.all(
    [...endpoints].map(async (endpoint) => {
      await using client = connectToEndpoint(endpoint, { ...target.connection, awaitStart: false });
      // Without a timeout of its own, the call fails early if nothing is listening.
      const timeoutMs = silent.includes(endpoint) ? SILENT_NODE_TIMEOUT_MS : undefined;
      return { endpoint, status: await tryStatus(client, timeoutMs) };
    }),
  );
  // Behind a forwarded port, an address may lead to another node or another cluster.
  return replies.flatMap(({ endpoint, status }) =>
    status && !isOtherCluster(status, own) ? { endpoint, status } : [],
  );
}

function describeUpgrade({ machine }: Status): readonly string[] {
  if (!machine) return [];
  const { enabled, heldBackBy, upgradeError } = machine;
  const inEffect = `machine version ${enabled} is in effect`;
  if (upgradeError) return [`${inEffect}; upgrade fails: ${printable(upgradeError)}`];
  if (heldBackBy.length === 0) return [inEffect];
  return [`${inEffect}; the next one is held back by node ${heldBackBy.join(', ')}`];
}

/** A node with a stalled disk keeps its new entries in memory, so only its applied index lags. */
function countBehind({ last, applied }: Status, leader: Status): number {
  return Math.max(0, leader.last - last, leader.applied - applied);
}

function describeState({ role, leader, snapshots }: Status & Transfers): string {
  if (role === 'leader') return 'leads';
  if (leader !== null && snapshots?.receiving) {
    const { done, bytes } = snapshots.receiving;
    return `receiving a snapshot (${Math.floor((100 * done) / Math.max(1, bytes))}%)`;
  }
  return leader === null ? 'knows no leader' : `follows ${leader}`;
}

/** Describes a member whose status is unknown. `known` is the status of another member. */
function describeMissing(id: number, known: Status, isForwarded: boolean): string {
  if (!isForwarded) return 'does not answer';
  return known.leader === id ? 'leads; not reachable from here' : 'not reachable from here';
}
