/**
 * `npm run benchmark -- capacity`: measures the operations of a cluster whose cost depends on the size of its
 * data, beside etcd. It fails if raftmq holds an election. It needs Linux.
 */
import { statfsSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { BENCH } from '../../lib/cli/syntax/bench.ts';
import { throwConfigError } from '../../lib/util/config-errors.ts';
import { detectEtcdVersion } from '../etcd-cluster.ts';
import { formatMarkdownTable } from '../markdown.ts';
import { runStandalone } from '../standalone.ts';
import { THIS_BUILD } from '../this-build.ts';
import { LargeEtcd } from './etcd.ts';
import { LargeRaftmq } from './raftmq.ts';
import { CapacitySteps, FIGURES, type Figures } from './steps.ts';

type Column = { readonly system: string; readonly gigabytes: number } & Figures;

/** With less free space for each byte of data, the nodes take snapshots while the cost of a write is measured. */
const DISK_FACTOR = 24;

function checkFreeSpace(directory: string, gigabytes: number): void {
  const { bavail, bsize } = statfsSync(directory);
  const [free, needed] = [(bavail * bsize) / 1e9, DISK_FACTOR * gigabytes];
  if (free >= needed) return;
  throwConfigError(
    `--gb ${gigabytes} needs ${needed} GB of free space, but the disk has ${free.toFixed(1)} GB; lower --gb, or choose a larger disk with --data`,
  );
}

function parseSizes(list = '0.5,5'): readonly number[] {
  const sizes = list.split(',').map(Number);
  if (sizes.every((size) => size > 0 && Number.isFinite(size))) return sizes;
  throwConfigError(
    `--gb ${list}: expected positive numbers that are separated by commas, such as 0.5,5`,
  );
}

function parseSystems(list = 'raftmq,etcd'): readonly string[] {
  const systems = list.split(',');
  if (!systems.every((system) => system === 'raftmq' || system === 'etcd'))
    throwConfigError(`--systems ${list}: expected raftmq, etcd or both`);
  if (systems.includes('etcd') && detectEtcdVersion() === null)
    throwConfigError('etcd is not on the PATH; install it, or pass --systems raftmq');
  return systems;
}

function formatTable(columns: readonly Column[]): string {
  const format = (value?: number): string =>
    value === undefined ? '' : Number(value.toPrecision(3)).toLocaleString('en-US');
  return formatMarkdownTable(
    ['', ...columns.map(({ system, gigabytes }) => `${system}, ${gigabytes} GB`)],
    Object.entries(FIGURES).map(([name, title]) => [
      title,
      ...columns.map((column) => format(column[name as keyof Figures])),
    ]),
  );
}

await runStandalone(
  {
    measures: 'the cost of writes, restarts, backups and new nodes for each size of the data',
    options: {
      gb: [
        'LIST',
        `gigabytes of keys and jobs; raftmq needs ${DISK_FACTOR} times as much free space (default: 0.5,5)`,
      ],
      systems: ['LIST', 'the systems to measure (default: raftmq,etcd)'],
      build: ['DIR', 'measure the nodes of this built checkout instead'],
      seconds: ['S', 'how long the cost of a write is measured (default: 20)', BENCH.seconds[2]],
      data: BENCH.data,
      json: BENCH.json,
    },
    defaults: { seconds: 20 },
    clientMode: () => 'library',
  },
  async (harness, values) => {
    const [sizes, systems] = [parseSizes(values.gb), parseSystems(values.systems)];
    if (systems.includes('raftmq')) checkFreeSpace(harness.directory, Math.max(...sizes));
    const columns: Column[] = [];
    for (const name of systems) {
      const system = name === 'raftmq' && values.build ? basename(resolve(values.build)) : name;
      for (const gigabytes of sizes) {
        const directory = join(harness.directory, `${name}-${columns.length}`);
        const cluster = await (name === 'etcd'
          ? LargeEtcd.start(harness, directory)
          : LargeRaftmq.start(harness, values.build ?? THIS_BUILD, directory));
        const figures = await new CapacitySteps(cluster, {
          gigabytes,
          steadySeconds: harness.options.seconds,
          backupFile: `${directory}.backup`,
          onProgress: (text) => harness.warn(`${system}, ${gigabytes} GB: ${text}`),
        }).run();
        columns.push({ system, gigabytes, ...figures });
        if (harness.options.json) harness.print(JSON.stringify(columns.at(-1)));
      }
    }
    harness.printInfo(formatTable(columns));
    return columns.every(({ system, elections }) => system === 'etcd' || elections === 0);
  },
);
