import type { Configuration, Member, NodeId } from '../types.ts';
import { enabledVersion } from './cluster-version.ts';
import { isMember } from './quorum.ts';

/**
 * A change to the cluster membership. `update` changes a member's addresses, version or
 * incarnation, but never its ID.
 */
export type MembershipChange =
  | { readonly kind: 'add'; readonly member: Member; readonly as: 'voter' | 'learner' }
  | { readonly kind: 'promote'; readonly id: NodeId }
  | { readonly kind: 'demote'; readonly id: NodeId }
  | { readonly kind: 'remove'; readonly id: NodeId }
  | { readonly kind: 'update'; readonly member: Member };

/** The reason a change cannot be applied to the current configuration. */
export type ChangeError = {
  readonly reason: 'NotAMember' | 'BadChange';
  /** An explanation for the operator. */
  readonly detail: string;
};

/** Returns the ID of the node that a change affects. */
export function changedNodeId(change: MembershipChange): NodeId {
  return change.kind === 'add' || change.kind === 'update' ? change.member.id : change.id;
}

/**
 * Returns the configuration that results from applying all `changes` atomically. If the set of
 * voters changes, the result is a joint configuration (thesis §4.3). A new voter is added as a
 * learner and marked for promotion (thesis §4.2.1).
 *
 * @param current The current configuration, which must not be joint.
 * @returns `current` itself if the changes have no effect, or an error if they are invalid.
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
  // Check addresses only after applying all changes, so that two members can swap theirs.
  const remaining = next.members.filter(({ id }) => isMember(next, id));
  for (const member of remaining) {
    const conflicting = current.members.includes(member)
      ? undefined
      : remaining.find(sharesEndpointWith(member));
    if (conflicting)
      return invalidChange(
        `node ${conflicting.id} already uses an address of node ${member.id}; choose other addresses, or first remove node ${conflicting.id}`,
      );
  }
  return pruneMembers({ ...next, outgoing: next.voters === current.voters ? [] : current.voters });
}

/**
 * Returns the reason `change` is invalid, or null if it is valid.
 *
 * @param existing The affected node's current member record, if it has one.
 */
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
  if (isNew) return validateVersion(current, member);
  if (existing && !matchesMember(existing, member)) {
    return invalidChange(
      `node ${id} is already a member with a different address or incarnation; ` +
        'update it, or remove it first',
    );
  }
  const addsVoterAsLearner = change.as === 'learner' && current.voters.includes(id);
  return addsVoterAsLearner
    ? invalidChange(`node ${id} is already a voter; demote it to make it a learner`)
    : null;
}

/**
 * Rejects a member that does not support the enabled cluster version. A member whose version is not
 * known yet is accepted, because it can report the version later.
 */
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

/**
 * Returns true if both records have the same addresses and incarnation. A null incarnation in
 * `wanted` matches any.
 */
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

/** Applies one validated change. Returns the same object if the change has no effect. */
function applyChange(
  current: Configuration,
  change: MembershipChange,
  existing?: Member,
): Configuration {
  const id = changedNodeId(change);
  const { voters, learners, promoting, members } = current;
  const withoutNode = { learners: without(learners, id), promoting: without(promoting, id) };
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
      return isVoter ? current : { ...current, ...withoutNode, voters: [...voters, id] };
    case 'demote':
      if (isLearner)
        return promoting.includes(id) ? { ...current, promoting: withoutNode.promoting } : current;
      return { ...current, voters: without(voters, id), learners: [...learners, id] };
    case 'remove':
      return { ...current, ...withoutNode, voters: isVoter ? without(voters, id) : voters };
    case 'update': {
      const { member } = change;
      const updatedMember = {
        ...existing,
        ...member,
        incarnation: member.incarnation ?? existing?.incarnation ?? null,
      };
      if (existing && matchesMember(existing, member) && existing.version === updatedMember.version)
        return current;
      const updatedMembers = members.map((other) => (other === existing ? updatedMember : other));
      return { ...current, members: existing ? updatedMembers : [...members, updatedMember] };
    }
  }
}

function without(ids: readonly NodeId[], id: NodeId): readonly NodeId[] {
  return ids.filter((other) => other !== id);
}

function invalidChange(detail: string): ChangeError {
  return { reason: 'BadChange', detail };
}

/**
 * Returns the final configuration that follows a joint one: C_new after C_old,new (thesis §4.3).
 */
export function leaveJoint(joint: Configuration): Configuration {
  return pruneMembers({ ...joint, outgoing: [] });
}

function pruneMembers(configuration: Configuration): Configuration {
  const members = configuration.members.filter(({ id }) => isMember(configuration, id));
  return { ...configuration, members };
}
