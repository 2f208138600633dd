import type { Configuration, Member, NodeId } from '../types.ts';
import { NEWEST_VERSION, OLDEST_VERSION, spokenByAll, versionOf } from './cluster-version.ts';
import { isMember } from './quorum.ts';

/**
 * What may be changed about who takes part. An address or the incarnation of a member is changed by
 * `update`; its id never.
 */
export type Change =
  | { readonly kind: 'add'; readonly member: Member; readonly as: 'voter' | 'learner' }
  | { readonly kind: 'promote'; readonly id: NodeId }
  | { readonly kind: 'demote'; readonly id: NodeId }
  | { readonly kind: 'remove'; readonly id: NodeId }
  | { readonly kind: 'update'; readonly member: Member };

/** Why a change cannot be made to the configuration as it is. */
export type ChangeFault = {
  readonly reason: 'NotAMember' | 'BadChange';
  /** A sentence for the operator. */
  readonly why: string;
};

/** Whom a change is about. */
export function subjectOf(change: Change): NodeId {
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
  now: Configuration,
  changes: readonly Change[],
): Configuration | ChangeFault {
  const ids = changes.map(subjectOf);
  const twice = ids.find((id, i) => ids.indexOf(id) !== i);
  if (twice !== undefined) return bad(`server ${twice} is named twice in one change`);
  let next = now;
  for (const change of changes) {
    const known = now.members.find(({ id }) => id === subjectOf(change));
    const fault = faultOf(now, change, known);
    if (fault !== null) return fault;
    next = apply(next, change, known);
  }
  if (next === now) return now;
  if (next.voters.length === 0) return bad('no voter would be left');
  // of all changes together: two members may have changed places
  const stays = next.members.filter(({ id }) => isMember(next, id));
  for (const member of stays) {
    const other = now.members.includes(member) ? undefined : stays.find(sharesWith(member));
    if (other) return bad(`server ${other.id} is reached at an address of server ${member.id}`);
  }
  return withMembers({ ...next, outgoing: next.voters === now.voters ? [] : now.voters });
}

/** Why one change cannot be made, or null. @param known the member as it is. */
function faultOf(now: Configuration, change: Change, known?: Member): ChangeFault | null {
  const id = subjectOf(change);
  const isNew = !isMember(now, id);
  if (change.kind !== 'add') {
    if (isNew) return { reason: 'NotAMember', why: `server ${id} is not a member` };
    if (change.kind !== 'update') return null;
    const { incarnation } = change.member;
    if (known?.incarnation && incarnation !== null && known.incarnation !== incarnation) {
      return bad(
        `server ${id} has another incarnation: it has lost what it promised; remove it, and add it anew`,
      );
    }
    return whyOutdated(now, change.member);
  }
  const { member } = change;
  if (isNew) {
    // who names its data could have named its version: only a program of the first one does not
    const isSilent = member.version === undefined && member.incarnation !== null;
    return whyOutdated(now, isSilent ? { ...member, version: OLDEST_VERSION } : member);
  }
  if (known && !isThere(known, member)) {
    return bad(`server ${id} is a member already, with other data: update it, or remove it first`);
  }
  const isVoting = change.as === 'learner' && now.voters.includes(id);
  return isVoting ? bad(`server ${id} is a voter already: demote it to make it a learner`) : null;
}

/** What is switched on must be read by every member; whoever has told no version may yet do so. */
function whyOutdated(now: Configuration, { id, version: spoken }: Member): ChangeFault | null {
  const version = versionOf(now);
  if (spoken === undefined || spoken >= version) return null;
  return bad(
    `the program of server ${id} speaks version ${spoken}, and the cluster has switched to version ${version}: start it with a program that speaks that (and without clusterVersion, if that holds it back)`,
  );
}

/** A null incarnation says nothing, so it contradicts nothing. */
function isThere(known: Member, wanted: Member): boolean {
  return (
    known.peer === wanted.peer &&
    known.client === wanted.client &&
    known.events === wanted.events &&
    (wanted.incarnation === null || known.incarnation === wanted.incarnation)
  );
}

function sharesWith({ id, peer, client, events }: Member) {
  const places = [peer, client, events];
  return (one: Member): boolean =>
    one.id !== id && [one.peer, one.client, one.events].some((place) => places.includes(place));
}

/** A change that can be made. The same configuration if it is so already. */
function apply(now: Configuration, change: Change, known?: Member): Configuration {
  const id = subjectOf(change);
  const { voters, learners, promoting, members } = now;
  const others = { learners: without(learners, id), promoting: without(promoting, id) };
  const isLearner = learners.includes(id);
  const isVoter = voters.includes(id);
  switch (change.kind) {
    case 'add': {
      const isToVote = change.as === 'voter' && !promoting.includes(id);
      if (isVoter || (isLearner && !isToVote)) return now;
      const all = isLearner
        ? now
        : { learners: [...learners, id], members: [...members, change.member] };
      return { ...now, ...all, promoting: isToVote ? [...promoting, id] : promoting };
    }
    case 'promote':
      return isVoter ? now : { ...now, ...others, voters: [...voters, id] };
    case 'demote':
      if (isLearner) return promoting.includes(id) ? { ...now, promoting: others.promoting } : now;
      return { ...now, voters: without(voters, id), learners: [...learners, id] };
    case 'remove':
      return { ...now, ...others, voters: isVoter ? without(voters, id) : voters };
    case 'update': {
      const { member } = change;
      const next = {
        ...known,
        ...member,
        incarnation: member.incarnation ?? known?.incarnation ?? null,
      };
      if (known && isThere(known, member) && known.version === next.version) return now;
      const rest = members.map((one) => (one === known ? next : one));
      return { ...now, members: known ? rest : [...members, next] };
    }
  }
}

function without(ids: readonly NodeId[], id: NodeId): readonly NodeId[] {
  return ids.filter((one) => one !== id);
}

/**
 * What a configuration may switch on: the version that all its members speak, if that is more than it
 * has. Never less: what was switched on has been used.
 *
 * @returns null if there is nothing to switch on.
 */
export function withMore(now: Configuration): Configuration | null {
  // asked every turn: mostly there is nothing more that this program could switch on
  if (now.outgoing.length > 0 || versionOf(now) >= NEWEST_VERSION) return null;
  const version = spokenByAll(now);
  return version > versionOf(now) ? { ...now, version } : null;
}

function bad(why: string): ChangeFault {
  return { reason: 'BadChange', why };
}

/** What follows a joint configuration: the outgoing voters have no more to say (thesis §4.3). */
export function withoutOutgoing(joint: Configuration): Configuration {
  return withMembers({ ...joint, outgoing: [] });
}

function withMembers(configuration: Configuration): Configuration {
  const members = configuration.members.filter(({ id }) => isMember(configuration, id));
  return { ...configuration, members };
}
