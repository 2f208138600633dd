import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { listChildren } from '../../storage/data-dir/misplaced.ts';
import { hideFromGit, prepareDirectory } from '../../storage/data-dir/prepare.ts';
import { checkNotBesideData } from '../startup/beside-data.ts';
import { type EmbeddedNode, embedNode, type Hooks } from './embedded-node.ts';
import type { RunNode } from './node-control.ts';
import type { EmbeddedOptions } from './options.ts';
import { connectToDirectory, connectWhenRunning } from './own-client.ts';
import { shareNode } from './share.ts';
import { waitForLock } from './wait-for-lock.ts';

/**
 * The steps by which `startNode` and `replicate` start a node, once `resolveOptions` has checked the
 * options and decided which node this is. The two differ only in `run` and `hooks`.
 *
 * @param run starts the node in a child process, or on this thread.
 */
export async function startEmbedded(
  options: EmbeddedOptions,
  run: RunNode,
  hooks: Hooks = {},
): Promise<EmbeddedNode> {
  const path = resolve(options.config.data, `${options.id}`);
  options.signal?.throwIfAborted();
  // 1. Create the node's directory, unless that could create a cluster beside existing data.
  await checkNotBesideData(options);
  if (!existsSync(path)) await createDirectory(path);
  // 2. Take the lock, which decides who runs the node. 3. Run it. 4. Connect a client to it.
  const connection = options.shared
    ? await shareNode(path, options, run, connectToDirectory(path))
    : await connectWhenRunning(run(await waitForLock(path, options), options.signal), options);
  // 5. Tie the two together, and let `ready` wait until the node has caught up.
  return embedNode(options, connection, hooks);
}

async function createDirectory(path: string): Promise<void> {
  const data = dirname(path);
  const wasEmpty = listChildren(data).length === 0;
  await prepareDirectory(path);
  if (wasEmpty) hideFromGit(data);
}
