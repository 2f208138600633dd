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
import { rule } from '../violation.ts';
import type { Watched } from './safety.ts';

/** A client is told that the change of who takes part is complete at `index`. */
export function mustBeComplete({ id, log }: Watched, index: Index, state: RaftState): void {
  const [at] = log.since(index) as [ConfigurationAt];
  const isIts = isOfSnapshot(index, state.log) ? at.index <= index : at.index === index;
  const isLeft = at.configuration.outgoing.length === 0;
  const isRight = index <= state.commit && isIts && isLeft;
  rule(isRight, `n${id} calls the change at ${index} complete`);
}

/** What a turn did to the configurations of a server follows the rules of the thesis, chapter 4. */
export function judgeMembers(
  { id, log }: Watched,
  before: StateSummary,
  state: RaftState,
  versions: Versions,
): void {
  const { index, configuration } = state.configurations.at(-1) as ConfigurationAt;
  const known = log.latest;
  const isVague =
    isOfSnapshot(index, state.log) && !isFeatureEnabled(configuration, 'configurationIndex');
  const isIts = isVague ? index >= known.index : index === known.index;
  rule(isIts, `n${id} goes by the configuration of ${index}, its log by another`);
  const isSaid = known.index === 0 || isAlike(configuration, known.configuration);
  rule(isSaid, `n${id} goes by another configuration than the entry ${index} has`);
  const hadPart = log.configurations.some(
    (one) => one.index <= state.commit && isMember(one.configuration, id),
  );
  rule(
    !state.status.isRemoved || hadPart,
    `n${id} takes itself for removed, and never was a member`,
  );
  if (state.role.name !== 'leader' || before.role !== 'leader') return;
  if (before.hard.term !== state.hard.term || index <= before.last.index) return;
  const all = log.since(before.last.index);
  all.slice(1).forEach((one, i) => {
    const { configuration: past } = all[i] as ConfigurationAt;
    follows(past, one);
    versions.follows(past, one);
  });
}

/** An older snapshot does not tell at which entry the configuration began that was in force at its end. */
function isOfSnapshot(index: Index, { base }: RaftState['log']): boolean {
  return index > 0 && index <= base.index;
}

function follows(past: Configuration, { index, configuration: now }: ConfigurationAt): void {
  // who has it from a snapshot has to hear again what members speak
  const isHeardAgain = !isSame(now, forSnapshot(now));
  rule(isHeardAgain || !isSame(past, now), `the configuration at ${index} changes nothing`);
  if (past.outgoing.length > 0) {
    const isLeft = now.outgoing.length === 0 && isEqual(past.voters, now.voters);
    rule(isLeft, `the configuration at ${index} does not leave the joint one before it`);
    return;
  }
  const deciding = now.outgoing.length === 0 ? now.voters : now.outgoing;
  const haveSay = isEqual(past.voters, deciding);
  rule(haveSay, `the voters change at ${index} without those before having a say`);
}

function isEqual(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return [...a].sort().join() === [...b].sort().join();
}

function isSame(a: Configuration, b: Configuration): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

/** What was found alike: it is compared at every turn, and frozen, so that it stays true. */
const ALIKE = new WeakMap<Configuration, Configuration>();

/** As a snapshot would hold them: that may be where a server has it from. */
function isAlike(a: Configuration, b: Configuration): boolean {
  if (ALIKE.get(a) === b) return true;
  if (!isSame(forSnapshot(a), forSnapshot(b))) return false;
  freeze(a);
  ALIKE.set(a, b);
  return true;
}

function freeze(value: unknown): void {
  if (typeof value !== 'object' || value === null) return;
  Object.freeze(value);
  for (const part of Object.values(value)) freeze(part);
}

/** The arithmetic of lib/raft/membership/quorum.ts once more, in other words, so that a mistake in one of them shows. */
export function isEnough(
  { voters, outgoing }: Configuration,
  agree: (id: NodeId) => boolean,
): boolean {
  return [voters, outgoing].every((members) => {
    const agreeing = members.filter(agree).length;
    return members.length === 0 || agreeing > members.length - agreeing;
  });
}

/** True of what ends a process because the cluster has switched on what it does not speak. */
export function isOfVersions(reason: unknown): boolean {
  if (reason instanceof StorageError) return reason.code === 'TOO_NEW';
  return reason instanceof IdentityError && reason.message.includes('has switched to version');
}

/**
 * What is switched on, as somebody sees it who knows all programs: only what all members have said
 * that they speak, never less than before, used by nobody before it is committed, and by nobody who
 * does not speak it.
 */
export class Versions {
  /** What programs of a server have spoken, in all its lives; the last is that of now. */
  readonly #spoken = new Map<NodeId, number[]>();
  /** The highest in any log, and of those that are committed. */
  #appended = OLDEST_VERSION;
  #committed = OLDEST_VERSION;

  speaks(id: NodeId, version: number): void {
    this.#spoken.set(id, [...(this.#spoken.get(id) ?? []), version]);
  }

  /** A leader appends a configuration after another. */
  follows(past: Configuration, { index, configuration }: ConfigurationAt): void {
    const [before, version] = [enabledVersion(past), enabledVersion(configuration)];
    const told = `the configuration at ${index} has version ${version}`;
    for (const member of configuration.members) {
      const { id } = member;
      const spoken = maxSupportedVersion(member);
      const isTold = member.version !== undefined;
      rule(version === before || isTold, `${told}, and n${id} has not told what it speaks`);
      // whoever is not heard to say more is taken for the oldest
      const hasSpoken = spoken === OLDEST_VERSION || this.#spoken.get(id)?.includes(spoken);
      rule(!isTold || hasSpoken === true, `n${id} speaks ${spoken} at ${index}, and never did`);
    }
    this.#appended = Math.max(this.#appended, version);
  }

  commits(configuration: Configuration): void {
    this.#committed = Math.max(this.#committed, enabledVersion(configuration));
  }

  /** A server goes by what it knows to be switched on. */
  uses(id: NodeId, version: number): void {
    rule(version <= this.#committed, `n${id} uses version ${version} before it is committed`);
    const spoken = this.#spoken.get(id)?.at(-1) ?? OLDEST_VERSION;
    rule(version <= spoken, `n${id} uses version ${version}, and speaks ${spoken}`);
  }

  /** Before version 2 programs make the label of a snapshot anew without what members speak. */
  holds(id: NodeId, { configuration, index }: Snapshot): void {
    const isFree = configuration.members.every(({ version }) => version === undefined);
    const isRead = enabledVersion(configuration) > OLDEST_VERSION || isFree;
    rule(isRead, `the snapshot of n${id} at ${index} holds what members speak`);
  }

  refused(id: NodeId): void {
    const spoken = this.#spoken.get(id)?.at(-1) ?? OLDEST_VERSION;
    rule(spoken < this.#appended, `n${id} speaks ${spoken}, and is refused for it`);
  }
}
