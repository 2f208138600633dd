import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../../../lib/client/client.ts';
import { exit, retryUntilDone } from '../../support/cluster.ts';
import { checkMemoryGrowth } from '../checks/levels.ts';
import { type Fault, pickNode, withNodes } from '../context.ts';
import { readProcess } from '../process-usage.ts';
import type { SupervisedCluster } from '../supervised-cluster.ts';

const PROGRAM = new URL('../programs/stalled-client.js', import.meta.url);
const KEY = 'stalled/client/large/value';
const VALUE_BYTES = 1_000_000;
const WRITES = 60;
const WRITE_INTERVAL_MS = 100;

/** Writes a large value that starts with its number. A retry cannot write the same number twice. */
async function writeNext(client: Client, number: number, rev: number): Promise<number> {
  const value = randomBytes(VALUE_BYTES);
  value.writeUInt32BE(number);
  const reply = await retryUntilDone(() => client.cas(KEY, { rev }, value));
  return reply.swapped ? reply.rev : Number((await retryUntilDone(() => client.get(KEY))).rev);
}

async function stall(cluster: SupervisedCluster, id: number, reads: number): Promise<string> {
  const { client, nodes } = cluster;
  let { rev } = await retryUntilDone(() => client.put(KEY, Buffer.alloc(VALUE_BYTES)));
  const measureMib = (): number => readProcess(nodes.pid(id))?.memoryMib ?? 0;
  const before = measureMib();
  // The client bypasses the link proxy, so that its own socket is what stops reading.
  const { client: endpoint, events } = nodes.address(id);
  const direct = `tcp://127.0.0.1:${new URL(events).port}`;
  const child = fork(PROGRAM, [endpoint, direct, KEY, `${reads}`], { silent: true });
  let output = '';
  child.stderr?.on('data', (text) => (output += text));
  const kill = (): boolean => child.kill('SIGKILL');
  process.once('exit', kill);
  try {
    await Promise.race([once(child, 'message'), once(child, 'close')]);
    assert.equal(child.exitCode, null, `the client failed before it stalled: ${output}`);
    let peak = before;
    for (let number = 1; number <= WRITES; number++) {
      [rev] = await Promise.all([writeNext(client, number, rev), sleep(WRITE_INTERVAL_MS)]);
      peak = Math.max(peak, measureMib());
    }
    const growth = checkMemoryGrowth(before, peak);
    assert.ok(growth === null, `while a client did not read, kv node ${id} ${growth}`);
    child.kill('SIGCONT');
    child.send(rev);
    assert.equal(await exit(child), 0, `the client of kv node ${id} did not catch up: ${output}`);
    return `kv node ${id} went from ${before} to at most ${peak} MiB`;
  } finally {
    kill();
    process.off('exit', kill);
    await retryUntilDone(() => client.delete(KEY));
  }
}

function stalledClient(name: string, reads: number): Fault {
  return {
    name,
    lane: 'clients',
    warnings: ['consumer.slow'],
    async inject({ kv }, random) {
      const id = await pickNode(kv, random);
      return withNodes(kv, [id], () => stall(kv.cluster, id, reads));
    },
  };
}

export const faults: readonly Fault[] = [
  stalledClient('watcher that stops reading', 0),
  stalledClient('client that stops reading replies and events', 200),
];
