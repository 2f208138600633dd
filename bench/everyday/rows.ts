/** Lists the kinds of rows, with the measurement and the table of each. */
import { measureBacklog, measureKeys } from './growth-rows.ts';
import { measureIdle, measureJobs, measureLocks, measurePuts } from './load-rows.ts';
import type { Result } from './results.ts';
import type { Stage } from './stage.ts';
import { measureSteady } from './steady-row.ts';
import { type Columns, formatComparison, formatCourse } from './tables.ts';

const SIZE = '[1-9]\\d{0,6}';
const ROW = `(?:${[
  `idle:${SIZE}(?::\\d{1,3})?`,
  `(?:jobs|put):${SIZE}`,
  `lock:${SIZE}(?::[1-9])?`,
  `(?:backlog|keys):${SIZE}(?::${SIZE})?`,
  `steady:(?:${SIZE}|0\\.[1-9])`,
].join('|')})`;
export const ROW_LIST = new RegExp(`^${ROW}(?:,${ROW})*$`);

const COST: Columns = {
  cpuMs: 'CPU ms',
  serverMs: 'Of the servers',
  diskKb: 'Disk kB',
  flushes: 'Flushes',
  serverAnonMib: 'Server MiB',
  applicationAnonMib: 'Application MiB',
};
/** The client of etcd is not a real one, so these rows show only the servers. */
const SERVER_COST: Columns = {
  serverMs: 'CPU ms of the servers',
  diskKb: 'Disk kB',
  flushes: 'Flushes',
  reads: 'Reads',
  writes: 'Writes',
  serverAnonMib: 'Server MiB',
};
const GROWTH: Columns = {
  serverPeakAnonMib: 'Peak MiB',
  fillBytesPerByte: 'Bytes written per stored byte',
  diskBytesPerByte: 'Per later byte',
  serverMsPerMb: 'CPU ms per later MB',
  filesMb: 'Files, MB',
  restartCpuMs: 'Restart, CPU ms',
};
const COURSE: Columns = {
  serverMs: 'CPU ms per second',
  serverMsPerJob: 'CPU ms per job',
  serverAnonMib: 'Anonymous MiB',
  leaderShare: 'Share of time as leader',
};

type Kind = {
  measure(stage: Stage, row: string, size: number, option?: number): Promise<readonly Result[]>;
  /** Completes the title of the table. */
  readonly scope: string;
  readonly columns: Columns;
  readonly format?: typeof formatComparison;
};

const KINDS: Readonly<Record<string, Kind>> = {
  idle: { measure: measureIdle, scope: 'per second', columns: COST },
  jobs: { measure: measureJobs, scope: 'per job', columns: COST },
  lock: { measure: measureLocks, scope: 'per lock', columns: SERVER_COST },
  put: { measure: measurePuts, scope: 'per put', columns: SERVER_COST },
  backlog: { measure: measureBacklog, scope: 'server only', columns: GROWTH },
  keys: { measure: measureKeys, scope: 'server only', columns: GROWTH },
  steady: { measure: measureSteady, scope: 'in sixths', columns: COURSE, format: formatCourse },
};

/** Measures a row that `ROW_LIST` accepts. */
export async function measureRow(
  stage: Stage,
  row: string,
): Promise<{ readonly results: readonly Result[]; readonly table: string }> {
  const [name = '', ...numbers] = row.split(':');
  const [size = 0, option] = numbers.map(Number);
  const { measure, scope, columns, format = formatComparison } = KINDS[name] as Kind;
  const results = await measure(stage, row, size, option);
  return { results, table: format(`\`${row}\`, ${scope}`, columns, results) };
}
