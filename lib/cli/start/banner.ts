import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import { plural } from '../../util/plural.ts';
import { formatInvocation, toClientArgv } from '../settings.ts';
import type { ConfigArgs } from '../syntax/types.ts';
import { formatTable, type Paint } from '../terminal.ts';
import type { StartConsole } from './console.ts';
import type { StartPlan } from './plan.ts';

export function formatBanner(config: Config, plan: StartPlan, paint: Paint): string {
  const { cluster, nodes } = config;
  const { starting, joining, running, removed } = plan;
  const count = plural(starting.length, 'node');
  const dashboardHeader = nodes.some(({ http }) => http !== undefined) ? 'dashboard' : '';
  const [head = '', ...lines] = formatTable([
    ['node', 'client', 'events', dashboardHeader],
    ...nodes.map(({ id, client, events, http = '' }) => [`${id}`, client, events, http]),
  ]);
  const unconfiguredIds = starting.filter((id) => !nodes.some((node) => node.id === id));
  return [
    `${paint('bold', `cluster ${cluster}`)}: ${count}, ${describeDataDirectory(config, starting)}`,
    '',
    paint('dim', head),
    ...lines,
    '',
    ...unconfiguredIds.map((id) => `node ${id} joined the cluster earlier and is started too`),
    ...joining.map((id) => `node ${id} is new and will join the cluster`),
    ...[...running].map(([id, pid]) => `node ${id} is already running (pid ${pid})`),
    ...removed.map((id) => `node ${id} is not started because it was removed from the cluster`),
  ].join('\n');
}

/**
 * Names the data directory and the nodes that have no data in it. A mistyped path would otherwise
 * create an empty cluster unnoticed.
 */
function describeDataDirectory({ data }: Config, ids: readonly number[]): string {
  const path = resolve(data);
  const emptyIds = ids.filter((id) => !existsSync(join(path, `${id}`, 'identity.json')));
  if (emptyIds.length === 0) return `data in ${path}`;
  const subject =
    emptyIds.length === 1 ? `node ${emptyIds[0]} starts` : `nodes ${emptyIds.join(', ')} start`;
  return `data in ${path} (${emptyIds.length === ids.length ? 'all nodes start' : subject} empty)`;
}

/** @param link the login link of this run, if there is one. */
export function formatUsageHints(
  link: string | null,
  args: ConfigArgs,
  { paint, logPath }: Pick<StartConsole, 'paint' | 'logPath'>,
): string {
  const settings = toClientArgv(args);
  const rows = [
    [formatInvocation('put greeting hello', settings), 'write a key'],
    [formatInvocation('get greeting', settings), 'read it back'],
    [formatInvocation('help', []), 'list all commands'],
    ['Ctrl-C', 'stop all nodes'],
  ];
  return [
    '',
    ...(link === null ? [] : [`Open the live dashboard: ${paint('cyan', link)}`, '']),
    ...formatTable(rows.map(([invocation = '', text = '']) => [paint('cyan', invocation), text])),
    '',
    ...(logPath === null
      ? []
      : [`Only warnings and errors are shown here. The full log is in ${logPath}.`]),
  ].join('\n');
}
