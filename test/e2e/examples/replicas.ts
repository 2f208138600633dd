import { once } from 'node:events';
import type { Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { pathToFileURL } from 'node:url';
import type { ExecutionContext } from 'ava';
import { SILENT, startNode } from '../../../streams/index.ts';
import { planCluster } from '../../integration/machine/embedding.ts';

export const REPLICA_IDS = [1, 2, 3];

/** Imports an example that is plain JavaScript, and so is not part of the build. */
export function importExample(file: string) {
  return import(pathToFileURL(`examples/${file}`).href);
}

/** Returns a function that starts one of three embedded nodes, or restarts it after a stop. */
export async function planReplicas(t: ExecutionContext) {
  const { common, members } = await planCluster(t, REPLICA_IDS.length);
  return async (id: number) => {
    const node = await startNode({ id, members, data: common.data, logger: SILENT });
    t.teardown(() => node.stop());
    await node.ready;
    return node;
  };
}

/** Listens on a free port, and returns the URL. */
export async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
