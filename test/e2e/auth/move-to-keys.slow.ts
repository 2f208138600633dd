import { copyFileSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import type { Config } from '../../../config/schema.ts';
import type { NodeAddress } from '../../../config/values.ts';
import {
  addClient,
  createClusterKeys,
  removeKeys,
  switchClusterKeys,
} from '../../../lib/auth/edit-keys.ts';
import { readSecretFile } from '../../../lib/auth/key-file.ts';
import type { Client } from '../../../lib/client/client.ts';
import type { Logger } from '../../../lib/util/logger.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { copyRunningDirectory } from '../../support/running-directory.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { WriteTracker } from '../support/write-tracker.ts';

/** A longer gap between acknowledged writes means that the cluster was unavailable. */
const GAP_MS_MAX = 10_000;

test('a cluster under load enables authentication and rotates its key with rolling restarts', async (t) => {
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
  const load = new WriteTracker(connect(), () => logLines.join('\n')).startClosedLoop(2, 10);
  const logLines: string[] = [];
  const log = (event: string, fields = {}) => logLines.push(`${event} ${JSON.stringify(fields)}`);
  const logger: Logger = { debug: () => {}, info: log, warn: log, error: log };
  /** Waits until the node has applied `rev`. */
  const waitForRev = async (node: NodeAddress, rev: number): Promise<void> => {
    await using client = connect([node]);
    await eventually(() => client.get('any', { read: 'stale', atLeast: rev }));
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
      await waitForRev(node, load.rev);
      t.true(load.sampleGapMs() < GAP_MS_MAX, `${plain} node ${node.id}`);
    }
  };
  await restart('listen');
  await restart('dial');

  const first = readSecretFile(join(keys, 'cluster.key_secret'));
  const waitForAllToLog = async (event: RegExp): Promise<void> => {
    await eventually(() => logLines.filter((line) => event.test(line)).length >= nodes.length);
    logLines.length = 0;
  };
  logLines.length = 0;
  createClusterKeys(keys, 'next');
  copyFileSync(join(keys, 'next.key'), join(outputDirectory, 'next.key'));
  await waitForAllToLog(/^access\.keys .*"added"/);
  switchClusterKeys(keys);
  // One restart both disables plaintext and switches to the new cluster key.
  await restart('never');
  removeKeys(keys, 'previous');
  await waitForAllToLog(/^access\.keys .*"removed"/);
  await load.waitForAcks(5);
  await load.close();

  const { rev } = await connect().put('last', true);
  const clients = nodes.map((node) => [node.id, connect([node])] as const);
  t.deepEqual(await load.verifyNodes(new Map(clients), rev), []);
  const copy = temporaryDirectory(t);
  copyRunningDirectory(data, copy);
  const written = readdirSync(copy, { recursive: true, encoding: 'utf8', withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => readFileSync(join(parentPath, name), 'latin1'));
  const secrets = [first, readSecretFile(join(keys, 'cluster.key_secret')), readSecretFile(alice)];
  for (const { secretKey } of secrets) {
    t.false(
      [...logLines, ...written].some((text) => text.includes(secretKey)),
      'secret keys must not appear in logs or data files',
    );
  }
});
