import assert from 'node:assert/strict';
import type { Client } from '../../../lib/client/client.ts';
import { testCluster } from '../../../lib/testing/index.ts';
import { outcomeOf, untilCounts } from '../../integration/queues/queue-fixture.ts';
import { HANDLERS, LARGE, QUOTA_BYTES } from '../../sim/scenarios/scripted/full-workers.ts';
import { until } from '../../support/wait.ts';

/**
 * Runs a job through each handler at the quota, and checks that it is delivered
 * again, and finishes once there is space.
 *
 * @throws {AssertionError}
 */
export async function checkAttemptsAtQuota(): Promise<void> {
  const cluster = await testCluster({ size: 1, settings: { 'db.quotaBytes': QUOTA_BYTES } });
  try {
    const { client } = cluster;
    await client.queue('next').configure({ maxBytes: 1 });
    await client.put('ballast', 'x'.repeat(40_000));
    assert.equal(await outcomeOf(client.put('result', LARGE)), 'NO_SPACE rejected');
    const runs = await Promise.all(Object.keys(HANDLERS).map((name) => startJob(client, name)));
    await client.delete('ballast');
    await client.queue('next').configure({ maxBytes: 1000 });
    for (const finish of runs) await finish();
  } finally {
    await cluster.close();
  }
}

/** Resolves once the job has lacked space, to a function that waits for it to finish. */
async function startJob(client: Client, name: string): Promise<() => Promise<void>> {
  const queue = client.queue(name);
  await queue.configure({ maxAttempts: 2 });
  await queue.publish(1);
  const attempts: number[] = [];
  const worker = queue.work((job) => {
    attempts.push(job.attempt);
    return HANDLERS[name]?.(job, client);
  });
  const { dead } = await until(
    `the job of ${name} to be returned`,
    () => queue.info(),
    (info) => info.dead + info.delayed > 0 || attempts.length > 1,
  );
  assert.equal(dead, 0, `${name}: lack of space has made the job a dead letter`);
  return async () => {
    await untilCounts(queue, { acknowledged: 1 });
    await worker.close();
    assert.ok(attempts.length > 1, `${name}: the job was not delivered again`);
    assert.deepEqual(new Set(attempts), new Set([1]), `${name}: the job has used an attempt`);
  };
}
