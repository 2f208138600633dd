import { type Entry, payloadOf } from '../log/entry.ts';
import { enabledVersion, PREVIOUS_VERSION } from '../membership/cluster-version.ts';
import { decodeConfiguration } from '../membership/codec.ts';
import { isMember, isVoter } from '../membership/quorum.ts';
import type { Configuration, ConfigurationAt, Index } from '../types.ts';
import type { RaftState } from './state.ts';

/**
 * Tracks the configurations in the log. A node always uses the latest one, whether or not it is
 * committed, and reverts to the previous one if that entry is overwritten (thesis §4.1).
 *
 *     index   0            7          8              12
 *             base ······· joint ···· final ········ learner added
 *                                                    └ in effect
 *
 * The first configuration belongs to the base of the log, so it can never be overwritten.
 */
type WithConfigurations = Pick<RaftState, 'configurations'>;
type WithCommit = Pick<RaftState, 'configurations' | 'commit'>;

/** Returns the configuration in effect at index `at`, with its own log index. */
export function configurationAt(
  { configurations }: WithConfigurations,
  at: Index,
): ConfigurationAt {
  return configurations.findLast(({ index }, i) => i === 0 || index <= at) as ConfigurationAt;
}

/** Returns the configuration that is currently in effect, with its log index. */
export function latestConfiguration({ configurations }: WithConfigurations): ConfigurationAt {
  return configurations.at(-1) as ConfigurationAt;
}

/** Returns the latest configuration that is known to be committed. */
export function committedConfiguration(state: WithCommit): ConfigurationAt {
  return configurationAt(state, state.commit);
}

/** Returns true if both states have the same committed configuration, compared by identity. */
export function hasSameCommittedConfiguration(a: WithCommit | null, b: WithCommit): boolean {
  return a !== null && committedConfiguration(a) === committedConfiguration(b);
}

/** Returns the cluster version of the committed configuration. It never decreases. */
export function committedVersion(state: WithCommit): number {
  return enabledVersion(committedConfiguration(state).configuration);
}

/**
 * Returns false until the version of a new log, or of an old release's, has been raised. That takes
 * a few commits, and until then the state machine does not understand all that a node may propose.
 */
export function isVersionRaised(state: WithCommit | null): boolean {
  return state !== null && committedVersion(state) >= PREVIOUS_VERSION;
}

/**
 * Returns the committed cluster ID, or null if there is none yet. An uncommitted ID may still be
 * replaced, so it must not be shown to peers or clients.
 */
export function committedClusterId(state: WithCommit): number | null {
  return committedConfiguration(state).configuration.history ?? null;
}

/** Puts `configuration` into effect. Its entry must be the last one in the log. */
export function adoptConfiguration(state: RaftState, configuration: Configuration): void {
  const { index } = state.log.last;
  setConfigurations(state, [...state.configurations, { index, configuration }]);
}

/** Drops the configurations that were superseded at or before `base`, after log compaction. */
export function compactConfigurations(state: RaftState, base: Index): void {
  const first = configurationAt(state, base);
  if (first === state.configurations[0]) return;
  recordOwnMembership(state);
  setConfigurations(state, state.configurations.slice(state.configurations.indexOf(first)));
}

/** Replaces all configurations with the one from an installed snapshot. */
export function resetConfigurations(state: RaftState, first: ConfigurationAt): void {
  recordOwnMembership(state);
  setConfigurations(state, [first]);
}

/**
 * Updates `wasMember` before configurations are dropped. Uncommitted configurations do not count,
 * because they may never be committed.
 */
function recordOwnMembership(state: RaftState): void {
  state.wasMember ||= state.configurations.some(
    ({ index, configuration }) => index <= state.commit && isMember(configuration, state.id),
  );
}

function setConfigurations(state: RaftState, configurations: readonly ConfigurationAt[]): void {
  state.configurations = configurations;
  state.configuration = (configurations.at(-1) as ConfigurationAt).configuration;
}

/**
 * Decodes the configurations in a leader's entries.
 *
 * @returns The configurations, usually none, or an error message if one is invalid.
 */
export function extractConfigurations(
  entries: readonly Entry[],
): readonly ConfigurationAt[] | string {
  const configurations: ConfigurationAt[] = [];
  for (const entry of entries) {
    if (entry.kind !== 'config') continue;
    const configuration = decodeConfiguration(payloadOf(entry));
    if (typeof configuration === 'string') return `entry ${entry.index} is ${configuration}`;
    if (configuration.voters.length === 0) {
      return `entry ${entry.index} is a configuration without voters`;
    }
    configurations.push({ index: entry.index, configuration });
  }
  return configurations;
}

/**
 * Updates the configurations after a leader's entries were merged into the log: drops the
 * overwritten ones and adds those in `received` that are new.
 *
 * @param overwrittenFrom The first overwritten index, or Infinity if nothing was overwritten.
 */
export function spliceConfigurations(
  state: RaftState,
  received: readonly ConfigurationAt[],
  overwrittenFrom: Index,
): void {
  if (received.length === 0 && overwrittenFrom === Number.POSITIVE_INFINITY) return;
  const kept = state.configurations.filter(({ index }, i) => i === 0 || index < overwrittenFrom);
  const { index: lastKeptIndex } = kept.at(-1) as ConfigurationAt;
  setConfigurations(state, [...kept, ...received.filter(({ index }) => index > lastKeptIndex)]);
}

/**
 * Returns true if this node is a voter in the latest or the committed configuration.
 *
 * A node whose removal is not committed yet must still be able to campaign. The remaining voters
 * may need its vote, and it would reject them if its log is longer (thesis §4.2.2).
 */
export function mayCampaign(state: RaftState): boolean {
  return (
    isVoter(state.configuration, state.id) ||
    isVoter(committedConfiguration(state).configuration, state.id)
  );
}

/**
 * Returns true if the latest configuration is committed and this node is not a voter in it. A
 * leader must then step down (thesis §4.2.2).
 */
export function hasLostVote(state: WithCommit & Pick<RaftState, 'id' | 'configuration'>): boolean {
  if (isVoter(state.configuration, state.id)) return false;
  return latestConfiguration(state).index <= state.commit;
}

/**
 * Returns true if the committed configuration excludes this node and an earlier one included it.
 */
export function isRemoved(state: WithCommit & Pick<RaftState, 'id' | 'wasMember'>): boolean {
  const { index, configuration } = committedConfiguration(state);
  if (isMember(configuration, state.id)) return false;
  if (state.wasMember) return true;
  return state.configurations.some(
    (earlier) => earlier.index < index && isMember(earlier.configuration, state.id),
  );
}
