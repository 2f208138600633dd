import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import test from 'ava';
import { createHttpHandler } from '../../../lib/gateway/index.ts';
import { NeighborsFile } from '../../../lib/storage/data-dir/neighbors-file.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { defineMachine, replicate, SILENT, startNode } from '../../../streams/index.ts';
import { listReleasesSince } from '../../verification/previous-release/releases.ts';
import { ledger, SETTINGS } from '../../verification/previous-release/stored-data/application.ts';
import { checkNewWrites, createCluster, extract, run } from './stored-data.ts';

for (const release of listReleasesSince('0.3.0')) {
  for (const source of ['crashed', 'backup']) {
    test.serial(`a machine of release ${release} has its state and keys: ${source}`, async (t) => {
      const { root, contents } = extract(t, release);
      const data = join(root, source === 'crashed' ? 'machine' : 'restored');
      if (source === 'backup')
        await run(t, 'restore', join(root, 'machine.backup'), '--data', data);
      const members = { 1: `127.0.0.1:${(await freePorts(3))[0]}` };
      const settings = { ...SETTINGS, 'raft.heartbeat': 30, 'raft.election': [150, 300] as const };
      const options = { id: 1, members, data, settings, logger: SILENT };
      await using node = await replicate(defineMachine(ledger), options);
      const expected = contents['machine'][source];
      t.deepEqual(await node.queries.all(), expected);
      t.is(await node.commands.book(5, { once: 'first' }), 5);
      t.is(await node.commands.book(1), expected.balances[0][1] + 1);
    });
  }
}

const SHARED_NODES = [
  ...listReleasesSince('0.6.0').map((release) => [release, 'shared'] as const),
  ['0.9.0', 'shared-pinned'] as const,
];

for (const [release, name] of SHARED_NODES) {
  test.serial(`the node "${name}" of release ${release} has its data and options`, async (t) => {
    const data = join(extract(t, release).root, name);
    await using node = await startNode({ data, shared: true, logger: SILENT });
    const { client } = node;
    t.is((await client.get('shared'))?.value, 'kept');
    t.like(await client.queue('shared').get(1), { state: 'ready', value: 'waiting' });
    await checkNewWrites(t, client);
    // Release 0.6.0 records no options.
    if (release === '0.6.0') return;
    const value = Buffer.alloc(2 * SETTINGS['client.valueBytes']);
    await t.throwsAsync(client.put('large', value), { code: 'TOO_LARGE' });
  });
}

for (const release of listReleasesSince('0.7.0')) {
  test.serial(`the neighbors that release ${release} recorded are readable`, (t) => {
    const sizes = new NeighborsFile(join(extract(t, release).root, 'three/1')).read();
    t.deepEqual([...sizes.keys()], [2, 3]);
  });
}

for (const release of listReleasesSince('0.6.0')) {
  test.serial(`a token of release ${release} has exactly its grants`, async (t) => {
    const { root, contents } = extract(t, release);
    const [client] = await (await createCluster(t, join(root, 'one'), 1)).start();
    await client.get('plain');
    const gateway = createHttpHandler(client, {
      tokens: join(root, 'tokens.json'),
      logger: SILENT,
    });
    const server = createServer(gateway).listen(0, '127.0.0.1');
    t.teardown(() => gateway.close().finally(() => server.close().closeAllConnections()));
    await once(server, 'listening');
    const post = (path: string, body: unknown): Promise<Response> =>
      fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/v1/${path}`, {
        method: 'POST',
        headers: { authorization: `Bearer ${contents['token']}` },
        body: JSON.stringify(body),
      });
    t.like(await (await post('get', { key: 'plain' })).json(), { value: 'second' });
    t.true((await post('queues/jobs/jobs', 'new')).ok);
    t.is((await post('get', { key: 'long' })).status, 403);
  });
}
