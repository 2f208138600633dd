import type { Configuration, Member, NodeId } from '../types.ts';
import { OLDEST_VERSION } from './cluster-version.ts';

/**
 * Majorities, as arithmetic on sets. A configuration decides with a majority of `voters` and, in
 * joint mode, a majority of `outgoing`; an empty set agrees to everything, so the same functions
 * serve both modes (thesis §4.3).
 */

export type VoteResult = 'won' | 'lost' | 'pending';

/** What an election has come to. */
export function tally(
  configuration: Configuration,
  votes: ReadonlyMap<NodeId, boolean>,
): VoteResult {
  if (isQuorum(configuration, (id) => votes.get(id) === true)) return 'won';
  return isQuorum(configuration, (id) => votes.get(id) !== false) ? 'pending' : 'lost';
}

/** True if those that `agree` are enough to decide. */
export function isQuorum(configuration: Configuration, agrees: (id: NodeId) => boolean): boolean {
  return isMajority(configuration.voters, agrees) && isMajority(configuration.outgoing, agrees);
}

function isMajority(members: readonly NodeId[], agrees: (id: NodeId) => boolean): boolean {
  let agreeing = 0;
  for (const id of members) if (agrees(id)) agreeing += 1;
  return members.length === 0 || agreeing * 2 > members.length;
}

/**
 * The highest value that a quorum has reached: of log indexes the one that may be committed, of
 * rounds the one that is confirmed, of times the last contact with a quorum.
 *
 * @returns Infinity for a configuration without voters.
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
  // Falling. There are few of them, and this is asked several times a turn: putting each where it
  // belongs costs a fraction of what sorting does.
  const values: number[] = [];
  for (const id of members) {
    const value = valueFor(id);
    let at = values.length;
    for (; at > 0 && (values[at - 1] as number) < value; at -= 1) {
      values[at] = values[at - 1] as number;
    }
    values[at] = value;
  }
  return values[Math.floor(members.length / 2)] as number;
}

/** Learners are not voters: never counted, never candidates. */
export function isVoter(configuration: Configuration, id: NodeId): boolean {
  return configuration.voters.includes(id) || configuration.outgoing.includes(id);
}

/** True if `id` is in any of the sets. */
export function isMember(configuration: Configuration, id: NodeId): boolean {
  return isVoter(configuration, id) || configuration.learners.includes(id);
}

/** Everyone in the configuration who votes, each once. */
export function votersOf(configuration: Configuration): readonly NodeId[] {
  const { voters, outgoing } = configuration;
  return outgoing.length === 0 ? voters : [...new Set([...voters, ...outgoing])];
}

/** A configuration of voters whose addresses nobody needs. */
export function votersOnly(voters: readonly NodeId[]): Configuration {
  return { voters, outgoing: [], learners: [], promoting: [], members: [] };
}

/**
 * The configuration that a new cluster starts from: all its members vote.
 *
 * @param version that is switched on, if the cluster begins with the state of another.
 */
export function bootstrapConfiguration(
  members: readonly Member[],
  version = OLDEST_VERSION,
): Configuration {
  const configuration = { ...votersOnly(members.map(({ id }) => id)), members };
  return version === OLDEST_VERSION ? configuration : { ...configuration, version };
}

/** Everyone a leader replicates to: all members but itself. */
export function peersOf(configuration: Configuration, self: NodeId): readonly NodeId[] {
  const ids = new Set([...votersOf(configuration), ...configuration.learners]);
  return [...ids].filter((id) => id !== self);
}
