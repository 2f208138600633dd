import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import type { Index, Member, NodeId } from '../../raft/types.ts';
import type { DataDirectory } from '../../storage/data-dir/data-directory.ts';
import { IDENTITY_FILE } from '../../storage/data-dir/identity.ts';
import { ConfigError, IdentityError } from '../../util/errors.ts';
import type { Logger } from '../../util/logger.ts';
import type { Endpoints, RaftContext } from '../context.ts';

/** A node's place among the others. */
export type JoinOptions = {
  /** Where it listens; null if the configuration, or its own data, says so. */
  readonly listens: Endpoints | null;
  /** It is added to a cluster that is there, rather than one of those that begin a new one. */
  readonly isJoining: boolean;
  /** What is in its data directory is known to the cluster that it joins. */
  readonly isKnown: boolean;
  /**
   * It knows that the cluster has removed it, and asks to be added nevertheless. One that is a member by its own
   * log does not ask otherwise: if it was removed meanwhile, that is not to be undone by a restart.
   */
  readonly wasRemoved: boolean;
};

export const INITIAL_MEMBER: JoinOptions = {
  listens: null,
  isJoining: false,
  isKnown: false,
  wasRemoved: false,
};

/**
 * The members that the cluster of the node began with. A node that joins a cluster has the history
 * of that one to come, so it must not have another already; what was begun and has nothing in it
 * does not count.
 *
 * @throws {IdentityError} if it has.
 */
export async function resolveInitialMembers(
  { listens, isJoining, isKnown }: JoinOptions,
  directory: DataDirectory,
  last: Index,
): Promise<readonly Member[]> {
  if (!isJoining || isKnown || directory.members.length === 0 || !listens) return directory.members;
  if (last > 0) {
    throw new IdentityError(
      `${directory.path} holds a node that has begun a cluster of its own, with a history that this one does not share: start it with an empty data directory, or under another id`,
    );
  }
  await directory.change({ members: [], listens });
  return [];
}

/** True if a node has begun to be kept at `path`: what it is then stands there. */
export function hasIdentity(path: string): boolean {
  return existsSync(join(path, IDENTITY_FILE));
}

export function findMember(members: readonly Member[], id: NodeId): Member | null {
  return members.find((member) => member.id === id) ?? null;
}

export function unknownNodeError({ nodes }: Pick<Config, 'nodes'>, id: NodeId): ConfigError {
  const ids = nodes.map((node) => node.id).join(', ');
  return new ConfigError([
    `nodes: there is no node ${id}; the configuration names ${ids}. To add one to a running cluster: --join tcp://HOST:PORT (the client endpoint of a member), and where it listens: --peer, --client, --events`,
  ]);
}

/** The members of the log count, whatever a configuration file names. */
export function logMemberDifference(
  configured: readonly { readonly id: NodeId }[],
  members: readonly { readonly id: NodeId }[],
  logger: Logger,
): void {
  const [configuredIds, memberIds] = [configured, members].map((all) =>
    all.map(({ id }) => id).sort((a, b) => a - b),
  );
  if (members.length === 0 || `${configuredIds}` === `${memberIds}`) return;
  logger.info('members.differ', { configured: configuredIds, members: memberIds });
}

/** If something cannot be written down it is told again after the next start. A node that was removed leaves. */
export function createIdentityWriter(
  directory: DataDirectory,
  logger: Logger,
  onRemoved: () => void,
): RaftContext['persistIdentity'] {
  return async (changes) => {
    await directory.change(changes).catch((reason) => {
      logger.error('log.note', { note: String(reason?.message ?? reason) });
    });
    if (changes.removed === undefined) return;
    logger.warn('removed', { index: changes.removed });
    onRemoved();
  };
}
