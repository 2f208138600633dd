import { join } from 'node:path';
import { firstValueFrom } from 'rxjs';
import { NO_SECRET } from '../../lib/auth/secret.ts';
import type { OwnNode } from '../../lib/server/embed/node-control.ts';
import type { EmbeddedOptions } from '../../lib/server/embed/options.ts';
import { chooseEndpoints } from '../../lib/server/startup/choose-endpoints.ts';
import { findMember } from '../../lib/server/startup/join-options.ts';
import { readIdentity } from '../../lib/storage/data-dir/data-directory.ts';
import { releaseLock } from '../../lib/storage/data-dir/lock.ts';
import { StorageError } from '../../lib/util/errors.ts';
import { runCheckedMember } from '../startup/run-member.ts';
import { type InternalOptions, internalsOf, type RunningNode } from '../startup/run-node.ts';
import { observeMemberWarnings } from './member-warnings.ts';

type NodeOptions = EmbeddedOptions & Pick<InternalOptions, 'link'>;

/**
 * Runs the node of `startNode` or `replicate` on this thread, and resolves after its first turn.
 *
 * @param lock the lock of the data directory. It is released once the node has ended.
 * @param onCreated receives the node before its first turn.
 */
export async function runEmbedded(
  options: NodeOptions,
  lock: number,
  onCreated: (node: RunningNode) => void,
): Promise<OwnNode> {
  const { config, id, logger, addressesFrom } = options;
  const node = await runInDirectory(options, lock).catch((error: unknown) => {
    releaseLock(lock);
    throw error;
  });
  const closed = node.closed.finally(() => releaseLock(lock));
  closed.catch(() => {}); // The embedded node reports it, once that exists.
  onCreated(node);
  if (addressesFrom === 'members') {
    const listed = config.nodes.map((member) => member.id);
    observeMemberWarnings(node.status$, id, listed).subscribe((warning) => logger.warn(...warning));
  }
  await firstValueFrom(node.status$, { defaultValue: null });
  return { ...controlNode(id, node), closed };
}

async function runInDirectory(options: NodeOptions, lock: number): Promise<RunningNode> {
  const { config, id, addressesFrom, link } = options;
  const path = join(config.data, `${id}`);
  const stored = await readIdentity(path);
  // A supervisor's restart must not undo a removal.
  if (stored !== null && stored.removed !== null) {
    throw new StorageError(
      'REMOVED',
      `${path} belongs to node ${id}, which was removed from its cluster (entry ${stored.removed}); ` +
        'to add it again as a new member, delete that directory',
    );
  }
  if (addressesFrom !== 'data')
    return await runCheckedMember({ ...options, internal: { lock, link } });
  // An existing node takes its address and its peers from its log.
  const chosen = stored === null ? await chooseEndpoints() : null;
  return await runCheckedMember({
    ...options,
    config: { ...config, nodes: chosen ? [{ id, ...chosen.endpoints }] : [] },
    http: config.nodes[0]?.http,
    internal: {
      lock,
      link,
      mayOwnKey: true,
      mayMove: chosen === null,
      hasNewAddress: chosen !== null,
    },
  }).finally(chosen?.release);
}

function controlNode(id: number, node: RunningNode): Omit<OwnNode, 'closed'> {
  return {
    endpoints: node.endpoints,
    secret: internalsOf(node).context.keyringWatcher?.secret ?? NO_SECRET,
    isMember: () => {
      const status = node.status();
      return status === null || findMember(status.configuration.members, id) !== null;
    },
    stop: async ({ isRemoved }) => {
      const removed = node.status()?.configurationIndex ?? 0;
      if (isRemoved) await internalsOf(node).context.persistIdentity({ removed });
      await node.stop().catch(() => {}); // `closed` reports the error.
    },
  };
}
