import type { StateSummary } from '../../diagnostics/invariants.ts';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import {
  enabledVersion,
  forSnapshot,
  isFeatureEnabled,
  maxSupportedVersion,
  OLDEST_VERSION,
} from '../../raft/membership/cluster-version.ts';
import { isMember } from '../../raft/membership/quorum.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { Configuration, ConfigurationAt, Index, NodeId } from '../../raft/types.ts';
import { IdentityError, StorageError } from '../../util/errors.ts';
import { invariant } from '../violation.ts';
import type { ObservedNode } from './safety.ts';

/** A client is told that the change of who takes part is complete at `index`. */
export function checkChangeComplete(
  { id, log }: ObservedNode,
  index: Index,
  state: RaftState,
): void {
  const [at] = log.configurationsSince(index) as [ConfigurationAt];
  const hasIndex = isInSnapshot(index, state.log) ? at.index <= index : at.index === index;
  const hasLeftJoint = at.configuration.outgoing.length === 0;
  const isComplete = index <= state.commit && hasIndex && hasLeftJoint;
  invariant(
    isComplete,
    `n${id} reported an incomplete membership change at index ${index} as complete`,
  );
}

/** What a turn did to the configurations of a server follows the rules of the thesis, chapter 4. */
export function checkMembership(
  { id, log }: ObservedNode,
  before: StateSummary,
  state: RaftState,
  versions: VersionChecker,
): void {
  const { index, configuration } = state.configurations.at(-1) as ConfigurationAt;
  const known = log.latestConfiguration;
  const isIndexUnknown =
    isInSnapshot(index, state.log) && !isFeatureEnabled(configuration, 'configurationIndex');
  const hasIndex = isIndexUnknown ? index >= known.index : index === known.index;
  invariant(
    hasIndex,
    `n${id} uses the configuration at index ${index}, which is not the latest in its log`,
  );
  const isSameContent = known.index === 0 || isEquivalent(configuration, known.configuration);
  invariant(isSameContent, `n${id} uses a configuration that differs from entry ${index}`);
  const wasMember = log.configurations.some(
    (item) => item.index <= state.commit && isMember(item.configuration, id),
  );
  invariant(
    !state.status.isRemoved || wasMember,
    `n${id} considers itself removed, but was never a member`,
  );
  if (state.role.name !== 'leader' || before.role !== 'leader') return;
  if (before.hard.term !== state.hard.term || index <= before.last.index) return;
  const appended = log.configurationsSince(before.last.index);
  appended.slice(1).forEach((item, i) => {
    const { configuration: previous } = appended[i] as ConfigurationAt;
    checkTransition(previous, item);
    versions.checkAppend(previous, item);
  });
}

/** An older snapshot does not tell at which entry the configuration began that was in force at its end. */
function isInSnapshot(index: Index, { base }: RaftState['log']): boolean {
  return index > 0 && index <= base.index;
}

function checkTransition(
  previous: Configuration,
  { index, configuration: now }: ConfigurationAt,
): void {
  // who has it from a snapshot has to hear again what members speak
  const recordsVersions = !isSame(now, forSnapshot(now));
  invariant(
    recordsVersions || !isSame(previous, now),
    `the configuration at index ${index} changes nothing`,
  );
  if (previous.outgoing.length > 0) {
    const hasLeftJoint = now.outgoing.length === 0 && isSameSet(previous.voters, now.voters);
    invariant(
      hasLeftJoint,
      `the configuration at index ${index} does not leave the preceding joint configuration`,
    );
    return;
  }
  const deciding = now.outgoing.length === 0 ? now.voters : now.outgoing;
  const includesOldVoters = isSameSet(previous.voters, deciding);
  invariant(includesOldVoters, `the voters change at index ${index} without a joint configuration`);
}

function isSameSet(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return [...a].sort().join() === [...b].sort().join();
}

function isSame(a: Configuration, b: Configuration): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

/** What was found alike: it is compared at every turn, and frozen, so that it stays true. */
const KNOWN_EQUIVALENT = new WeakMap<Configuration, Configuration>();

