import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Frame, program } from '../lib/cli/bench/harness.ts';
import {
  hasFailed,
  type Level,
  measure,
  mediansOf,
  rounded,
  tableOf,
} from '../lib/cli/bench/measure.ts';
import type { System } from '../lib/cli/bench/run-driver.ts';
import { BENCH } from '../lib/cli/options.ts';
import { refuse } from '../lib/kit/refuse.ts';
import { etcdVersion, startEtcd } from './etcd-cluster.ts';
import { MESSAGE_BYTES_MAX } from './http2.ts';

const TABLE = tableOf(
  'outstanding',
  'raftmq_ops_per_s',
  'etcd_ops_per_s',
  'ratio',
  'raftmq_p50_ms',
  'etcd_p50_ms',
  'raftmq_p99_ms',
  'etcd_p99_ms',
);

const SYSTEMS: readonly System[] = ['raftmq', 'etcd'];
/** Key, tags and lengths beside the value. */
const ETCD_OVERHEAD_BYTES = 64;

/**
 * `npm run bench:compare`: by turns, so that what else happens on the machine befalls both. Each system has it
 * to itself: a fresh cluster, all levels, the end.
 */
await program(
  {
    measures: 'operations a second and latency, of raftmq against etcd',
    options: {
      ...BENCH,
      rounds: ['N', 'how often each system is measured (3)', BENCH.rounds[2]],
    },
    usual: { rounds: 3 },
  },
  async (frame) => {
    const { rounds, op, outstanding: levels, size, library } = frame.options;
    const version = mustBeComparable(size);
    const all: Level[] = [];
    frame.say(`${op}: raftmq and etcd ${version} by turns, ${rounds} rounds`);
    for (let round = 1; round <= rounds; round++) {
      for (const system of SYSTEMS) {
        frame.say(`\nround ${round}: ${system}`);
        all.push(...(await measureFresh(frame, system)));
      }
    }
    frame.say(`\nmedians of ${rounds} rounds\n${TABLE.head}`);
    for (const outstanding of levels) {
      const same = all.filter((level) => level.outstanding === outstanding);
      const compared = comparisonOf(outstanding, same);
      frame.figures(
        { op, rounds, library: library !== undefined, ...compared },
        TABLE.row(compared),
      );
    }
    return !all.some(hasFailed);
  },
);

function mustBeComparable(size: number): string {
  const version = etcdVersion();
  const most = MESSAGE_BYTES_MAX - ETCD_OVERHEAD_BYTES;
  if (version !== null && size <= most) return version;
  refuse(
    version === null
      ? 'etcd is not installed, so there is nothing to compare with: install it (Debian: apt-get install etcd-server), or measure raftmq alone with npm run bench'
      : `--size ${size}: the client for etcd sends at most ${most} bytes`,
  );
}

/** All levels on a cluster that has done nothing before, with its data on the same disk. */
async function measureFresh(frame: Frame, system: System): Promise<readonly Level[]> {
  const directory = join(frame.directory, system);
  const cluster =
    system === 'etcd'
      ? frame.keep(await startEtcd(frame.options.nodes, directory))
      : await frame.start(system);
  const levels = await measure(frame, cluster, system);
  await cluster.close();
  rmSync(directory, { recursive: true, force: true });
  return levels;
}

/** Medians of one level: `ratio` is how many times as much raftmq does, `p50_ratio` how many times as fast. */
function comparisonOf(outstanding: number, levels: readonly Level[]) {
  const of = (system: System) => mediansOf(levels.filter((level) => level.system === system));
  const [raftmq, etcd] = [of('raftmq'), of('etcd')];
  return {
    outstanding,
    raftmq_ops_per_s: raftmq.ops_per_s,
    etcd_ops_per_s: etcd.ops_per_s,
    ratio: rounded(raftmq.ops_per_s / etcd.ops_per_s),
    raftmq_p50_ms: raftmq.p50_ms,
    etcd_p50_ms: etcd.p50_ms,
    p50_ratio: rounded(etcd.p50_ms / raftmq.p50_ms),
    raftmq_p99_ms: raftmq.p99_ms,
    etcd_p99_ms: etcd.p99_ms,
  };
}
