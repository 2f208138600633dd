import { copyFileSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import test from 'ava';
import { WriteTracker } from '../../bench/write-tracker.ts';
import type { Config } from '../../config/schema.ts';
import type { NodeAddress } from '../../config/values.ts';
import {
  addClient,
  createClusterKeys,
  removeKeys,
  switchClusterKeys,
} from '../../lib/auth/edit-keys.ts';
import { readSecretFile } from '../../lib/auth/key-file.ts';
import type { Client } from '../../lib/client/client.ts';
import type { Logger } from '../../lib/util/logger.ts';
import { startInProcessCluster } from '../support/in-process-cluster.ts';
import { temporaryDirectory } from '../support/temporary.ts';

/** Only a cluster that does not serve is silent for so long. */
const GAP_MS_MAX = 10_000;

test('a cluster under load moves to keys, and to another cluster key, node by node', async (t) => {
  const cluster = await startInProcessCluster(t, 3);
  const outputDirectory = temporaryDirectory(t);
  const keys = join(outputDirectory, 'keys');
  createClusterKeys(keys, 'cluster');
  addClient(keys, 'alice', 'write', { publicFile: null, outputDirectory });
  const alice = join(outputDirectory, 'alice.key_secret');
  const { nodes, data } = cluster.config;
  const connect = (own = nodes): Client => {
    const endpoints = own.map(({ client }) => client);
    return cluster.client({ endpoints, follow: own === nodes, keys: alice, plain: true });
  };
  const load = new WriteTracker(connect(), () => said.join('\n')).startClosedLoop(2, 10);
  const said: string[] = [];
  const say = (event: string, fields = {}) => said.push(`${event} ${JSON.stringify(fields)}`);
  const logger: Logger = { debug: () => {}, info: say, warn: say, error: say };
  /** Waits until that node has `rev`. */
  const served = async (node: NodeAddress, rev: number): Promise<void> => {
    await using one = connect([node]);
    while (!(await one.get('any', { read: 'stale', atLeast: rev }).catch(() => null)));
  };
  const restart = async (plain: Config['access']['plain']): Promise<void> => {
    for (const node of nodes) {
      await load.waitForAcks(5);
      await cluster.stop(node.id);
      await load.waitForAcks(5);
      const runtime = node.id === 3 && plain === 'never' ? 'threaded' : 'async';
      await cluster.boot(
        node.id,
        { access: { keys, plain }, record: { bytes: 1 << 20 }, runtime },
        logger,
      );
      await served(node, load.rev);
      t.true(load.sampleGapMs() < GAP_MS_MAX, `${plain} node ${node.id}`);
    }
  };
  await restart('listen');
  await restart('dial');

  const first = readSecretFile(join(keys, 'cluster.key_secret'));
  const heard = async (event: RegExp): Promise<void> => {
    while (said.filter((line) => event.test(line)).length < nodes.length) await pause(20);
    said.length = 0;
  };
  said.length = 0;
  createClusterKeys(keys, 'next');
  copyFileSync(join(keys, 'next.key'), join(outputDirectory, 'next.key'));
  await heard(/^access\.keys .*"added"/);
  switchClusterKeys(keys);
  // the last step to keys, and to the other one, at once
  await restart('never');
  removeKeys(keys, 'previous');
  await heard(/^access\.keys .*"removed"/);
  await load.waitForAcks(5);
  await load.close();

  const { rev } = await connect().put('last', true);
  const clients = nodes.map((node) => [node.id, connect([node])] as const);
  t.deepEqual(await load.verifyNodes(new Map(clients), rev), []);
  const written = readdirSync(data, { recursive: true, encoding: 'utf8', withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => readFileSync(join(parentPath, name), 'latin1'));
  const secrets = [first, readSecretFile(join(keys, 'cluster.key_secret')), readSecretFile(alice)];
  for (const { secretKey } of secrets) {
    t.false(
      [...said, ...written].some((text) => text.includes(secretKey)),
      'no secret is written',
    );
  }
});
