import { setTimeout as sleep } from 'node:timers/promises';
import { ClosedLoop } from '../lib/cli/bench/closed-loop.ts';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import { BenchError } from '../lib/cli/bench/errors.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { DRAIN_TIMEOUT_MS } from '../lib/cli/bench/run-driver.ts';
import { formatFailures } from '../lib/cli/bench/table.ts';
import type { OpenTarget } from '../lib/cli/bench/target.ts';
import {
  type BenchOperation,
  type BenchWorkload,
  type OperationSource,
  randomOperations,
} from '../lib/cli/bench/workload.ts';
import type { ExternalCluster } from './external-cluster.ts';
import { type Contender, measureSlice } from './slices.ts';

export type FleetCluster = (RaftmqCluster | ExternalCluster) & { readonly targetModule: string };

export type LoadedSystem = Pick<
  FleetCluster,
  'system' | 'targetModule' | 'crashed' | 'leaderEndpoint'
> & {
  readonly addresses: readonly { readonly id: number }[];
  pid(id: number): number | undefined;
};

/** The puts of the load `large`. They have their own keys, so that other loads read small values. */
const LARGE_PUTS = { op: 'put', keys: 1000, size: 100_000 } as const;

export type OpenLoad = Contender & { close(): void };

export type LoadPlan = {
  readonly name: string;
  readonly openTarget: OpenTarget;
  readonly workload: BenchWorkload;
  readonly nextOperation: OperationSource;
  readonly outstanding: number;
  /** The processes whose CPU time counts. */
  readonly pids: readonly (number | undefined)[];
};

/** Connects to the leader for a load such as `put:16`. */
export async function openFleetLoad(
  { options }: Harness,
  cluster: LoadedSystem,
  load: string,
): Promise<OpenLoad> {
  const [kind, shape = ''] = load.split(':') as [BenchOperation['op'] | 'large', string];
  const [connections = 1, outstanding = 1] = shape.split('x').map(Number);
  const workload =
    kind === 'large'
      ? { ...LARGE_PUTS, connections }
      : { op: kind, connections, keys: options.keys, size: options.size };
  const operations = randomOperations(workload);
  const nextOperation = kind === 'large' ? withKeyPrefix('large-', operations) : operations;
  const { openTarget } = (await import(cluster.targetModule)) as { openTarget: OpenTarget };
  const pids = cluster.addresses.map(({ id }) => cluster.pid(id));
  const plan = { name: load, openTarget, workload, nextOperation, pids };
  return await openLoad(cluster, { ...plan, outstanding: connections * outstanding });
}

/**
 * Connects to the leader. The load runs in this process and keeps its connections, so a slice
 * measures neither a cold load generator nor new sessions.
 */
export async function openLoad(
  cluster: Pick<LoadedSystem, 'system' | 'crashed' | 'leaderEndpoint'>,
  { name, openTarget, workload, nextOperation, outstanding, pids }: LoadPlan,
): Promise<OpenLoad> {
  let loop: ClosedLoop;
  const target = await openTarget(await cluster.leaderEndpoint(), workload, (id, failure) =>
    loop.onComplete(id, failure),
  );
  return {
    system: cluster.system,
    close: () => target.close(),
    async runSlice(seconds) {
      let isStopped = false;
      loop = new ClosedLoop(outstanding, () => (isStopped ? null : nextOperation()));
      loop.isMeasuring = true;
      loop.start(target);
      const slice = await measureSlice(loop.latencies, pids, seconds);
      isStopped = true;
      // A cluster that has lost a node replicates less and looks faster, so a crash voids the result.
      await Promise.race([cluster.crashed, loop.drained, sleep(DRAIN_TIMEOUT_MS)]);
      loop.failInFlight();
      const failed = formatFailures(Object.fromEntries(loop.failures));
      if (failed === '') return slice;
      throw new BenchError(`${cluster.system}, ${name}: requests failed: ${failed}`);
    },
  };
}

function withKeyPrefix(prefix: string, operations: OperationSource): OperationSource {
  return () => {
    const operation = operations();
    return operation && { ...operation, key: prefix + operation.key };
  };
}
