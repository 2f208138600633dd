import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import { type ParsedArgs, toClientArgv } from '../arguments.ts';
import { formatInvocation } from '../program.ts';
import { formatTable, type Paint } from '../terminal.ts';
import type { StartConsole } from './console.ts';
import type { StartPlan } from './plan.ts';

export function formatBanner(config: Config, plan: StartPlan, paint: Paint): string {
  const { cluster, nodes } = config;
  const { starting, joining, running, removed } = plan;
  const count = `${starting.length} ${starting.length === 1 ? 'node' : 'nodes'}`;
  const title = nodes.some(({ http }) => http !== undefined) ? 'page' : '';
  const [head = '', ...lines] = formatTable([
    ['node', 'client', 'events', title],
    ...nodes.map(({ id, client, events, http = '' }) => [`${id}`, client, events, http]),
  ]);
  const others = starting.filter((id) => !nodes.some((node) => node.id === id));
  return [
    `${paint('bold', `cluster ${cluster}`)}: ${count}, ${describeDataDirectory(config, starting)}`,
    '',
    paint('dim', head),
    ...lines,
    '',
    ...others.map((id) => `node ${id} joined the cluster earlier, and is started as well`),
    ...joining.map((id) => `node ${id} is new to the cluster, and joins it`),
    ...[...running].map(([id, pid]) => `node ${id} runs already (pid ${pid}), and is left alone`),
    ...removed.map((id) => `node ${id} is not started: the cluster has removed it`),
  ].join('\n');
}

/** Which directory it is, and who does not go on from there: a path that is a little wrong is new. */
function describeDataDirectory({ data }: Config, ids: readonly number[]): string {
  const path = resolve(data);
  const fresh = ids.filter((id) => !existsSync(join(path, `${id}`, 'identity.json')));
  if (fresh.length === 0) return `data in ${path}`;
  const subject =
    fresh.length === 1 ? `node ${fresh[0]} begins` : `nodes ${fresh.join(', ')} begin`;
  return `data in ${path}, where ${fresh.length === ids.length ? 'all begin' : subject} anew`;
}

export function formatUsageHints(
  { nodes, access }: Config,
  args: ParsedArgs,
  { paint, logPath }: Pick<StartConsole, 'paint' | 'logPath'>,
): string {
  const settings = toClientArgv(args);
  const http = nodes.find((node) => node.http !== undefined)?.http;
  // a cluster with keys shows it to whoever comes by a link
  const page = access.keys === '' ? http : http && formatInvocation('page', settings);
  const description = access.keys === '' ? 'shows the cluster, live' : 'links to its live page';
  const rows = [
    ...(page === undefined ? [] : [[page, description]]),
    [formatInvocation('put greeting hello', settings), 'writes'],
    [formatInvocation('get greeting', settings), 'reads'],
    [formatInvocation('help', []), 'lists all commands'],
    ['Ctrl-C', 'stops all nodes'],
  ];
  const width = Math.max(...rows.map(([invocation = '']) => invocation.length));
  return [
    '',
    ...rows.map(
      ([invocation = '', description]) =>
        `${paint('cyan', invocation.padEnd(width))}  ${description}`,
    ),
    '',
    ...(logPath === null ? [] : [`What the nodes log is in ${logPath}; here are warnings only.`]),
  ].join('\n');
}
