import { join } from 'node:path';
import { firstValueFrom } from 'rxjs';
import { toEndpoints } from '../../lib/server/embed/addresses.ts';
import type { NodeControl } from '../../lib/server/embed/node-control.ts';
import type { EmbeddedOptions } from '../../lib/server/embed/options.ts';
import { waitForLock } from '../../lib/server/embed/wait-for-lock.ts';
import { throwToApplication } from '../../lib/util/advice.ts';
import { findMember } from '../../lib/server/peers/join-options.ts';
import { readIdentity } from '../../lib/storage/data-dir/data-directory.ts';
import { ConfigError, StorageError } from '../../lib/util/errors.ts';
import { reservePorts } from '../../lib/util/free-ports.ts';
import { runMember } from '../run-member.ts';
import { internalsOf, type RunningNode } from '../run-node.ts';

/** Runs the node of `startNode` or `replicate` on this thread. */
export async function runEmbedded(options: EmbeddedOptions): Promise<RunningNode> {
  const path = join(options.config.data, `${options.id}`);
  await waitForLock(path, options);
  if (options.join || options.autoJoin) await checkNotRemoved(path, options.id);
  const starting = options.needsPorts ? runOnFreePorts(path, options) : runMember(options);
  const node = await starting.catch(throwToApplication);
  // `closed` is reported by the embedded node, which does not exist yet.
  node.closed.catch(() => {});
  return node;
}

/** A supervisor's restart must not undo a removal. */
async function checkNotRemoved(path: string, id: number): Promise<void> {
  const stored = await readIdentity(path);
  if (stored === null || stored.removed === null) return;
  throw new StorageError(
    'REMOVED',
    `${path} belongs to node ${id}, which was removed from its cluster (entry ${stored.removed}); ` +
      'to add it again as a new member, delete that directory',
  );
}

/** Prefers the ports of the first start, so that other programs still find the node. */
async function runOnFreePorts(path: string, options: EmbeddedOptions): Promise<RunningNode> {
  const stored = await readIdentity(path);
  if (stored !== null && stored.members.length !== 1) {
    throw new ConfigError([
      `${path} belongs to a cluster of several nodes, so data alone cannot start it; pass members, ` +
        'or use another directory for a single node',
    ]);
  }
  const previousPort = Number(stored?.members[0]?.peer.split(':').at(-1)) || undefined;
  const { ports, release } = await reservePorts(3, previousPort);
  try {
    const endpoints = toEndpoints(`127.0.0.1:${ports[0]}`);
    const nodes = options.config.nodes.map((node) => ({ ...node, ...endpoints }));
    return await runMember({ ...options, config: { ...options.config, nodes } });
  } finally {
    release();
  }
}

/** Waits for the first turn of a node on this thread, and returns its controls. */
export async function controlNode(id: number, node: RunningNode): Promise<NodeControl> {
  await firstValueFrom(node.status$, { defaultValue: null });
  return {
    clientEndpoint: node.endpoints.client,
    closed: node.closed.catch(throwToApplication),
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
