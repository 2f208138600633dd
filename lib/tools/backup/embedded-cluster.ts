/** Recognizes the data of `startNode` and `replicate`, whose users have no configuration file. */
import type { Configuration, Member } from '../../raft/types.ts';
import { toInitialMembers } from '../../storage/data-dir/identity.ts';
import { isLoopback, parseEndpoint } from '../../util/endpoint.ts';

/**
 * Returns true if every member has three ports in a row on one host, which is the only form that an
 * application can give. Stored data does not record how its nodes were started.
 */
export function isEmbedded({ members }: Pick<Configuration, 'members'>): boolean {
  return members.length > 0 && members.every(hasPortsInRow);
}

function hasPortsInRow({ peer, client, events }: Member): boolean {
  const first = parseEndpoint(peer);
  if (typeof first === 'string') return false;
  return [client, events].every((endpoint, i) => {
    const next = parseEndpoint(endpoint);
    return typeof next !== 'string' && next.host === first.host && next.port === first.port + i + 1;
  });
}

/** Returns the voters as the initial members of a new cluster. */
export function listVoters({ members, voters }: Configuration): readonly Member[] {
  return toInitialMembers(members.filter(({ id }) => voters.includes(id)));
}

export function isOnOneHost(members: readonly Member[]): boolean {
  const hosts = members.map(({ peer }) => {
    const parsed = parseEndpoint(peer);
    return typeof parsed === 'string' || isLoopback(parsed.host) ? '' : parsed.host;
  });
  return new Set(hosts).size === 1;
}
