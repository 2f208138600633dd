/** Finds the nodes that the option `--data` of a client command refers to. */
import { lockHolder } from '../storage/data-dir/lock.ts';
import {
  describeNoNode,
  findRunningNodes,
  type RunningNodeInfo,
} from '../storage/data-dir/nodes.ts';
import { StorageError, TransportError } from '../util/errors.ts';
import { isConfigured, type ParsedArgs } from './arguments.ts';

/** A data directory, and the nodes that are running in it. There is at least one. */
export type LocalNodes = { readonly data: string; readonly nodes: readonly RunningNodeInfo[] };

/**
 * Returns the nodes that run in the directory of `--data`. Returns null without that option, or if
 * none runs and the configuration lists nodes, which may be on other hosts.
 *
 * @throws {TransportError} if there is no other way to find a node.
 */
export function findLocalNodes(args: ParsedArgs): LocalNodes | null {
  const { data } = args.settings;
  if (data === undefined) return null;
  const nodes = findLiveNodes(data);
  if (nodes.length > 0) return { data, nodes };
  if (isConfigured(args, 'nodes')) return null;
  throw new TransportError(describeNoNode(data));
}

/** Like `findRunningNodes`, but leaves out the nodes that have crashed. */
export function findLiveNodes(data: string): readonly RunningNodeInfo[] {
  return findRunningNodes(data).filter(({ path }) => {
    try {
      return lockHolder(path) !== null;
    } catch (error) {
      // If the lock cannot be tested, the connection shows whether the node is running.
      if (error instanceof StorageError) return true;
      throw error;
    }
  });
}
