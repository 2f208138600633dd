import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { createConfig } from '../../../streams/index.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';

export function extractFixture(t: ExecutionContext, version: number): string {
  const data = temporaryDirectory(t);
  mkdirSync(join(data, '1'));
  execFileSync('tar', ['-xzf', `test/fixtures/queues-${version}.tar.gz`, '-C', join(data, '1')]);
  return data;
}

/** Starts a node from a fixture, and waits until it has enabled the newest cluster version. */
export async function upgrade(t: ExecutionContext, version: number): Promise<Client> {
  const data = extractFixture(t, version);
  const { http: _, ...address } = await freeAddress(1);
  const cluster = new InProcessCluster(createConfig({ cluster: 'kept', data, nodes: [address] }));
  t.teardown(() => cluster.close());
  const client = cluster.client({ follow: false });
  await cluster.boot(1);
  await eventually(async () => (await client.status()).clusterVersion === NEWEST_VERSION);
  return client;
}