/** As a snapshot would hold them: that may be where a server has it from. */
function isEquivalent(a: Configuration, b: Configuration): boolean {
  if (KNOWN_EQUIVALENT.get(a) === b) return true;
  if (!isSame(forSnapshot(a), forSnapshot(b))) return false;
  freeze(a);
  KNOWN_EQUIVALENT.set(a, b);
  return true;
}

function freeze(value: unknown): void {
  if (typeof value !== 'object' || value === null) return;
  Object.freeze(value);
  for (const part of Object.values(value)) freeze(part);
}

/** The arithmetic of lib/raft/membership/quorum.ts once more, in other words, so that a mistake in one of them shows. */
export function isQuorum(
  { voters, outgoing }: Configuration,
  agrees: (id: NodeId) => boolean,
): boolean {
  return [voters, outgoing].every((members) => {
    const agreeing = members.filter(agrees).length;
    return members.length === 0 || agreeing > members.length - agreeing;
  });
}

/** True of what ends a process because the cluster has switched on what it does not speak. */
export function isVersionError(reason: unknown): boolean {
  if (reason instanceof StorageError) return reason.code === 'TOO_NEW';
  return reason instanceof IdentityError && reason.message.includes('has switched to version');
}

/**
 * What is switched on, as somebody sees it who knows all programs: only what all members have said
 * that they speak, never less than before, used by nobody before it is committed, and by nobody who
 * does not speak it.
 */
export class VersionChecker {
  /** What programs of a server have spoken, in all its lives; the last is that of now. */
  readonly #supported = new Map<NodeId, number[]>();
  /** The highest in any log, and of those that are committed. */
  #appended = OLDEST_VERSION;
  #committed = OLDEST_VERSION;

  recordSupport(id: NodeId, version: number): void {
    this.#supported.set(id, [...(this.#supported.get(id) ?? []), version]);
  }

  /** A leader appends a configuration after another. */
  checkAppend(previous: Configuration, { index, configuration }: ConfigurationAt): void {
    const [before, version] = [enabledVersion(previous), enabledVersion(configuration)];
    const prefix = `the configuration at index ${index} has version ${version}`;
    for (const member of configuration.members) {
      const { id } = member;
      const supported = maxSupportedVersion(member);
      const isReported = member.version !== undefined;
      invariant(
        version === before || isReported,
        `${prefix}, but n${id} has not reported its version`,
      );
      // whoever is not heard to say more is taken for the oldest
      const didSupport =
        supported === OLDEST_VERSION || this.#supported.get(id)?.includes(supported);
      invariant(
        !isReported || didSupport === true,
        `n${id} is recorded with version ${supported} at index ${index}, which it never supported`,
      );
    }
    this.#appended = Math.max(this.#appended, version);
  }

  recordCommit(configuration: Configuration): void {
    this.#committed = Math.max(this.#committed, enabledVersion(configuration));
  }

  /** A server goes by what it knows to be switched on. */
  checkUse(id: NodeId, version: number): void {
    invariant(version <= this.#committed, `n${id} uses version ${version} before it is committed`);
    const supported = this.#supported.get(id)?.at(-1) ?? OLDEST_VERSION;
    invariant(
      version <= supported,
      `n${id} uses version ${version}, but supports only version ${supported}`,
    );
  }

  /** Before version 2 programs make the label of a snapshot anew without what members speak. */
  checkSnapshot(id: NodeId, { configuration, index }: Snapshot): void {
    const hasNoVersions = configuration.members.every(({ version }) => version === undefined);
    const isReadable = enabledVersion(configuration) > OLDEST_VERSION || hasNoVersions;
    invariant(
      isReadable,
      `the snapshot of n${id} at index ${index} records member versions before version 2 is enabled`,
    );
  }

  checkRejection(id: NodeId): void {
    const supported = this.#supported.get(id)?.at(-1) ?? OLDEST_VERSION;
    invariant(
      supported < this.#appended,
      `n${id} was rejected as too old, but its version ${supported} is sufficient`,
    );
  }
}
