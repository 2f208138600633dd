import type { StateSummary } from '../../../lib/diagnostics/invariants.ts';
import {
  enabledVersion,
  OLDEST_VERSION,
  PREVIOUS_VERSION,
} from '../../../lib/raft/membership/cluster-version.ts';
import { isMember } from '../../../lib/raft/membership/quorum.ts';
import type { RaftState } from '../../../lib/raft/state/state.ts';
import type { Configuration, ConfigurationAt, Index, NodeId } from '../../../lib/raft/types.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import type { ObservedNode } from './hashed-log.ts';

/** Checks a membership change that is reported to a client as complete at `index`. */
export function checkChangeComplete(
  { id, log }: ObservedNode,
  index: Index,
  state: RaftState,
): void {
  const [at] = log.configurationsSince(index) as [ConfigurationAt];
  const isIndexCorrect = isInSnapshot(index, state.log) ? at.index <= index : at.index === index;
  const hasLeftJoint = at.configuration.outgoing.length === 0;
  const isComplete = index <= state.commit && isIndexCorrect && hasLeftJoint;
  invariant(
    isComplete,
    `n${id} reported an incomplete membership change at index ${index} as complete`,
  );
}

/** Checks a turn's changes to a node's configurations against chapter 4 of the thesis. */
export function checkMembership(
  { id, log }: ObservedNode,
  before: StateSummary,
  state: RaftState,
  versions: VersionChecker,
): void {
  const { index, configuration } = state.configurations.at(-1) as ConfigurationAt;
  const known = log.latestConfiguration;
  invariant(
    index === known.index,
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

/**
 * Returns true if `index` is covered by a snapshot. Older snapshots do not record the index of
 * their configuration.
 */
function isInSnapshot(index: Index, { base }: RaftState['log']): boolean {
  return index > 0 && index <= base.index;
}

function checkTransition(
  previous: Configuration,
  { index, configuration: current }: ConfigurationAt,
): void {
  invariant(!isSame(previous, current), `the configuration at index ${index} changes nothing`);
  if (previous.outgoing.length > 0) {
    const hasLeftJoint =
      current.outgoing.length === 0 && isSameSet(previous.voters, current.voters);
    invariant(
      hasLeftJoint,
      `the configuration at index ${index} does not leave the preceding joint configuration`,
    );
    return;
  }
  const oldVoters = current.outgoing.length === 0 ? current.voters : current.outgoing;
  const includesOldVoters = isSameSet(previous.voters, oldVoters);
  invariant(includesOldVoters, `the voters change at index ${index} without a joint configuration`);
}

function isSameSet(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return [...a].sort().join() === [...b].sort().join();
}

function isSame(a: Configuration, b: Configuration): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

/**
 * Caches pairs that are known to be equivalent, because they are compared in every turn. The key is
 * frozen so that the result stays valid.
 */
const KNOWN_EQUIVALENT = new WeakMap<Configuration, Configuration>();

function isEquivalent(a: Configuration, b: Configuration): boolean {
  if (KNOWN_EQUIVALENT.get(a) === b) return true;
  if (!isSame(a, b)) return false;
  freeze(a);
  KNOWN_EQUIVALENT.set(a, b);
  return true;
}

function freeze(value: unknown): void {
  if (typeof value !== 'object' || value === null) return;
  Object.freeze(value);
  for (const part of Object.values(value)) freeze(part);
}

/**
 * Returns true if the agreeing nodes form a quorum. This deliberately reimplements
 * lib/raft/membership/quorum.ts, so that a mistake in either one is detected.
 */
export function isQuorum(
  { voters, outgoing }: Configuration,
  agrees: (id: NodeId) => boolean,
): boolean {
  return [voters, outgoing].every((members) => {
    const agreeing = members.filter(agrees).length;
    return members.length === 0 || agreeing > members.length - agreeing;
  });
}

/**
 * Checks the cluster version. The newest is enabled only after every known member has reported
 * support for it. The version never decreases. A node uses only a committed version that it supports.
 */
export class VersionChecker {
  /** The version that each process of a node supported. The last is that of the current process. */
  readonly #supported = new Map<NodeId, number[]>();
  /** The highest cluster version in any log, committed or not. */
  #appended = OLDEST_VERSION;
  /** The highest committed cluster version. */
  #committed = OLDEST_VERSION;

  recordSupport(id: NodeId, version: number): void {
    this.#supported.set(id, [...(this.#supported.get(id) ?? []), version]);
  }

  /** Checks a configuration that a leader appends after `previous`. */
  checkAppend(previous: Configuration, { index, configuration }: ConfigurationAt): void {
    const [before, version] = [enabledVersion(previous), enabledVersion(configuration)];
    const prefix = `the configuration at index ${index} has version ${version}`;
    for (const { id, incarnation, version: reported } of configuration.members) {
      // A member that no leader has ever seen does not hold the cluster back.
      const isUnseen = incarnation === null && reported === undefined;
      const allowed = reported ?? PREVIOUS_VERSION;
      invariant(
        version === before || isUnseen || version <= allowed,
        `${prefix}, but n${id} allows only version ${allowed}`,
      );
      invariant(
        reported === undefined || this.#supported.get(id)?.includes(reported) === true,
        `n${id} is recorded with version ${reported} at index ${index}, which it never supported`,
      );
    }
    this.#appended = Math.max(this.#appended, version);
  }

  recordCommit(configuration: Configuration): void {
    this.#committed = Math.max(this.#committed, enabledVersion(configuration));
  }

  /** Checks the cluster version that a node considers enabled. */
  checkUse(id: NodeId, version: number): void {
    invariant(version <= this.#committed, `n${id} uses version ${version} before it is committed`);
    const supported = this.#supported.get(id)?.at(-1) ?? OLDEST_VERSION;
    invariant(
      version <= supported,
      `n${id} uses version ${version}, but supports only version ${supported}`,
    );
  }

  /**
   * Checks that a node is rejected as too old only if some log has a version that it does not
   * support.
   */
  checkRejection(id: NodeId): void {
    const supported = this.#supported.get(id)?.at(-1) ?? OLDEST_VERSION;
    invariant(
      supported < this.#appended,
      `n${id} was rejected as too old, but its version ${supported} is sufficient`,
    );
  }
}
