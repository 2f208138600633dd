/**
 * A user's program, which `npm run check -- package` copies into a project. It replicates, tests and simulates a
 * machine, and must then exit by itself. The argument is the node's address.
 */
import { equal, rejects } from 'node:assert/strict';
import { mkdtempSync } from 'node:fs';
import { defineMachine, Rejection, replicate } from 'raftmq/node';
import { simulateMachine } from 'raftmq/sim';
import { testCluster } from 'raftmq/testing';

const stock = defineMachine({
  name: 'stock',
  initial: () => ({ count: 0 }),
  commands: {
    add(state, amount: number) {
      if (state.count + amount < 0) throw new Rejection('SOLD_OUT');
      state.count += amount;
      return state.count;
    },
  },
  queries: { count: (state) => state.count },
});
const patient = { timeoutMs: 60_000 };

const options = { id: 1, data: mkdtempSync('machine-'), members: { 1: process.argv[2] ?? '' } };
// The second start finds the state and the idempotency key in the data directory.
for (let start = 1; start <= 2; start++) {
  const node = await replicate(stock, options);
  equal(await node.commands.add(5, { ...patient, once: 'delivery' }), 5);
  await rejects(node.commands.add(-6, patient), { code: 'SOLD_OUT' });
  await node.stop();
}

const cluster = await testCluster({ size: 3, machine: stock });
const leader = await cluster.leader();
await leader.commands.add(2, patient);
await cluster.stop(leader.id);
equal(await cluster.client.machine<typeof stock>('stock').queries.count(undefined, patient), 2);
const restarted = await cluster.start(leader.id);
// The cluster must notice a node that was stopped directly.
await restarted.stop();
equal(await (await cluster.start(leader.id)).commands.add(1, patient), 3);
await cluster.close();

const database = await testCluster({ size: 1 });
await database.client.put('a', 1, patient);
await database.close();

await simulateMachine(stock, {
  generate: (random) => ({ name: 'add', input: random.integer(-9, 9) }),
  invariant: ({ count }) => count >= 0,
  seeds: 1,
});
