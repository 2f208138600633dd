import { once } from 'node:events';
import { accessSync, constants, existsSync } from 'node:fs';
import { createServer } from 'node:net';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Config } from '../../../config/schema.ts';
import type { NodeAddress } from '../../../config/values.ts';
import type { Identity } from '../../storage/data-dir/identity.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { makeDirectory, storageError } from '../../storage/fs/node-disk.ts';
import { listNames, tryReadIdentity } from '../../tools/doctor/layout.ts';
import { toBindAddress } from '../../transport/listen.ts';
import { ListenError } from '../../transport/listen-error.ts';
import { withoutBrackets } from '../../util/endpoint.ts';
import { StorageError } from '../../util/errors.ts';

export type StartPlan = {
  /** The nodes to start: configured nodes, and nodes that joined the cluster later. */
  readonly starting: readonly number[];
  /** The starting nodes that are not members yet and must join. */
  readonly joining: readonly number[];
  /** The nodes that are already running in other processes, with their PIDs. */
  readonly running: ReadonlyMap<number, string>;
  /** The nodes that were removed from the cluster, and would exit immediately if started. */
  readonly removed: readonly number[];
};

/**
 * How long to wait for running nodes to exit. Nodes whose parent was killed need a moment to stop.
 */
const SHUTDOWN_WAIT_MS = 1000;
const POLL_INTERVAL_MS = 100;

/**
 * Decides which nodes `raftmq start` runs.
 *
 * @param includeJoined whether to also start members that have data here but are not configured.
 */
export async function planStart(config: Config, includeJoined: boolean): Promise<StartPlan> {
  const data = resolve(config.data);
  const configured = config.nodes.map(({ id }) => id);
  const identities = await readIdentities(data, config.cluster);
  const isMember = (id: number): boolean => identities.get(id)?.removed === null;
  const joinedLater = [...identities.keys()].filter(
    (id) => !configured.includes(id) && isMember(id),
  );
  const candidates = includeJoined ? [...configured, ...joinedLater] : configured;

  const removed = candidates.filter((id) => identities.has(id) && !isMember(id));
  const running = await findRunningNodes(data, candidates);
  const starting = candidates.filter((id) => !running.has(id) && !removed.includes(id));
  return { starting, joining: findJoiningNodes(data, starting, identities), running, removed };
}

/** Returns the nodes that are not initial members of the cluster and have never joined it. */
function findJoiningNodes(
  data: string,
  ids: readonly number[],
  identities: ReadonlyMap<number, Identity>,
) {
  // A cluster gets its ID (`history`) soon after the first election. Prefer the identities that have one,
  // because the others may never have been part of a working cluster.
  const stored = [...identities.values()];
  const bootstrapped = stored.filter(({ history }) => history !== null);
  const known = bootstrapped.length > 0 ? bootstrapped : stored;
  const initialMembers = new Set(known.flatMap(({ members }) => members.map(({ id }) => id)));
  const isNew = (id: number): boolean => {
    const identity = identities.get(id);
    if (identity === undefined) return listNames(join(data, `${id}`)).length === 0;
    return identity.history === null && identity.members.length > 0;
  };
  return ids.filter((id) => initialMembers.size > 0 && !initialMembers.has(id) && isNew(id));
}

async function readIdentities(data: string, cluster: string): Promise<Map<number, Identity>> {
  const found = new Map<number, Identity>();
  for (const name of listNames(data).filter((entry) => /^[1-9]\d*$/.test(entry))) {
    // A node reports an unreadable identity when it starts.
    const identity = await tryReadIdentity(join(data, name));
    if (identity?.cluster === cluster && `${identity.node}` === name) {
      found.set(identity.node, identity);
    }
  }
  return new Map([...found].sort(([a], [b]) => a - b));
}

async function findRunningNodes(
  data: string,
  ids: readonly number[],
): Promise<Map<number, string>> {
  for (const deadline = performance.now() + SHUTDOWN_WAIT_MS; ; await sleep(POLL_INTERVAL_MS)) {
    const holders = ids.map((id) => [id, lockHolder(join(data, `${id}`))] as const);
    const running = new Map(holders.flatMap(([id, pid]) => (pid === null ? [] : [[id, pid]])));
    if (running.size === 0 || performance.now() >= deadline) return running;
  }
}

/**
 * Checks that the data directories are writable. Doing this first gives one error instead of one
 * per node.
 */
export async function checkPermissions({ data, nodes }: Config): Promise<void> {
  const root = resolve(data);
  const existing = nodes.map(({ id }) => join(root, `${id}`)).filter((path) => existsSync(path));
  let path = root;
  try {
    await makeDirectory(root);
    for (path of [root, ...existing]) {
      accessSync(path, constants.R_OK | constants.W_OK | constants.X_OK);
    }
  } catch (reason) {
    const { code, message } = storageError('write to', path, reason);
    throw new StorageError(code, `${message}; or choose another directory with --data DIR`);
  }
}

const PORTS = ['peer', 'client', 'events', 'http'] as const;

/**
 * Checks that the nodes' ports are available.
 *
 * @throws {ListenError} if one is in use or privileged. The nodes report any other error.
 */
export async function checkPorts(nodes: readonly NodeAddress[], listenHost: string): Promise<void> {
  const listeners = nodes.flatMap((node) =>
    PORTS.map((port) => ({ endpoint: node[port] ?? '', setting: `${port} of node ${node.id}` })),
  );
  for (const advertised of listeners.filter(({ endpoint }) => endpoint !== '')) {
    const listener = toBindAddress(advertised, listenHost);
    const { protocol, hostname, port: portText } = new URL(listener.endpoint);
    const port = Number(portText || (protocol === 'http:' ? 80 : 0));
    const host = hostname === '*' ? undefined : withoutBrackets(hostname);
    const server = createServer().listen({ port, host, exclusive: true });
    try {
      await once(server, 'listening');
      await once(server.close(), 'close');
    } catch (reason) {
      const { code } = reason as NodeJS.ErrnoException;
      if (code === 'EADDRINUSE' || code === 'EACCES') throw new ListenError(listener, reason);
    }
  }
}
