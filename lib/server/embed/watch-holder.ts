import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../client/client.ts';
import { RaftmqError } from '../../client/common/error.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { rateLimited } from '../../util/logger.ts';
import { nodeCredentials } from '../access/node-credentials.ts';
import type { EmbeddedOptions } from './options.ts';

const CHECK_EVERY_MS = 1000;
const RETRY_MS = 100;
const WARN_EVERY_MS = 30_000;

type HolderWatch = {
  readonly client: Client;
  readonly signal: AbortSignal;
  /** Returns the options with which the caller would run the node, or null if they have worked. */
  resolve(): EmbeddedOptions | null;
  onReached(): void;
};

/**
 * Watches a shared node that another caller runs, until `signal` aborts. It calls `onReached` once,
 * and logs whenever the node does not answer.
 *
 * @throws {StorageError} if the caller's options could never start this node.
 * @throws {ConfigError} if the caller's key cannot be read.
 */
export async function watchHolder(
  path: string,
  options: EmbeddedOptions,
  { client, signal, resolve, onReached }: HolderWatch,
): Promise<void> {
  const logger = rateLimited(options.logger, { intervalMs: WARN_EVERY_MS, by: [] });
  const isAnswering = async (): Promise<boolean> => {
    try {
      await client.status({ signal });
      return true;
    } catch (error) {
      if (!(error instanceof RaftmqError)) throw error;
      if (signal.aborted || error.code === 'CLOSED') return false;
      const [holder, reason] = [lockHolder(path), error.reply.message];
      logger.warn('start.waiting', { why: 'shared', path, holder, reason });
      return false;
    }
  };
  while (!(await isAnswering())) await sleep(RETRY_MS, undefined, { signal });
  const unchecked = resolve();
  if (unchecked !== null) await checkSameNode(path, unchecked);
  onReached();
  for (;;) {
    await sleep(CHECK_EVERY_MS, undefined, { signal });
    if (client.state === 'unavailable') await isAnswering();
  }
}

/** Finds a mistake now that would otherwise surface only when this caller takes over. */
async function checkSameNode(path: string, options: EmbeddedOptions): Promise<void> {
  const { config, id } = options;
  const [{ readClientCredentials }, { readIdentity }, { checkIsDatabase }] = await Promise.all([
    import('../../auth/keyring.ts'),
    import('../../storage/data-dir/data-directory.ts'),
    import('../peers/machine-identity.ts'),
  ]);
  const identity = await readIdentity(path, { cluster: config.cluster, node: id, members: [] });
  checkIsDatabase(path, identity?.machine);
  const { keys } = nodeCredentials(options);
  if (keys !== undefined) readClientCredentials(keys);
}
