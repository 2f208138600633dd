/**
 * `npm run bench:failover`: repeatedly kills the leader under constant load and measures the gaps
 * between acknowledged writes. It fails unless all nodes end up with the same data, including every
 * acknowledged write exactly once.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { integer } from '../config/values.ts';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import { BenchError } from '../lib/cli/bench/errors.ts';
import { median } from '../lib/cli/bench/stats.ts';
import { createTable } from '../lib/cli/bench/table.ts';
import { BENCH } from '../lib/cli/options.ts';
import { type Client, connect } from '../lib/client/client.ts';
import { isFeatureEnabled } from '../lib/raft/membership/cluster-version.ts';
import { throwConfigError } from '../lib/util/config-errors.ts';
import { runStandalone } from './standalone.ts';
import { WriteTracker } from './write-tracker.ts';

type FailoverResult = {
  /** The ID of the leader that was killed. */
  readonly killed: number;
  /** The longest time without an acknowledgement while the node was down. */
  readonly gap_ms: number;
  /** The longest time without an acknowledgement while the node rejoined. */
  readonly return_gap_ms: number;
};

const GAPS = createTable('killed', 'gap_ms', 'return_gap_ms');
const TOTALS = createTable(
  'gap_ms_median',
  'gap_ms_max',
  'begun',
  'acknowledged',
  'unknown',
  'rejected',
);

/** The time that the cluster gets to stabilize after an election and after a restart. */
const STABILIZE_MS = 1_000;
const VERSION_POLL_MS = 50;
const VERSION_TIMEOUT_MS = 30_000;
/** Generous, because a busy host may still be working through a backlog of writes. */
const FINAL_WRITE_TIMEOUT_MS = 60_000;

await runStandalone(
  {
    measures: 'how long writes are unavailable when the leader fails',
    options: {
      nodes: ['K', 'number of nodes (default: 5)'],
      kills: ['N', 'number of times to kill the leader (default: 10)', integer(1, 1000)],
      rate: ['N', 'writes started per second (default: 500)', integer(1, 100_000)],
      clean: [null, 'stop the leader gracefully, as SIGTERM does, instead of killing it'],
      data: BENCH.data,
      json: BENCH.json,
    },
    clientMode: () => 'library',
    defaults: { nodes: 5 },
  },
  async (harness, { kills = 10, rate = 500, clean = false }) => {
    const { nodes } = harness.options;
    if (nodes < 3) throwConfigError(`--nodes ${nodes}: failover requires at least 3 nodes`);
    const action = clean ? 'stopped' : 'killed';
    harness.printInfo(
      `${rate} writes per second, leader ${action} ${kills} times\n\n${GAPS.header}`,
    );
    const cluster = await harness.startCluster('data');
    await cluster.waitUntilWritable();
    const endpoints = cluster.addresses.map((address) => address.client);
    const client = harness.use(connect({ endpoints }));
    const writes = harness.use(new WriteTracker(client).startOpenLoop(rate));
    await writes.waitForAcks(1);
    await waitForFastFailover(client);
    const results: FailoverResult[] = [];
    for (let i = 0; i < kills; i++) {
      const result = await measureFailover(cluster, writes, clean);
      results.push(result);
      harness.printResult(result, GAPS.row(result));
    }
    await writes.close();

    harness.printInfo('\nverifying the data on every node');
    const { rev } = await client.put('last', true, { timeoutMs: FINAL_WRITE_TIMEOUT_MS });
    const nodeClients = cluster.addresses.map(({ id, client: endpoint }) => {
      return [id, harness.use(connect({ endpoints: [endpoint], follow: false }))] as const;
    });
    const errors = await writes.verifyNodes(new Map(nodeClients), rev);
    for (const error of errors) harness.warn(error);
    const summary = summarize(results, writes);
    harness.printResult(
      { ...summary, faults: errors },
      `\n${TOTALS.header}\n${TOTALS.row(summary)}`,
    );
    if (errors.length > 0) return false;
    harness.printInfo('all nodes have the same data, with every acknowledged write exactly once');
    return true;
  },
);

/**
 * A new cluster's heartbeats request a lease until it has enabled fast failover, and followers do not
 * fail over before the last such lease has ended.
 */
async function waitForFastFailover(client: Client): Promise<void> {
  const deadline = performance.now() + VERSION_TIMEOUT_MS;
  while (
    !isFeatureEnabled({ version: (await client.status()).clusterVersion ?? 1 }, 'fastFailover')
  ) {
    if (performance.now() > deadline) {
      throw new BenchError(
        `the cluster has not enabled fast failover within ${VERSION_TIMEOUT_MS / 1000} s; check the nodes' logs`,
      );
    }
    await sleep(VERSION_POLL_MS);
  }
  await sleep(STABILIZE_MS);
}

async function measureFailover(
  cluster: RaftmqCluster,
  writes: WriteTracker,
  graceful: boolean,
): Promise<FailoverResult> {
  const killed = await cluster.leaderId();
  const killedAt = performance.now();
  await cluster.stopNode(killed, graceful ? 'stop' : 'kill');
  await writes.waitForAcks(1);
  await sleep(STABILIZE_MS);
  const restartedAt = performance.now();
  cluster.startNode(killed);
  await cluster.waitForNode(killed);
  await sleep(STABILIZE_MS);
  return {
    killed,
    gap_ms: Math.round(writes.longestGapMs(killedAt, restartedAt)),
    return_gap_ms: Math.round(writes.longestGapMs(restartedAt, performance.now())),
  };
}

function summarize(results: readonly FailoverResult[], writes: WriteTracker) {
  const gaps = results.map(({ gap_ms }) => gap_ms);
  return {
    kills: results.length,
    gap_ms_median: median(gaps),
    gap_ms_max: Math.max(...gaps),
    return_gap_ms_max: Math.max(...results.map(({ return_gap_ms }) => return_gap_ms)),
    begun: writes.started,
    acknowledged: writes.acknowledged.size,
    unknown: writes.unknown.size,
    rejected: writes.rejected.size,
  };
}
