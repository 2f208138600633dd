/**
 * `npm run bench:scale`: measures situations whose cost must not grow with the age of a cluster or
 * faster than the number of callers. Each runs at its full size and at a tenth of it.
 */
import { choice } from '../config/values.ts';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { BENCH } from '../lib/cli/options.ts';
import { throwConfigError } from '../lib/util/config-errors.ts';
import { LOCK_ROWS } from './scale-locks.ts';
import { CLIENT_ROWS, type ScaleRow } from './scale-rows.ts';
import { runStandalone } from './standalone.ts';

const ROWS: readonly ScaleRow[] = [...CLIENT_ROWS, ...LOCK_ROWS];
const DIVISORS = { small: [10], full: [1], both: [10, 1] } as const;

async function measure(harness: Harness, row: ScaleRow, size: number): Promise<void> {
  const settings = Object.fromEntries(flattenSettings(row.settings ?? {}));
  const cluster = await harness.startCluster(`${ROWS.indexOf(row)}-${size}`, {
    settings,
    hasHttp: true,
  });
  await cluster.waitUntilWritable();
  const endpoints = cluster.addresses.map(({ client }) => client);
  const measured = row.run(endpoints, size, () => countRequests(cluster));
  const result = await Promise.race([measured, cluster.crashed]);
  await cluster.close();
  const text = `${row.name.padEnd(28)} ${size.toLocaleString('en').padStart(9)}  ${result}`;
  harness.printResult({ name: row.name, size, result }, text);
}

/** Converts nested settings to the paths and values of the command line. */
function flattenSettings(settings: object, path = ''): (readonly [string, string])[] {
  return Object.entries(settings).flatMap(([name, value]) =>
    typeof value === 'object'
      ? flattenSettings(value, `${path}${name}.`)
      : [[`${path}${name}`, String(value)] as const],
  );
}

async function countRequests({ addresses }: RaftmqCluster): Promise<number> {
  const pages = await Promise.all(
    addresses.map(async ({ http }) => (await fetch(`${http}/metrics`)).text()),
  );
  const counts = pages.join('').matchAll(/^raftmq_requests_total\b.* (\S+)$/gm);
  return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
}

await runStandalone(
  {
    measures: 'how the cost of TTLs, watches, updates and locks grows with their number',
    options: {
      only: ['TEXT', 'run only the rows whose name contains TEXT, such as watches (default: all)'],
      scale: [
        'WHICH',
        'small for a tenth of each size, full, or both (default: both)',
        choice(['small', 'full', 'both']),
      ],
      nodes: BENCH.nodes,
      runtime: BENCH.runtime,
      data: BENCH.data,
      json: BENCH.json,
    },
    clientMode: () => 'library',
  },
  async (harness, { only = '', scale = 'both' }) => {
    const rows = ROWS.filter(({ name }) => name.includes(only));
    if (rows.length === 0) {
      const names = ROWS.map(({ name }) => name).join('; ');
      throwConfigError(`--only ${only}: no row has such a name; the rows are: ${names}`);
    }
    for (const row of rows) {
      for (const divisor of DIVISORS[scale as keyof typeof DIVISORS])
        await measure(harness, row, row.size / divisor);
    }
    return true;
  },
);
