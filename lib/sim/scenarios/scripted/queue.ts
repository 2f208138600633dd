import type { KvRequest, ReplyFields } from '../../history/operation.ts';
import type { QueueRequest } from '../../history/queue-request.ts';
import { checkHistory, expect, type Scenario, startCluster } from '../scenario.ts';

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
  checkHistory(cluster);
}

export const QUEUE_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'a delayed job is not early after an idle leader has been replaced twice': delayAfterIdleTime,
};
