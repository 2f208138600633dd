/**
 * `npm run bench:queues`: compares the work queues of raftmq and RabbitMQ, each through its Node.js
 * client. Both clusters keep running and take turns, so that background load affects them equally.
 */
import { matching } from '../config/values.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { median, round3 } from '../lib/cli/bench/stats.ts';
import { createTable } from '../lib/cli/bench/table.ts';
import { BENCH } from '../lib/cli/options.ts';
import { connect } from '../lib/client/client.ts';
import { QUEUE_COSTS } from './queue-costs.ts';
import {
  openRaftmqQueue,
  type QueueSample,
  type QueueSystem,
  runQueueLoad,
} from './queue-loads.ts';
import { findRabbitMq, startRabbitMq } from './rabbitmq-cluster.ts';
import { runStandalone } from './standalone.ts';

const LOADS = 'jobs:256,publish:256,mixed:256,latency,backlog,idle';
const LOAD_PATTERN = `(?:(?:publish|jobs|mixed):[1-9]\\d{0,3}|${Object.keys(QUEUE_COSTS).join('|')})`;
const TABLE = createTable('system', 'ops_per_s', 'p50_ms', 'p99_ms', 'server_us', 'ratio');

await runStandalone(
  {
    measures: 'work queues, and those of RabbitMQ if it is installed',
    options: {
      loads: [
        'LIST',
        `each is publish:N, jobs:N, mixed:N, latency, backlog, idle or memory (default: ${LOADS})`,
        matching(`a list such as ${LOADS}`, new RegExp(`^${LOAD_PATTERN}(?:,${LOAD_PATTERN})*$`)),
      ],
      rounds: ['N', 'number of samples of each system and load (default: 3)', BENCH.rounds[2]],
      seconds: BENCH.seconds,
      data: BENCH.data,
      json: BENCH.json,
    },
    defaults: { rounds: 3 },
    clientMode: () => 'library',
  },
  async (harness, { loads = LOADS }) => {
    const cluster = await harness.startCluster('raftmq');
    await cluster.waitUntilWritable();
    const client = harness.use(connect({ endpoints: cluster.addresses.map((it) => it.client) }));
    const pids = cluster.addresses.map(({ id }) => cluster.pid(id));
    const systems: QueueSystem[] = [
      { system: 'raftmq', pids, open: async (name) => openRaftmqQueue(client, name) },
    ];
    const rabbitMq = loads.includes(':') && findRabbitMq();
    if (rabbitMq) systems.push(await startRabbitMq(harness, rabbitMq));
    for (const load of loads.split(',')) {
      const measure = QUEUE_COSTS[load];
      if (measure === undefined) await compareLoad(harness, systems, load);
      else {
        const figures = await Promise.race([measure({ client, cluster }), cluster.crashed]);
        const text = Object.entries(figures).map((figure) => figure.join(' '));
        harness.printResult({ load, ...figures }, `\n${load}\n${text.join(', ')}`);
      }
    }
    return true;
  },
);

/** Prints the medians of each system. `ratio` is raftmq's throughput divided by its own. */
async function compareLoad(
  harness: Harness,
  systems: readonly QueueSystem[],
  load: string,
): Promise<void> {
  const { rounds, seconds } = harness.options;
  harness.printInfo(`\n${load}\n${TABLE.header}`);
  const samples = systems.map((): QueueSample[] => []);
  // Round 0 is a warm-up, because each load runs code that has not been optimized yet.
  for (let round = 0; round <= rounds; round += 1) {
    for (const [i, system] of systems.entries()) {
      const sample = await runQueueLoad(
        system,
        await system.open(`${load}/${round}`),
        load,
        seconds,
      );
      if (round > 0) samples[i]?.push(sample);
    }
  }
  const medianOf = (i: number, column: keyof QueueSample): number =>
    round3(median((samples[i] ?? []).map((sample) => sample[column])));
  for (const [i, { system }] of systems.entries()) {
    const row = {
      system,
      ops_per_s: medianOf(i, 'ops_per_s'),
      p50_ms: medianOf(i, 'p50_ms'),
      p99_ms: medianOf(i, 'p99_ms'),
      server_us: medianOf(i, 'server_us'),
      ratio: round3(medianOf(0, 'ops_per_s') / medianOf(i, 'ops_per_s')),
    };
    harness.printResult({ load, ...row, samples: samples[i] }, TABLE.row(row));
  }
}
