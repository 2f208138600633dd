import { type Entry, payloadOf } from '../log/entry.ts';
import { enabledVersion } from '../membership/cluster-version.ts';
import { decodeConfiguration } from '../membership/codec.ts';
import { isMember, isVoter } from '../membership/quorum.ts';
import type { Configuration, ConfigurationAt, Index } from '../types.ts';
import type { RaftState } from './state.ts';

/**
 * Which configuration is effective from which entry on. A server uses the latest one in its log,
 * whether committed or not, from the moment it appends it, and falls back to the one before when
 * that entry is replaced (thesis §4.1).
 *
 *     index   0            7          8              12
 *             base ······· joint ···· final ········ learner added
 *                                                    └ effective: the last of them
 *
 * The first is the one the log starts from: it can be followed, never replaced.
 */
type WithConfigurations = Pick<RaftState, 'configurations'>;
type WithCommit = Pick<RaftState, 'configurations' | 'commit'>;

/** The configuration in which the entry `at` stands, with its own index. */
export function configurationAt(
  { configurations }: WithConfigurations,
  at: Index,
): ConfigurationAt {
  return configurations.findLast(({ index }, i) => i === 0 || index <= at) as ConfigurationAt;
}

/** The effective configuration, with the index of its entry. */
export function latestConfiguration({ configurations }: WithConfigurations): ConfigurationAt {
  return configurations.at(-1) as ConfigurationAt;
}

/** The latest configuration that is known to be committed. */
export function committedConfiguration(state: WithCommit): ConfigurationAt {
  return configurationAt(state, state.commit);
}

/** True if what is committed of configurations is the same in both: mostly, however much else has changed. */
export function hasSameCommittedConfiguration(a: WithCommit | null, b: WithCommit): boolean {
  return a !== null && committedConfiguration(a) === committedConfiguration(b);
}

/** The version that is switched on for good. */
export function committedVersion(state: WithCommit): number {
  return enabledVersion(committedConfiguration(state).configuration);
}

/** The history of the cluster, once it has one for good. Only that counts for anybody else. */
export function committedClusterId(state: WithCommit): number | null {
  return committedConfiguration(state).configuration.history ?? null;
}

/** The configuration takes effect with its entry, which ends the log. */
export function adoptConfiguration(state: RaftState, configuration: Configuration): void {
  const { index } = state.log.last;
  setConfigurations(state, [...state.configurations, { index, configuration }]);
}

/** The log now starts from `base`: what was effective there is what it starts from. */
export function compactConfigurations(state: RaftState, base: Index): void {
  const first = configurationAt(state, base);
  if (first === state.configurations[0]) return;
  recordOwnMembership(state);
  setConfigurations(state, state.configurations.slice(state.configurations.indexOf(first)));
}

/** A snapshot of more than is committed takes the place of the log, and its configuration of all. */
export function resetConfigurations(state: RaftState, first: ConfigurationAt): void {
  recordOwnMembership(state);
  setConfigurations(state, [first]);
}

/** Before configurations are let go of. One that is not committed may never have been. */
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
 * The configurations that a leader's entries carry; mostly none.
 *
 * @returns a sentence if one of them cannot be one that takes effect.
 */
export function extractConfigurations(
  entries: readonly Entry[],
): readonly ConfigurationAt[] | string {
  const found: ConfigurationAt[] = [];
  for (const entry of entries) {
    if (entry.kind !== 'config') continue;
    const configuration = decodeConfiguration(payloadOf(entry));
    if (typeof configuration === 'string') return `entry ${entry.index} is ${configuration}`;
    if (configuration.voters.length === 0) {
      return `entry ${entry.index} is a configuration without voters`;
    }
    found.push({ index: entry.index, configuration });
  }
  return found;
}

/**
 * Why a leader's configurations cannot follow those in this log: nothing is ever switched off. Only a
 * program that knows no versions would forget the one that is there.
 *
 * @param after the entry that they follow.
 * @returns null if they can.
 */
export function checkVersionDowngrade(
  state: WithCommit,
  after: Index,
  found: readonly ConfigurationAt[],
): string | null {
  if (found.length === 0) return null;
  // what is committed is here already, and what the log starts from may be of later than its place
  let previous = enabledVersion(
    configurationAt(state, Math.max(after, state.commit)).configuration,
  );
  for (const { index, configuration } of found) {
    if (index <= state.commit) continue;
    const version = enabledVersion(configuration);
    if (version < previous) {
      return (
        `entry ${index} lowers the cluster version from ${previous} to ${version}; ` +
        'the leader is running an older release of raftmq'
      );
    }
    previous = version;
  }
  return null;
}

/**
 * A leader's entries, which carry `found`, were attached. What they replaced is effective no more.
 *
 * @param from what was in the log from there on was replaced by them; Infinity if nothing was.
 */
export function spliceConfigurations(
  state: RaftState,
  found: readonly ConfigurationAt[],
  from: Index,
): void {
  if (found.length === 0 && from === Number.POSITIVE_INFINITY) return;
  const kept = state.configurations.filter(({ index }, i) => i === 0 || index < from);
  const { index: newest } = kept.at(-1) as ConfigurationAt;
  setConfigurations(state, [...kept, ...found.filter(({ index }) => index > newest)]);
}

/**
 * True if this server may stand for election: it votes, or it still did in the configuration that
 * is known to be committed. Without the second, a server that removes itself could leave behind
 * others that cannot win without its longer log (thesis §4.2.2).
 */
export function mayCampaign(state: RaftState): boolean {
  return (
    isVoter(state.configuration, state.id) ||
    isVoter(committedConfiguration(state).configuration, state.id)
  );
}

/** True if this server has no vote any more, and that is committed: if it leads, it is to leave. */
export function hasLostVote(state: WithCommit & Pick<RaftState, 'id' | 'configuration'>): boolean {
  if (isVoter(state.configuration, state.id)) return false;
  return latestConfiguration(state).index <= state.commit;
}

/** True if a committed configuration leaves this server out, and one before it did not. */
export function isRemoved(state: WithCommit & Pick<RaftState, 'id' | 'wasMember'>): boolean {
  const { index, configuration } = committedConfiguration(state);
  if (isMember(configuration, state.id)) return false;
  if (state.wasMember) return true;
  return state.configurations.some(
    (earlier) => earlier.index < index && isMember(earlier.configuration, state.id),
  );
}
