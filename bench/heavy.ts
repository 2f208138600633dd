/**
 * `npm run benchmark -- heavy`: measures what the largest legal requests cost the leader, and how long they
 * make another client wait. If etcd is installed, it also runs the load `ranges`.
 */
import { join } from 'node:path';
import { matching } from '../config/values.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { median, round3 } from '../lib/cli/bench/stats.ts';
import { BENCH } from '../lib/cli/syntax/bench.ts';
import { detectEtcdVersion, startEtcd } from './etcd-cluster.ts';
import { openEtcdContender } from './heavy-etcd.ts';
import { defineLoads } from './heavy-loads.ts';
import { type HeavyContender, RaftmqContender } from './heavy-raftmq.ts';
import { startOtherBuilds } from './other-build.ts';
import { runRounds, SLICE_OPTIONS } from './slices.ts';
import { runStandalone } from './standalone.ts';

const LOADS = Object.keys(defineLoads(0));
const LOAD_PATTERN = `(?:${LOADS.join('|')})`;
const ROUNDS = 5;

await runStandalone(
  {
    measures: 'the CPU time of heavy requests, and the longest wait of another client',
    options: {
      loads: [
        'LIST',
        `the loads to run (default: ${LOADS.join(', ')})`,
        matching(
          'a list of loads, such as ranges,gets',
          new RegExp(`^${LOAD_PATTERN}(?:,${LOAD_PATTERN})*$`),
        ),
      ],
      from: [
        'PLACE',
        'read the keys from the memtable, or after a restart from the file (default: memtable)',
        matching('memtable or file', /^(?:memtable|file)$/),
      ],
      other: SLICE_OPTIONS.other,
      rounds: ['N', `samples per system and load (default: ${ROUNDS})`, BENCH.rounds[2]],
      data: BENCH.data,
      json: BENCH.json,
    },
    // A single node stays the leader, however long a request blocks it.
    defaults: { rounds: ROUNDS, nodes: 1 },
  },
  async (harness, { loads = LOADS.join(), from, other }) => {
    const own = await harness.startCluster('raftmq');
    const clusters = [own, ...(await startOtherBuilds(harness, other))];
    const builds = clusters.map((cluster) => harness.use(new RaftmqContender(cluster)));
    for (const build of builds) await build.preload(from === 'file');
    for (const load of new Set(loads.split(','))) {
      const contenders: HeavyContender[] = [...builds];
      if (load === 'ranges' && detectEtcdVersion() !== null) {
        const etcd = harness.use(await startEtcd(1, join(harness.directory, 'etcd')));
        contenders.push(harness.use(await openEtcdContender(etcd)));
      }
      await Promise.race([compare(harness, load, contenders), ...clusters.map((it) => it.crashed)]);
    }
    return true;
  },
);

/** Prints the medians of each system, and in parentheses the ratio of this build to it. */
async function compare(
  harness: Harness,
  load: string,
  contenders: readonly HeavyContender[],
): Promise<void> {
  const all = await runRounds(contenders, harness.options.rounds, (each) => each.measure(load));
  for (const [i, { system }] of contenders.entries()) {
    const samples = all[i] ?? [];
    const medians: Record<string, number> = {};
    let text = `${load.padEnd(17)} ${system.padEnd(9)}`;
    for (const column of ['cpu_ms', 'wait_ms', 'busy_ms'] as const) {
      if (samples[0]?.[column] === undefined) continue;
      const [first = 0, own = 0] = [all[0] ?? [], samples].map((list) =>
        median(list.map((sample) => sample[column] ?? 0)),
      );
      medians[column] = round3(own);
      const ratio = i === 0 ? '' : `(${(first / own).toFixed(2)})`;
      text += ` ${column} ${own.toFixed(1).padStart(7)} ${ratio.padEnd(7)}`;
    }
    harness.printResult({ load, system, ...medians, samples }, text.trimEnd());
  }
}
