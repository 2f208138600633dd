/**
 * A user's program, which `npm run check -- package` bundles and traces. It uses each feature that loads a file
 * at run time, and keeps running. The argument is the HTTP address. A CommonJS bundle cannot have a
 * top-level `await`.
 */
import { equal } from 'node:assert/strict';
import { readdirSync, rmSync } from 'node:fs';
import { defineMachine, replicate, startNode } from 'raftmq/node';

const patient = { timeoutMs: 60_000 };

async function main(): Promise<void> {
  rmSync('data', { recursive: true, force: true });
  const machine = defineMachine({ name: 'echo', initial: () => ({}), commands: { one: () => 1 } });
  const replica = await replicate(machine, { data: 'data/machine' });
  equal(await replica.commands.one(undefined, patient), 1);
  await replica.stop();

  const settings = { runtime: 'threaded', 'record.bytes': 1 << 20 };
  const node = await startNode({ data: 'data/node', http: process.argv[2], settings });
  await node.ready;
  await node.client.queue('emails').publish('hello', patient);
  console.log(`recording to ${readdirSync('data/node/1/flight')}`);
}

void main();
