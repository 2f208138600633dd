import { setTimeout as sleep } from 'node:timers/promises';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import { BenchError } from '../lib/cli/bench/errors.ts';
import type { OpenTarget, Target } from '../lib/cli/bench/target.ts';
import { keyName } from '../lib/cli/bench/workload.ts';
import type { ExternalCluster } from './external-cluster.ts';

const RETRY_INTERVAL_MS = 5;
const TIMEOUT_MS = 20_000;
/** Lets a restarted member catch up, and outlasts the lease that a member grants when it starts. */
const SETTLE_MS = 4_000;

/**
 * Kills or freezes the leader, and returns the time until a write through a follower succeeds. Each
 * attempt uses a new connection, because ZooKeeper closes its clients' connections during an election.
 * The member is restarted afterwards.
 *
 * @param fault A frozen process keeps its connections open, like a host that has lost power.
 */
export async function measureFailover(
  cluster: RaftmqCluster | ExternalCluster,
  targetModule: string,
  size: number,
  fault: 'kill' | 'freeze',
): Promise<number> {
  const { openTarget } = (await import(targetModule)) as { openTarget: OpenTarget };
  await sleep(SETTLE_MS);
  const endpoint = await cluster.leaderEndpoint();
  const index = cluster.addresses.findIndex(({ client }) => client === endpoint);
  const follower = cluster.addresses[(index + 1) % cluster.addresses.length]?.client ?? endpoint;
  const workload = { op: 'put', keys: 1, size, connections: 1 } as const;
  const attempts: Promise<Target | null>[] = [];
  let gapMs: number | null = null;
  const failedAt = performance.now();
  const exited = fault === 'kill' ? cluster.stopNode(index + 1, 'kill') : null;
  if (fault === 'freeze') process.kill(cluster.pid(index + 1) as number, 'SIGSTOP');
  const attempt = async (): Promise<Target> => {
    const target = await openTarget(follower, workload, (_, failure) => {
      if (failure === null) gapMs ??= performance.now() - failedAt;
    });
    target.send([{ id: 1, op: 'put', key: keyName(0) }]);
    return target;
  };
  while (gapMs === null && performance.now() - failedAt < TIMEOUT_MS) {
    attempts.push(attempt().catch(() => null));
    await sleep(RETRY_INTERVAL_MS);
  }
  for (const target of await Promise.all(attempts)) target?.close();
  await (exited ?? cluster.stopNode(index + 1, 'kill'));
  cluster.startNode(index + 1);
  if (gapMs !== null) return gapMs;
  throw new BenchError(
    `${cluster.system} accepted no write for ${TIMEOUT_MS / 1000} s after the ${fault}`,
  );
}
