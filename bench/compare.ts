/**
 * `npm run bench:compare`: measures raftmq and etcd in alternating rounds, so that background load
 * on the host affects both. Only one system runs at a time, on a new cluster in each round.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Harness } from '../lib/cli/bench/harness.ts';
import {
  computeMedians,
  hasFailed,
  type LevelResult,
  measureLevels,
} from '../lib/cli/bench/measure.ts';
import { round3 } from '../lib/cli/bench/stats.ts';
import { createTable } from '../lib/cli/bench/table.ts';
import { BENCH } from '../lib/cli/options.ts';
import { throwConfigError } from '../lib/util/config-errors.ts';
import { detectEtcdVersion, startEtcd } from './etcd-cluster.ts';
import { MAX_MESSAGE_BYTES } from './http2.ts';
import { runStandalone } from './standalone.ts';

const TABLE = createTable(
  'outstanding',
  'raftmq_ops_per_s',
  'etcd_ops_per_s',
  'ratio',
  'raftmq_p50_ms',
  'etcd_p50_ms',
  'raftmq_p99_ms',
  'etcd_p99_ms',
);

const SYSTEMS = ['raftmq', 'etcd'] as const;
type System = (typeof SYSTEMS)[number];

/** The space that the key, field tags and lengths need in an etcd put request. */
const ETCD_OVERHEAD_BYTES = 64;

await runStandalone(
  {
    measures: 'the throughput and latency of raftmq and etcd',
    options: {
      ...BENCH,
      rounds: ['N', 'number of times each system is measured (default: 3)', BENCH.rounds[2]],
    },
    defaults: { rounds: 3 },
  },
  async (harness) => {
    const { rounds, op, outstanding: levels, size, library } = harness.options;
    const version = requireEtcd(size);
    const results: LevelResult[] = [];
    harness.printInfo(`${op}: raftmq and etcd ${version} interleaved, ${rounds} rounds`);
    for (let round = 1; round <= rounds; round++) {
      for (const system of SYSTEMS) {
        harness.printInfo(`\nround ${round}: ${system}`);
        results.push(...(await measureNewCluster(harness, system)));
      }
    }
    harness.printInfo(`\nmedians of ${rounds} rounds\n${TABLE.header}`);
    for (const concurrency of levels) {
      const comparison = compareLevel(concurrency, results);
      const record = { op, rounds, library: library !== undefined, ...comparison };
      harness.printResult(record, TABLE.row(comparison));
    }
    return !results.some(hasFailed);
  },
);

/** Checks that etcd can be measured with values of this size, and returns its version. */
function requireEtcd(size: number): string {
  const version = detectEtcdVersion();
  if (version === null) {
    throwConfigError(
      'etcd is not installed; install it (Debian: apt-get install etcd-server), or measure raftmq alone with npm run bench',
    );
  }
  const maxSize = MAX_MESSAGE_BYTES - ETCD_OVERHEAD_BYTES;
  if (size > maxSize)
    throwConfigError(`--size ${size}: the etcd driver supports at most ${maxSize} bytes`);
  return version;
}

async function measureNewCluster(
  harness: Harness,
  system: System,
): Promise<readonly LevelResult[]> {
  const directory = join(harness.directory, system);
  const cluster =
    system === 'etcd'
      ? harness.use(await startEtcd(harness.options.nodes, directory))
      : await harness.startCluster(system);
  const results = await measureLevels(harness, cluster);
  await cluster.close();
  rmSync(directory, { recursive: true, force: true });
  return results;
}

/** Compares the medians at one concurrency level. Both ratios exceed 1 when raftmq is faster. */
function compareLevel(concurrency: number, results: readonly LevelResult[]) {
  const atLevel = results.filter((result) => result.outstanding === concurrency);
  const raftmq = computeMedians(atLevel.filter(({ system }) => system === 'raftmq'));
  const etcd = computeMedians(atLevel.filter(({ system }) => system === 'etcd'));
  return {
    outstanding: concurrency,
    raftmq_ops_per_s: raftmq.ops_per_s,
    etcd_ops_per_s: etcd.ops_per_s,
    ratio: round3(raftmq.ops_per_s / etcd.ops_per_s),
    raftmq_p50_ms: raftmq.p50_ms,
    etcd_p50_ms: etcd.p50_ms,
    p50_ratio: round3(etcd.p50_ms / raftmq.p50_ms),
    raftmq_p99_ms: raftmq.p99_ms,
    etcd_p99_ms: etcd.p99_ms,
  };
}
