import type { ReplyFields } from '../../../../lib/sim/history/operation.ts';
import type { KvRequest } from '../../history/kv-request.ts';
import type { QueueRequest } from '../../history/queue-request.ts';
import { advanceTime, enableVersion, grantLease } from '../models/kv-driver.ts';
import { QueueDriver } from '../models/queue-driver.ts';
import { expect, expectEqual, type Scenario, startCluster } from '../scenario.ts';

/** Longer than the delay, so that an estimate of the wall clock that lags by it ends the delay at once. */
const IDLE_MS = 3000;
const DELAY_MS = 2000;

/**
 * Log time misses the idle time of a leader that appends no clock entry and is replaced twice. Random
 * seeds never get there, because a session, a lease or a ready job makes every leader append one.
 */
async function delayAfterIdleTime(seed: number): Promise<void> {
  const { cluster, healed } = await startCluster(3, seed);
  const send = async (verb: string, args: Partial<QueueRequest> = {}): Promise<ReplyFields> => {
    const request = { op: `queue.${verb}`, queue: 'q', ...args } as KvRequest;
    const result = await cluster.request(healed.leader.id, request);
    expect(result.kind === 'ok', `${request.op} succeeds`);
    return result.kind === 'ok' ? result.reply : {};
  };
  const changeLeader = async (): Promise<void> => {
    const { id } = healed.leader;
    const to = cluster.after(id);
    cluster.sim.clients.sendAndForget(id, 'transfer', { to });
    await cluster.waitFor(() => cluster.node(to).isLeader, `n${to} takes over`);
    await healed.waitUntilReady();
  };
  await send('publish', { values: ['earlier'] });
  await send('purge');
  await changeLeader();
  await cluster.run(IDLE_MS);
  await changeLeader();
  await changeLeader();
  await send('publish', { values: ['delayed'], delay: DELAY_MS });
  await cluster.run(DELAY_MS / 2);
  // Any write makes the leader compare its wall clock with the estimate.
  await send('publish', { queue: 'other', values: ['later'] });
  expect((await send('info'))['ready'] === 0, 'the job is not ready after half of its delay');
  await cluster.run(DELAY_MS);
  expect((await send('info'))['ready'] === 1, 'the job is ready after its delay');
  cluster.checkHistory();
}

/** Version 6 adds an index by job ID, which the jobs of version 5 must enter in the background. */
async function upgradeWithJobs(): Promise<void> {
  const driver = new QueueDriver();
  const { machine } = driver;
  driver.run('publish', { values: ['dead', 'running', 'ready'] });
  driver.run('publish', { values: ['delayed'], delay: 60_000 });
  const { claim } = driver.run('take', { lease: grantLease(machine, 60_000), limit: 2 });
  driver.run('release', { claim, ids: [1], as: 'dead' });
  for (const version of [6, 7]) {
    advanceTime(enableVersion(machine, version), 10);
    const states = [1, 2, 3, 4].map((job) => driver.run('get', { job }).job?.state);
    expectEqual(
      states,
      ['dead', 'running', 'ready', 'delayed'],
      `the list of states at version ${version}`,
    );
  }
}

export const QUEUE_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'a delayed job is not early after an idle leader has been replaced twice': delayAfterIdleTime,
  'the jobs of cluster version 5 are found by ID after an upgrade': upgradeWithJobs,
};
