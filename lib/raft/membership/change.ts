import type { Configuration, Member, NodeId } from '../types.ts';
import {
  enabledVersion,
  maxCommonVersion,
  NEWEST_VERSION,
  OLDEST_VERSION,
} from './cluster-version.ts';
import { isMember } from './quorum.ts';

/**
 * What may be changed about who takes part. An address or the incarnation of a member is changed by
 * `update`; its id never.
 */
export type MembershipChange =
  | { readonly kind: 'add'; readonly member: Member; readonly as: 'voter' | 'learner' }
  | { readonly kind: 'promote'; readonly id: NodeId }
  | { readonly kind: 'demote'; readonly id: NodeId }
  | { readonly kind: 'remove'; readonly id: NodeId }
  | { readonly kind: 'update'; readonly member: Member };

/** Why a change cannot be made to the configuration as it is. */
export type ChangeError = {
  readonly reason: 'NotAMember' | 'BadChange';
  /** A sentence for the operator. */
  readonly detail: string;
};

/** Whom a change is about. */
export function changedNodeId(change: MembershipChange): NodeId {
  return change.kind === 'add' || change.kind === 'update' ? change.member.id : change.id;
}

/**
 * The configuration that results from all `changes` as one step: a joint one if other servers vote
 * afterwards (thesis §4.3). A new voter begins as a learner that is to be promoted.
 *
 * @param now not joint.
 * @returns `now` itself if it is so already.
 */
export function applyChanges(
  current: Configuration,
  changes: readonly MembershipChange[],
): Configuration | ChangeError {
  const ids = changes.map(changedNodeId);
  const duplicate = ids.find((id, i) => ids.indexOf(id) !== i);
  if (duplicate !== undefined)
    return invalidChange(`node ${duplicate} appears more than once in the change`);
  let next = current;
  for (const change of changes) {
    const existing = current.members.find(({ id }) => id === changedNodeId(change));
    const error = validateChange(current, change, existing);
    if (error !== null) return error;
    next = applyChange(next, change, existing);
  }
  if (next === current) return current;
  if (next.voters.length === 0)
    return invalidChange('the change would leave the cluster without voters');
  // of all changes together: two members may have changed places
  const remaining = next.members.filter(({ id }) => isMember(next, id));
  for (const member of remaining) {
    const other = current.members.includes(member)
      ? undefined
      : remaining.find(sharesEndpointWith(member));
    if (other)
      return invalidChange(`node ${other.id} already uses an address of node ${member.id}`);
  }
  return pruneMembers({ ...next, outgoing: next.voters === current.voters ? [] : current.voters });
}

/** Why one change cannot be made, or null. @param known the member as it is. */
function validateChange(
  current: Configuration,
  change: MembershipChange,
  existing?: Member,
): ChangeError | null {
  const id = changedNodeId(change);
  const isNew = !isMember(current, id);
  if (change.kind !== 'add') {
    if (isNew) return { reason: 'NotAMember', detail: `node ${id} is not a member` };
    if (change.kind !== 'update') return null;
    const { incarnation } = change.member;
    if (existing?.incarnation && incarnation !== null && existing.incarnation !== incarnation) {
      return invalidChange(
        `node ${id} has a different incarnation, so it has lost its votes and acknowledged ` +
          'entries; remove it and add it again',
      );
    }
    return validateVersion(current, change.member);
  }
  const { member } = change;
  if (isNew) {
    // who names its data could have named its version: only a program of the first one does not
    const isUnversioned = member.version === undefined && member.incarnation !== null;
    return validateVersion(
      current,
      isUnversioned ? { ...member, version: OLDEST_VERSION } : member,
    );
  }
  if (existing && !matchesMember(existing, member)) {
    return invalidChange(
      `node ${id} is already a member with a different address or incarnation; ` +
        'update it, or remove it first',
    );
  }
  const isAlreadyVoter = change.as === 'learner' && current.voters.includes(id);
  return isAlreadyVoter
    ? invalidChange(`node ${id} is already a voter; demote it to make it a learner`)
    : null;
}

