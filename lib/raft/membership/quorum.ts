import type { Configuration, Member, NodeId } from '../types.ts';
import { OLDEST_VERSION } from './cluster-version.ts';

/**
 * The result of an election. Like every quorum decision in this file, a win needs a majority of
 * `voters` and a majority of `outgoing`. An empty set always agrees, so the same code handles
 * simple and joint configurations (thesis §4.3).
 */
export type VoteResult = 'won' | 'lost' | 'pending';

/** Counts votes. An election is lost once the remaining voters can no longer form a quorum. */
export function tally(
  configuration: Configuration,
  votes: ReadonlyMap<NodeId, boolean>,
): VoteResult {
  if (isQuorum(configuration, (id) => votes.get(id) === true)) return 'won';
  return isQuorum(configuration, (id) => votes.get(id) !== false) ? 'pending' : 'lost';
}

/** Returns true if the nodes for which `agrees` is true form a quorum. */
export function isQuorum(configuration: Configuration, agrees: (id: NodeId) => boolean): boolean {
  return isMajority(configuration.voters, agrees) && isMajority(configuration.outgoing, agrees);
}

function isMajority(members: readonly NodeId[], agrees: (id: NodeId) => boolean): boolean {
  let agreeing = 0;
  for (const id of members) if (agrees(id)) agreeing += 1;
  return members.length === 0 || agreeing * 2 > members.length;
}

/**
 * Returns the highest value that a quorum has reached. For match indexes, this is the index that
 * may be committed. For heartbeat rounds, it is the confirmed round. For contact times, it is the
 * last contact with a quorum.
 *
 * @returns Infinity if the configuration has no voters.
 */
export function quorumValue(
  configuration: Configuration,
  valueFor: (id: NodeId) => number,
): number {
  return Math.min(
    majorityValue(configuration.voters, valueFor),
    majorityValue(configuration.outgoing, valueFor),
  );
}

function majorityValue(members: readonly NodeId[], valueFor: (id: NodeId) => number): number {
  if (members.length === 0) return Number.POSITIVE_INFINITY;
  // Sort in descending order. This runs several times per turn on a few values, where an insertion
  // sort is much cheaper than `Array.prototype.sort`.
  const values: number[] = [];
  for (const id of members) {
    const value = valueFor(id);
    let slot = values.length;
    for (; slot > 0 && (values[slot - 1] as number) < value; slot -= 1) {
      values[slot] = values[slot - 1] as number;
    }
    values[slot] = value;
  }
  return values[Math.floor(members.length / 2)] as number;
}

/** Returns true if `id` votes in either half of the configuration. */
export function isVoter(configuration: Configuration, id: NodeId): boolean {
  return configuration.voters.includes(id) || configuration.outgoing.includes(id);
}

/** Returns true if `id` is a voter or a learner. */
export function isMember(configuration: Configuration, id: NodeId): boolean {
  return isVoter(configuration, id) || configuration.learners.includes(id);
}

/** Returns true if `id` has no peers, not even a learner. */
export function isSoleMember({ members }: Pick<Configuration, 'members'>, id: NodeId): boolean {
  return members.length === 1 && members[0]?.id === id;
}

/** Returns the voters of both halves of the configuration, without duplicates. */
export function votersOf(configuration: Configuration): readonly NodeId[] {
  const { voters, outgoing } = configuration;
  return outgoing.length === 0 ? voters : [...new Set([...voters, ...outgoing])];
}

/** Creates a configuration that has only voter IDs and no member addresses. */
export function votersOnly(voters: readonly NodeId[]): Configuration {
  return { voters, outgoing: [], learners: [], promoting: [], members: [] };
}

/**
 * Creates the initial configuration of a new cluster, in which all members are voters.
 *
 * @param version The cluster version to enable, if the cluster starts from another cluster's data.
 */
export function bootstrapConfiguration(
  members: readonly Member[],
  version = OLDEST_VERSION,
): Configuration {
  const configuration = { ...votersOnly(members.map(({ id }) => id)), members };
  return version === OLDEST_VERSION ? configuration : { ...configuration, version };
}

/** Returns all voters and learners except `self`. */
export function peersOf(configuration: Configuration, self: NodeId): readonly NodeId[] {
  const ids = new Set([...votersOf(configuration), ...configuration.learners]);
  return [...ids].filter((id) => id !== self);
}
