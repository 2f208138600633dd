/**
 * `npm run benchmark -- everyday`: measures what light loads and growing data cost in CPU time, memory and
 * disk writes, beside BullMQ and etcd. `--help` lists the rows. It needs Linux.
 */
import { matching } from '../../config/values.ts';
import { BenchError } from '../../lib/cli/bench/errors.ts';
import type { Harness } from '../../lib/cli/bench/harness.ts';
import { BENCH } from '../../lib/cli/syntax/bench.ts';
import { throwConfigError } from '../../lib/util/config-errors.ts';
import { listBuilds } from '../other-build.ts';
import { PEER_OPTIONS, SLICE_OPTIONS } from '../slices.ts';
import { runStandalone } from '../standalone.ts';
import { canHaveOwnMounts, hasOwnMounts, rerunWithOwnMounts } from './disk.ts';
import type { Result } from './results.ts';
import { measureRow, ROW_LIST } from './rows.ts';
import { Stage } from './stage.ts';
import { formatSummary, summarize } from './summary.ts';

const ROWS = 'idle:30,jobs:200,jobs:20,lock:1,lock:16,put:100,backlog:1000000,keys:50,keys:500';
const ROUNDS = 3;

if (!hasOwnMounts() && canHaveOwnMounts()) process.exit(rerunWithOwnMounts());

await runStandalone(
  {
    measures: 'the cost of everyday work, beside BullMQ and etcd if they are installed',
    options: {
      rows: [
        'LIST',
        `each is idle:WORKERS[:START_SECONDS], jobs:RATE, lock:CLIENTS[:NODES], put:KB, backlog:JOBS[:LATER_MB], keys:MB[:LATER_MB] or steady:MINUTES (default: ${ROWS}, with no peers in backlog and keys)`,
        matching('a list of rows, such as idle:30,jobs:20,keys:50', ROW_LIST),
      ],
      other: SLICE_OPTIONS.other,
      rounds: [
        'N',
        `samples per system in jobs, lock and put, and one fewer in idle (default: ${ROUNDS})`,
        BENCH.rounds[2],
      ],
      ...PEER_OPTIONS,
      together: [
        null,
        'run the systems at the same time, which is fairer if the load of the host varies',
      ],
      data: BENCH.data,
      json: BENCH.json,
    },
    defaults: { rounds: ROUNDS },
    clientMode: () => 'library',
  },
  async (harness, { rows, other, 'no-peers': noPeers, together }) => {
    if (process.platform !== 'linux')
      throwConfigError('the everyday benchmark reads /proc; run it on Linux');
    if (!hasOwnMounts())
      harness.warn('disk writes are not counted; that needs root and loop devices');
    const builds = listBuilds(harness, other);
    const stage = new Stage(harness, {
      builds,
      hasPeers: !noPeers,
      hasGrowingPeers: rows !== undefined,
      isTogether: Boolean(together),
    });
    const outcomes: (readonly Result[] | null)[] = [];
    for (const row of (rows ?? ROWS).split(',')) outcomes.push(await runRow(stage, row));
    const comparable = outcomes.flatMap((it) => it ?? []).filter((it) => it.node === undefined);
    printSummary(
      harness,
      comparable,
      builds.map(({ system }) => system),
    );
    return !outcomes.includes(null);
  },
);

/** Measures and prints a row. If it fails, the result is null, and the other rows still run. */
async function runRow(stage: Stage, row: string): Promise<readonly Result[] | null> {
  const { harness } = stage;
  try {
    const { results, table } = await measureRow(stage, row);
    const records = results.map(({ figures, ...rest }) => ({ ...rest, ...figures }));
    printTable(harness, table, records);
    return results;
  } catch (error) {
    if (!(error instanceof BenchError)) throw error;
    harness.warn(`${row} failed: ${error.message}`);
    await stage.clear();
    return null;
  }
}

function printSummary(
  harness: Harness,
  results: readonly Result[],
  builds: readonly string[],
): void {
  const lines = summarize(results, builds);
  if (lines.length > 0) printTable(harness, formatSummary(lines, builds), lines);
}

/** With `--json`, the table goes to stderr, so that one run gives both forms. */
function printTable(harness: Harness, table: string, records: readonly object[]): void {
  harness.printInfo(`\n${table}`);
  if (harness.options.json) for (const record of records) harness.print(JSON.stringify(record));
}
