import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import { type Arguments, clientArgvOf } from '../arguments.ts';
import { command } from '../program.ts';
import { type Paint, table } from '../terminal.ts';
import type { Console } from './console.ts';
import type { Lineup } from './plan.ts';

export function banner(config: Config, lineup: Lineup, paint: Paint): string {
  const { cluster, nodes } = config;
  const { starting, joining, running, removed } = lineup;
  const count = `${starting.length} ${starting.length === 1 ? 'node' : 'nodes'}`;
  const title = nodes.some(({ http }) => http !== undefined) ? 'page' : '';
  const [head = '', ...lines] = table([
    ['node', 'client', 'events', title],
    ...nodes.map(({ id, client, events, http = '' }) => [`${id}`, client, events, http]),
  ]);
  const others = starting.filter((id) => !nodes.some((node) => node.id === id));
  return [
    `${paint('bold', `cluster ${cluster}`)}: ${count}, ${whereData(config, starting)}`,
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
function whereData({ data }: Config, ids: readonly number[]): string {
  const path = resolve(data);
  const fresh = ids.filter((id) => !existsSync(join(path, `${id}`, 'identity.json')));
  if (fresh.length === 0) return `data in ${path}`;
  const who = fresh.length === 1 ? `node ${fresh[0]} begins` : `nodes ${fresh.join(', ')} begin`;
  return `data in ${path}, where ${fresh.length === ids.length ? 'all begin' : who} anew`;
}

export function invitation(
  { nodes, access }: Config,
  given: Arguments,
  { paint, details }: Pick<Console, 'paint' | 'details'>,
): string {
  const settings = clientArgvOf(given);
  const http = nodes.find((node) => node.http !== undefined)?.http;
  // a cluster with keys shows it to whoever comes by a link
  const page = access.keys === '' ? http : http && command('page', settings);
  const shows = access.keys === '' ? 'shows the cluster, live' : 'links to its live page';
  const rows = [
    ...(page === undefined ? [] : [[page, shows]]),
    [command('put greeting hello', settings), 'writes'],
    [command('get greeting', settings), 'reads'],
    [command('help', []), 'lists all commands'],
    ['Ctrl-C', 'stops all nodes'],
  ];
  const width = Math.max(...rows.map(([typed = '']) => typed.length));
  return [
    '',
    ...rows.map(([typed = '', does]) => `${paint('cyan', typed.padEnd(width))}  ${does}`),
    '',
    ...(details === null ? [] : [`What the nodes log is in ${details}; here are warnings only.`]),
  ].join('\n');
}
