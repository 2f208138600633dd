/**
 * A user's program, which `npm run check -- package` copies into a project. It embeds a node with each runtime and
 * uses the client library against it. The arguments are the node's endpoints as JSON, and an address for `startNode`.
 */
import { deepEqual, equal, rejects } from 'node:assert/strict';
import { mkdtempSync } from 'node:fs';
import { connect, RaftmqError } from 'raftmq';
import { connect as connectFromSubpath } from 'raftmq/client';
import { createConfig, type NodeAddress, runNode, SILENT, startNode } from 'raftmq/node';
import { simulate } from 'raftmq/sim';

equal(connectFromSubpath, connect);
equal(typeof simulate, 'function');
const address: NodeAddress = JSON.parse(process.argv[2] ?? '');
const value = { list: [1, 'two'], date: new Date(0) };

for (const runtime of ['async', 'threaded']) {
  const config = createConfig({ runtime, data: mkdtempSync('embedded-'), nodes: [address] });
  const node = await runNode(config, address.id, SILENT);
  const client = connect({ endpoints: [address.client], timeoutMs: 60_000 });
  await client.put('a', value);
  const result = await client.get('a');
  deepEqual(result.found && result.value, value);
  for await (const change of client.watch({ since: 0 })) {
    equal(change.key, 'a');
    break;
  }
  equal(client.state, 'ready');
  equal((await client.states().next()).value, 'ready');
  equal((await client.increment('hits', 1, { ttlMs: 60_000 })).value, 1);
  equal((await client.expire('hits', null)).found, true);
  const lock = await client.lock('job');
  equal((await client.txn({ if: [lock.guard] })).succeeded, true);
  await lock.release();
  equal((await client.txn({ if: [lock.guard] })).succeeded, false);
  const registration = await client.register('services/a', 1);
  equal(await client.count('services/'), 1);
  await registration.close();
  equal(await client.count('services/'), 0);
  await rejects(client.request('no-such-operation'), RaftmqError);
  await client.close();
  await node.stop();
}

const members = { 1: process.argv[3] ?? '' };
const embedded = await startNode({ id: 1, data: mkdtempSync('embedded-'), members });
await embedded.ready;
equal((await embedded.client.increment('n', 1, { timeoutMs: 60_000 })).value, 1);
const emails = embedded.client.queue<{ to: string }>('emails');
const { id } = await emails.publish({ to: 'ada' }, { timeoutMs: 60_000 });
await new Promise((resolve) => {
  const worker = emails.work((job) => {
    resolve(worker.close());
    deepEqual([job.id, job.value], [id, { to: 'ada' }]);
  });
});
equal((await emails.info({ timeoutMs: 60_000 })).acknowledged, 1);
await embedded.stop();
