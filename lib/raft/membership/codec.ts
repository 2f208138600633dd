import { attempt } from '../../util/attempt.ts';
import type { Configuration, Member, NodeId } from '../types.ts';
import { isClusterId } from './cluster-id.ts';

/**
 * A member as JSON. The field names here and in `StoredConfiguration` are stored in logs,
 * snapshots and recordings and are sent to peers, so they must not be renamed together with those
 * of `Member` and `Configuration`.
 */
export type StoredMember = {
  readonly id: number;
  readonly peer: string;
  readonly client: string;
  readonly events: string;
  readonly incarnation: number | null;
  readonly version?: number;
};

type StoredConfiguration = Readonly<
  Record<
    'voters' | 'outgoing' | 'learners' | 'promoting' | 'members' | 'version' | 'history',
    unknown
  >
>;

/**
 * Encodes a configuration for a log entry or a snapshot. Configurations are rare, so they use JSON,
 * which is easy to read when inspecting a log.
 */
export function encodeConfiguration(configuration: Configuration): Uint8Array {
  const { voters, outgoing, learners, promoting, members, version, history } = configuration;
  const value: StoredConfiguration = {
    voters,
    outgoing,
    learners,
    promoting,
    members: members.map(toStoredMember),
    version,
    history,
  };
  return Buffer.from(JSON.stringify(value));
}

/** Decodes a configuration, or returns a description of what is wrong with it. It never throws. */
export function decodeConfiguration(payload: Uint8Array): Configuration | string {
  return toConfiguration(attempt(() => JSON.parse(Buffer.from(payload).toString())));
}

/** Validates parsed JSON. Returns the configuration, or a description of what is wrong with it. */
export function toConfiguration(value: unknown): Configuration | string {
  if (typeof value !== 'object' || value === null)
    return 'a configuration that is not a JSON object';
  const { voters, outgoing, learners, promoting, members, version, history } =
    value as StoredConfiguration;
  if (
    !isNodeIdList(voters) ||
    !isNodeIdList(outgoing) ||
    !isNodeIdList(learners) ||
    !isNodeIdList(promoting)
  ) {
    return (
      'a configuration whose voters, outgoing, learners or promoting field is not ' +
      'a list of distinct node IDs'
    );
  }
  if (!Array.isArray(members) || !members.every(isStoredMember)) {
    return 'a configuration with an invalid member';
  }
  if (!isNodeIdList(members.map(({ id }) => id)))
    return 'a configuration that lists a member twice';
  const learnerIds = new Set(learners);
  if (voters.some((id) => learnerIds.has(id)))
    return 'a configuration with a node that is both a voter and a learner';
  if (!promoting.every((id) => learnerIds.has(id))) {
    return 'a configuration that promotes a node that is not a learner';
  }
  if (!isVersion(version)) return 'a configuration with an invalid cluster version';
  if (!(history === undefined || isClusterId(history)))
    return 'a configuration with an invalid cluster ID';
  return {
    voters,
    outgoing,
    learners,
    promoting,
    members: members.map(fromStoredMember),
    ...(version !== undefined && { version }),
    ...(history !== undefined && { history }),
  };
}

function isNodeIdList(value: unknown): value is readonly NodeId[] {
  return (
    Array.isArray(value) &&
    value.every((id) => Number.isSafeInteger(id) && id >= 1) &&
    new Set(value).size === value.length
  );
}

/** Returns true if `value` has all the fields of a member, with valid types. */
export function isStoredMember(value: unknown): value is StoredMember {
  if (typeof value !== 'object' || value === null) return false;
  const { id, peer, client, events, incarnation, version } = value as Record<string, unknown>;
  return (
    isNodeIdList([id]) &&
    [peer, client, events].every((endpoint) => typeof endpoint === 'string') &&
    (incarnation === null || Number.isSafeInteger(incarnation)) &&
    isVersion(version)
  );
}

/** Returns true if `value` is a valid optional version: undefined or a positive integer. */
function isVersion(value: unknown): value is number | undefined {
  return value === undefined || (Number.isSafeInteger(value) && (value as number) >= 1);
}

export function toStoredMember({
  id,
  peer,
  client,
  events,
  incarnation,
  version,
}: Member): StoredMember {
  const stored: StoredMember = { id, peer, client, events, incarnation };
  return version === undefined ? stored : { ...stored, version };
}

/** Drops any unknown fields of the parsed JSON. */
export function fromStoredMember({
  id,
  peer,
  client,
  events,
  incarnation,
  version,
}: StoredMember): Member {
  const member: Member = { id, peer, client, events, incarnation };
  return version === undefined ? member : { ...member, version };
}