/** What is switched on must be read by every member; whoever has told no version may yet do so. */
function validateVersion(
  current: Configuration,
  { id, version: supported }: Member,
): ChangeError | null {
  const version = enabledVersion(current);
  if (supported === undefined || supported >= version) return null;
  return invalidChange(
    `node ${id} supports cluster version ${supported} at most, but the cluster has enabled ` +
      `version ${version}; upgrade the node, or raise or remove its clusterVersion setting`,
  );
}

/** A null incarnation says nothing, so it contradicts nothing. */
function matchesMember(existing: Member, wanted: Member): boolean {
  return (
    existing.peer === wanted.peer &&
    existing.client === wanted.client &&
    existing.events === wanted.events &&
    (wanted.incarnation === null || existing.incarnation === wanted.incarnation)
  );
}

function sharesEndpointWith({ id, peer, client, events }: Member) {
  const endpoints = [peer, client, events];
  return (other: Member): boolean =>
    other.id !== id &&
    [other.peer, other.client, other.events].some((endpoint) => endpoints.includes(endpoint));
}

/** A change that can be made. The same configuration if it is so already. */
function applyChange(
  current: Configuration,
  change: MembershipChange,
  existing?: Member,
): Configuration {
  const id = changedNodeId(change);
  const { voters, learners, promoting, members } = current;
  const others = { learners: without(learners, id), promoting: without(promoting, id) };
  const isLearner = learners.includes(id);
  const isVoter = voters.includes(id);
  switch (change.kind) {
    case 'add': {
      const shouldPromote = change.as === 'voter' && !promoting.includes(id);
      if (isVoter || (isLearner && !shouldPromote)) return current;
      const added = isLearner
        ? current
        : { learners: [...learners, id], members: [...members, change.member] };
      return { ...current, ...added, promoting: shouldPromote ? [...promoting, id] : promoting };
    }
    case 'promote':
      return isVoter ? current : { ...current, ...others, voters: [...voters, id] };
    case 'demote':
      if (isLearner)
        return promoting.includes(id) ? { ...current, promoting: others.promoting } : current;
      return { ...current, voters: without(voters, id), learners: [...learners, id] };
    case 'remove':
      return { ...current, ...others, voters: isVoter ? without(voters, id) : voters };
    case 'update': {
      const { member } = change;
      const next = {
        ...existing,
        ...member,
        incarnation: member.incarnation ?? existing?.incarnation ?? null,
      };
      if (existing && matchesMember(existing, member) && existing.version === next.version)
        return current;
      const updated = members.map((other) => (other === existing ? next : other));
      return { ...current, members: existing ? updated : [...members, next] };
    }
  }
}

function without(ids: readonly NodeId[], id: NodeId): readonly NodeId[] {
  return ids.filter((other) => other !== id);
}

/**
 * What a configuration may switch on: the version that all its members speak, if that is more than it
 * has. Never less: what was switched on has been used.
 *
 * @returns null if there is nothing to switch on.
 */
export function raiseClusterVersion(current: Configuration): Configuration | null {
  // asked every turn: mostly there is nothing more that this program could switch on
  if (current.outgoing.length > 0 || enabledVersion(current) >= NEWEST_VERSION) return null;
  const version = maxCommonVersion(current);
  return version > enabledVersion(current) ? { ...current, version } : null;
}

function invalidChange(detail: string): ChangeError {
  return { reason: 'BadChange', detail };
}

/** What follows a joint configuration: the outgoing voters have no more to say (thesis §4.3). */
export function leaveJoint(joint: Configuration): Configuration {
  return pruneMembers({ ...joint, outgoing: [] });
}

function pruneMembers(configuration: Configuration): Configuration {
  const members = configuration.members.filter(({ id }) => isMember(configuration, id));
  return { ...configuration, members };
}
