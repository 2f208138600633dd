import { once } from 'node:events';
import { accessSync, constants, existsSync } from 'node:fs';
import { createServer } from 'node:net';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Config } from '../../../config/schema.ts';
import type { NodeAddress } from '../../../config/values.ts';
import { readIdentity } from '../../storage/data-dir/data-directory.ts';
import type { Identity } from '../../storage/data-dir/identity.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { makeDirectory, storageError } from '../../storage/fs/node-disk.ts';
import { listNames } from '../../tools/doctor/layout.ts';
import { isUsedByConnectionsOnly } from '../../transport/bind-retry.ts';
import { ListenError } from '../../transport/listen.ts';
import { StorageError } from '../../util/errors.ts';

export type Lineup = {
  /** To be started: nodes of the configuration, and those that joined their cluster later. */
  readonly starting: readonly number[];
  /** Those of them that the cluster knows nothing of yet: they have to be added. */
  readonly joining: readonly number[];
  /** Started by somebody else, and still there; with their processes. */
  readonly running: ReadonlyMap<number, string>;
  /** The cluster has removed them: they would end at once. */
  readonly removed: readonly number[];
};

/** Nodes whose parent was killed need a moment to notice and to stop. */
const STOPPING_MS = 1000;
const LOOK_MS = 100;

/** @param isWhole false if only some nodes are wanted: then no other is started either. */
export async function lineUp(config: Config, isWhole: boolean): Promise<Lineup> {
  const data = resolve(config.data);
  const named = config.nodes.map(({ id }) => id);
  const kept = await identitiesIn(data, config.cluster);
  const isPresent = (id: number): boolean => kept.get(id)?.removed === null;
  const others = [...kept.keys()].filter((id) => !named.includes(id) && isPresent(id));
  const wanted = isWhole ? [...named, ...others] : named;

  const removed = wanted.filter((id) => kept.has(id) && !isPresent(id));
  const running = await runningIn(data, wanted);
  const starting = wanted.filter((id) => !running.has(id) && !removed.includes(id));
  return { starting, joining: strangers(data, starting, kept), running, removed };
}

/** Those with whom the cluster did not begin, and that have never been in it. */
function strangers(data: string, ids: readonly number[], kept: ReadonlyMap<number, Identity>) {
  // a cluster has its history soon after its first leader; what was begun without one counts for less
  const all = [...kept.values()];
  const settled = all.filter(({ history }) => history !== null);
  const known = settled.length > 0 ? settled : all;
  const founders = new Set(known.flatMap(({ members }) => members.map(({ id }) => id)));
  const isNew = (id: number): boolean => {
    const identity = kept.get(id);
    if (identity === undefined) return listNames(join(data, `${id}`)).length === 0;
    return identity.history === null && identity.members.length > 0;
  };
  return ids.filter((id) => founders.size > 0 && !founders.has(id) && isNew(id));
}

async function identitiesIn(data: string, cluster: string): Promise<Map<number, Identity>> {
  const found = new Map<number, Identity>();
  for (const name of listNames(data).filter((one) => /^[1-9]\d*$/.test(one))) {
    const identity = await readIdentity(join(data, name)).catch((reason: unknown) => {
      if (reason instanceof StorageError) return null; // the node says what is wrong when it starts
      throw reason;
    });
    if (identity?.cluster === cluster && `${identity.node}` === name) {
      found.set(identity.node, identity);
    }
  }
  return new Map([...found].sort(([a], [b]) => a - b));
}

async function runningIn(data: string, ids: readonly number[]): Promise<Map<number, string>> {
  for (const end = performance.now() + STOPPING_MS; ; await pause(LOOK_MS)) {
    const holders = ids.map((id) => [id, lockHolder(join(data, `${id}`))] as const);
    const running = new Map(holders.flatMap(([id, pid]) => (pid === null ? [] : [[id, pid]])));
    if (running.size === 0 || performance.now() >= end) return running;
  }
}

/** Looked at before there is any node: each would end as soon as it starts, and say the same. */
export async function checkRights({ data, nodes }: Config): Promise<void> {
  const top = resolve(data);
  const kept = nodes.map(({ id }) => join(top, `${id}`)).filter((path) => existsSync(path));
  let path = top;
  try {
    await makeDirectory(top);
    for (path of [top, ...kept]) {
      accessSync(path, constants.R_OK | constants.W_OK | constants.X_OK);
    }
  } catch (reason) {
    const { code, message } = storageError('write to', path, reason);
    throw new StorageError(code, `${message}; or keep the data elsewhere: --data DIR`);
  }
}

const PORTS = ['peer', 'client', 'events', 'http'] as const;

/** The same of ports. @throws {ListenError} for what does not pass by itself: nodes wait for the rest. */
export async function checkPorts(nodes: readonly NodeAddress[]): Promise<void> {
  const places = nodes.flatMap((node) =>
    PORTS.map((port) => ({ endpoint: node[port] ?? '', setting: `${port} of node ${node.id}` })),
  );
  for (const place of places.filter(({ endpoint }) => endpoint !== '')) {
    const { protocol, hostname, port: given } = new URL(place.endpoint);
    const port = Number(given || (protocol === 'http:' ? 80 : 0));
    const host = hostname.replace(/^\[(.*)\]$/, '$1');
    const server = createServer().listen({ port, host, exclusive: true });
    try {
      await once(server, 'listening');
      await once(server.close(), 'close');
    } catch (reason) {
      const { code } = reason as NodeJS.ErrnoException;
      const isTaken = code === 'EADDRINUSE' && !(await isUsedByConnectionsOnly(port));
      if (isTaken || code === 'EACCES') throw new ListenError(place, reason);
    }
  }
}
