/**
 * `npm run benchmark -- machine`: compares the commands of an embedded machine with the puts of the
 * database, and measures timers and the snapshots of large states. All three nodes run in their own processes.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { median, operationsPerSecond, round3 } from '../lib/cli/bench/stats.ts';
import { createTable, formatFailures } from '../lib/cli/bench/table.ts';
import { keyName } from '../lib/cli/bench/workload.ts';
import { BENCH } from '../lib/cli/syntax/bench.ts';
import { type Client, connect } from '../lib/client/client.ts';
import { freePorts } from '../lib/util/free-ports.ts';
import { TIMER_DELAY_MS, type table } from './machine-target.ts';
import { runStandalone } from './standalone.ts';

const NODE_MAIN = fileURLToPath(new URL('./machine-node.js', import.meta.url));
const TARGET = new URL('./machine-target.js', import.meta.url).href;
const LIBRARY = new URL('../lib/client/client.js', import.meta.url).href;
const OUTSTANDING = 256;
const STATE_SIZES = [100_000, 250_000, 1_000_000];
const FILL_ENTRIES = 2_000;
const TIMER_COUNT = 20_000;
const TIMERS = createTable('timers', 'first_to_last_ms');
const PATIENT = { timeoutMs: 120_000 };
const THROUGHPUT = createTable('commands_per_s', 'puts_per_s', 'ratio');
const SNAPSHOTS = createTable(
  'entries',
  'megabytes',
  'snapshot_ms',
  'longest_pause_ms',
  'elections',
);

await runStandalone(
  {
    measures: 'the throughput and the snapshots of an embedded machine',
    options: { seconds: BENCH.seconds, rounds: BENCH.rounds, data: BENCH.data, json: BENCH.json },
    defaults: { keys: [10_000] },
    clientMode: () => 'library',
  },
  async (harness) => {
    const cluster = await startMachineCluster(harness);
    const isValid = await compareThroughput(harness, cluster);
    const timers = await measureTimers(cluster);
    harness.printResult(timers, `\n${TIMERS.header}\n${TIMERS.row(timers)}`);
    harness.printInfo(`\n${SNAPSHOTS.header}`);
    for (const [i, entries] of STATE_SIZES.entries()) {
      const row = await measureSnapshot(cluster, STATE_SIZES[i - 1] ?? 0, entries);
      harness.printResult(row, SNAPSHOTS.row(row));
    }
    return isValid;
  },
);

type MachineCluster = Awaited<ReturnType<typeof startMachineCluster>>;

async function startMachineCluster(harness: Harness) {
  const ports = (await freePorts(9)).map((port) => `tcp://127.0.0.1:${port}`);
  const nodes = [1, 2, 3].map((id) => {
    const [peer, client = '', events] = ports.slice(3 * id - 3);
    return { id, peer, client, events };
  });
  const settings = JSON.stringify({ nodes, data: join(harness.directory, 'machine') });
  const children = nodes.map(({ id }) => fork(NODE_MAIN, [`${id}`, settings]));
  const exits = children.map((child) => once(child, 'exit'));
  const client = connect({ endpoints: nodes.map((node) => node.client) });
  const close = async (): Promise<void> => {
    await client.close();
    for (const child of children) child.kill('SIGKILL');
    await Promise.all(exits);
  };
  const crashed = Promise.race(exits).then(() => Promise.reject(new Error('a node has exited')));
  crashed.catch(() => {}); // The nodes also exit when the benchmark ends.
  const leaderEndpoint = async (): Promise<string> => {
    await client.machine<typeof table>('table').commands.fill([0, 0], PATIENT);
    return nodes[((await client.status()).leader ?? 1) - 1]?.client ?? '';
  };
  /** Returns the longest event loop pause of any node since the previous call. */
  const takeLongestPause = async (): Promise<number> => {
    for (const child of children) child.send('pause');
    const replies = await Promise.all(children.map((child) => once(child, 'message')));
    return Math.max(...replies.map(([ms]) => Number(ms)));
  };
  return harness.use({
    client,
    targetModule: TARGET,
    crashed,
    leaderEndpoint,
    takeLongestPause,
    close,
  });
}

/** Both loads use the client library, with sessions, and the same keys and values. */
async function compareThroughput(harness: Harness, machine: MachineCluster): Promise<boolean> {
  const database = await harness.startCluster('database');
  const measureMs = 1000 * harness.options.seconds;
  const load = {
    library: LIBRARY,
    concurrency: OUTSTANDING,
    timing: { warmUpMs: Math.min(2000, measureMs), measureMs },
  };
  const rates: [number[], number[]] = [[], []];
  let failures = '';
  // The first round only warms up the clusters.
  for (let round = 0; round <= harness.options.rounds; round += 1) {
    for (const [i, cluster] of [machine, database].entries()) {
      const report = await harness.runLoad(cluster, load);
      failures += formatFailures(report.stats.failures);
      if (round > 0) rates[i]?.push(operationsPerSecond(report));
    }
  }
  await database.close();
  const ratio = round3(median(rates[0].map((rate, i) => rate / (rates[1][i] as number))));
  const row = { commands_per_s: median(rates[0]), puts_per_s: median(rates[1]), ratio };
  harness.printResult(row, `${THROUGHPUT.header}\n${THROUGHPUT.row(row)}`);
  return failures === '';
}

/** Sets timers that are due together, each of which deletes a row, and watches the first and last. */
async function measureTimers({ client }: MachineCluster) {
  const { commands, queries } = client.machine<typeof table>('table');
  await commands.fill([0, TIMER_COUNT], PATIENT);
  await commands.remind(TIMER_COUNT, PATIENT);
  await sleep(TIMER_DELAY_MS / 2);
  let dueAt = performance.now();
  while (await queries.has(keyName(0), PATIENT)) dueAt = performance.now();
  while (await queries.has(keyName(TIMER_COUNT - 1), PATIENT));
  return { timers: TIMER_COUNT, first_to_last_ms: round3(performance.now() - dueAt) };
}

/** Grows the state, and has the leader take a snapshot. Elections during the growth count too. */
async function measureSnapshot(cluster: MachineCluster, from: number, entries: number) {
  const { term } = await cluster.client.status();
  const { commands } = cluster.client.machine<typeof table>('table');
  for (let first = from; first < entries; first += FILL_ENTRIES) {
    await commands.fill([first, first + FILL_ENTRIES], PATIENT);
  }
  await using leader: Client = connect({
    endpoints: [await cluster.leaderEndpoint()],
    follow: false,
  });
  await sleep(2000);
  await leader.status();
  await cluster.takeLongestPause();
  const startedAt = performance.now();
  const { bytes } = await leader.request('snapshot', {}, PATIENT);
  return {
    entries,
    megabytes: Math.round(Number(bytes) / 1e6),
    snapshot_ms: round3(performance.now() - startedAt),
    longest_pause_ms: round3(await cluster.takeLongestPause()),
    elections: (await leader.status()).term - term,
  };
}
