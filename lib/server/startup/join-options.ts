import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import type { Index, Member, NodeId } from '../../raft/types.ts';
import type { DataDirectory } from '../../storage/data-dir/data-directory.ts';
import { IDENTITY_FILE } from '../../storage/data-dir/identity.ts';
import { ConfigError, IdentityError } from '../../util/errors.ts';
import type { Logger } from '../../util/logger.ts';
import type { Endpoints, RaftContext } from '../context.ts';

/** Describes how a node enters its cluster: as an initial member, or by joining. */
export type JoinOptions = {
  /** The node's endpoints, or null to take them from the configuration or the data directory. */
  readonly listens: Endpoints | null;
  /** The address of the HTTP server. If omitted, it comes from the configuration. */
  readonly http?: string | undefined;
  /** True if the node joins an existing cluster instead of bootstrapping a new one. */
  readonly isJoining: boolean;
  /** True if the cluster to be joined already knows the node's data directory. */
  readonly isKnown: boolean;
  /**
   * True if the node knows that it was removed, and asks to be added again. Otherwise a node whose
   * log lists it as a member never asks, so that a restart cannot undo a removal.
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
 * Returns the initial members of the node's cluster. A joining node will receive that cluster's
 * log, so it must not hold the log of another. If it was initialized for another cluster but its
 * log is still empty, its initial members are cleared.
 *
 * @throws {IdentityError} if a joining node holds log entries from another cluster.
 */
export async function resolveInitialMembers(
  { listens, isJoining, isKnown }: JoinOptions,
  directory: DataDirectory,
  lastLogIndex: Index,
): Promise<readonly Member[]> {
  if (!isJoining || isKnown || directory.members.length === 0 || !listens) return directory.members;
  if (lastLogIndex > 0) {
    throw new IdentityError(
      `cannot join: ${directory.path} holds data from a cluster that this node bootstrapped ` +
        'itself; start it with an empty data directory or a different node ID',
    );
  }
  await directory.change({ members: [], listens });
  return [];
}

/** Returns true if `path` is an initialized data directory, which records the node's identity. */
export function hasIdentity(path: string): boolean {
  return existsSync(join(path, IDENTITY_FILE));
}

export function findMember(members: readonly Member[], id: NodeId): Member | null {
  return members.find((member) => member.id === id) ?? null;
}

export function unknownNodeError({ nodes }: Pick<Config, 'nodes'>, id: NodeId): ConfigError {
  const ids = nodes.map((node) => node.id).join(', ');
  return new ConfigError([
    `nodes: there is no node ${id} in the configuration, which lists ${ids}. To add this node to ` +
      'a running cluster, pass --join tcp://HOST:PORT (the client endpoint of a member) and ' +
      "this node's own endpoints with --peer, --client and --events",
  ]);
}

/** Logs a notice if the configuration file and the log list different members. The log wins. */
export function logMemberDifference(
  configured: readonly { readonly id: NodeId }[],
  members: readonly { readonly id: NodeId }[],
  logger: Logger,
): void {
  const [configuredIds, memberIds] = [configured, members].map((nodes) =>
    nodes.map(({ id }) => id).sort((a, b) => a - b),
  );
  if (members.length === 0 || configured.length === 0 || `${configuredIds}` === `${memberIds}`)
    return;
  logger.info('members.differ', { configured: configuredIds, members: memberIds });
}

/** A node is often removed because its disk hangs, so it waits only this long to record that. */
const REMOVAL_WRITE_TIMEOUT_MS = 5000;

/**
 * Returns the context's `persistIdentity` function, which also shuts down a removed node. A failed
 * write is only logged, because the same facts are reported again after the next start.
 */
export function createIdentityWriter(
  directory: DataDirectory,
  { logger, clock }: Pick<RaftContext, 'logger' | 'clock'>,
  onRemoved: () => void,
): RaftContext['persistIdentity'] {
  return async (changes) => {
    const written = directory.change(changes).catch((reason) => {
      logger.error('log.note', { note: String(reason?.message ?? reason) });
    });
    if (changes.removed === undefined) return await written;
    await new Promise<void>((resolve) => {
      const cancel = clock.after(REMOVAL_WRITE_TIMEOUT_MS, resolve);
      void written.then(cancel).then(resolve);
    });
    logger.warn('removed', { index: changes.removed });
    onRemoved();
    await written;
  };
}
