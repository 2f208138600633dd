import { existsSync, realpathSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  createLockedError,
  isLockedHere,
  lockHolder,
  tryAcquireLock,
} from '../../storage/data-dir/lock.ts';
import { prepareDirectory } from '../../storage/data-dir/prepare.ts';
import { checkAccess } from '../access/check-access.ts';
import { checkNotBesideData } from '../startup/beside-data.ts';
import { type EmbeddedNode, embedNode, type Hooks } from './embedded-node.ts';
import { superviseWorkers } from './ended-workers.ts';
import type { ForkNode, OwnNode, RunNode } from './node-control.ts';
import type { EmbeddedOptions } from './options.ts';
import { recordOptions } from './options-file.ts';
import { connectWhenRunning, type NodeConnection } from './own-client.ts';
import { shareNode } from './share.ts';

/** The time for the previous process of a reloaded application to finish its graceful shutdown. */
const LOCK_TIMEOUT_MS = 10_000;
/** A node of the same application is either stopping already, or will never be stopped. */
const OWN_LOCK_TIMEOUT_MS = 2000;
const LOCK_WARN_AFTER_MS = 1000;
const LOCK_POLL_MS = 20;

/**
 * The steps by which `startNode` and `replicate` start a node, once `resolveOptions` has checked the
 * options and decided which node this is. The two differ only in `run` and `hooks`.
 *
 * @param run starts the node in a child process, or on this thread.
 * @param hooks has `fork` if the node runs in a child process. Only such a node can be shared.
 */
export async function startEmbedded(
  options: EmbeddedOptions,
  run: RunNode,
  { fork, ...hooks }: Hooks & { readonly fork?: ForkNode } = {},
): Promise<EmbeddedNode> {
  const path = resolve(options.config.data, `${options.id}`);
  options.signal?.throwIfAborted();
  // 1. Create the node's directory, unless the node would be open or create a cluster beside other data.
  checkAccess(options);
  await checkNotBesideData(options);
  if (!existsSync(path)) await prepareDirectory(path);
  const realPath = realpathSync(path);
  // 2. Take the lock, which decides who runs the node. 3. Run it. 4. Connect a client to it.
  const connection =
    options.shared && fork
      ? await share(options, run, fork)
      : await connectWhenRunning(runAlone(path, options, run), options);
  // 5. Tie the two together, and let `ready` wait until the node has caught up.
  const node = embedNode(options, connection, hooks);
  // 6. Let the jobs of a process that ends run again without waiting for their leases.
  if (hooks.hasQueues !== false)
    superviseWorkers(realPath, connection, node, options.shared === true);
  return node;
}

function share(options: EmbeddedOptions, run: RunNode, fork: ForkNode): Promise<NodeConnection> {
  // A deployment may point a link such as `current` elsewhere before this caller takes over.
  const config = { ...options.config, data: realpathSync(options.config.data) };
  const path = join(config.data, `${options.id}`);
  return shareNode(path, { ...options, config }, run, fork);
}

async function runAlone(path: string, options: EmbeddedOptions, run: RunNode): Promise<OwnNode> {
  const { shared, given = {}, logger } = options;
  const node = await run(await waitForLock(path, options), options);
  // A script with `shared` can also take over from a service without it.
  if (shared === false) await recordOptions(path, given, logger);
  return node;
}

/**
 * Locks a data directory. It waits for a while, because a reload often overlaps the previous process.
 *
 * @throws {StorageError} LOCKED after the timeout.
 */
async function waitForLock(
  path: string,
  { logger, signal, shared }: EmbeddedOptions,
): Promise<number> {
  const startedAt = performance.now();
  let hasWarned = false;
  for (;;) {
    signal?.throwIfAborted();
    const lock = tryAcquireLock(path);
    if (lock !== null) return lock;
    const isOwn = isLockedHere(path);
    const waitedMs = performance.now() - startedAt;
    if (waitedMs >= (isOwn ? OWN_LOCK_TIMEOUT_MS : LOCK_TIMEOUT_MS)) {
      const option = shared === undefined ? '' : 'pass shared: true to startNode, or ';
      throw createLockedError(path, `. To use the running node, ${option}call connect({ data })`);
    }
    if (waitedMs >= LOCK_WARN_AFTER_MS && !isOwn && !hasWarned) {
      const holder = lockHolder(path);
      logger.warn('start.waiting', { why: 'lock', path, holder, timeoutMs: LOCK_TIMEOUT_MS });
      hasWarned = true;
    }
    await sleep(LOCK_POLL_MS);
  }
}
