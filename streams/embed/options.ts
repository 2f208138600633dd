import type { Config } from '../../config/schema.ts';
import { createConfig } from '../../lib/server/create-config.ts';
import { ConfigError } from '../../lib/util/errors.ts';
import { formatLogMessage, formatLogValue } from '../../lib/util/log-messages.ts';
import { createLogger, type Logger, type LogLevel } from '../../lib/util/logger.ts';
import type { MemberOptions } from '../join.ts';
import type { ReplicateOptions } from './types.ts';

const OPTION_NAMES = 'id data members listen join http settings logger signal'.split(' ');
const LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error'];

/**
 * Converts the options of `replicate` to those of a node.
 *
 * @throws {ConfigError} if an option or a setting is invalid.
 */
export function resolveOptions(machineName: string, options: ReplicateOptions): MemberOptions {
  checkOptions(options);
  const { id, data, settings = {}, signal } = options;
  const addresses = 'members' in options ? options.members : { [id]: options.listen };
  const http =
    options.http && (options.http.includes('://') ? options.http : `http://${options.http}`);
  const nodes = Object.entries(addresses).map(([key, address]) => ({
    id: Number(key),
    ...toEndpoints(address),
    ...(http && Number(key) === id && { http }),
  }));
  const hasLevel = 'log.level' in settings || 'log' in settings;
  const defaults = { cluster: machineName, ...(!hasLevel && { 'log.level': 'warn' }) };
  const config = createConfig({ ...defaults, ...settings, data, nodes });
  if (config.runtime !== 'async') {
    fail('runtime must be async, because handlers and views cannot be passed to another thread');
  }
  const join =
    'join' in options ? options.join.map((address) => toEndpoints(address).client) : null;
  return { config, id, join, signal, logger: options.logger ?? createStderrLogger(config, id) };
}

function checkOptions(options: ReplicateOptions): void {
  const unknown = Object.keys(options ?? {}).find((name) => !OPTION_NAMES.includes(name));
  if (unknown !== undefined)
    fail(`the option ${unknown} is unknown; use ${OPTION_NAMES.join(', ')}`);
  if (!Number.isInteger(options?.id))
    fail(`id must be an integer, but it is ${formatLogValue(options?.id)}`);
  if (typeof options.data !== 'string') fail('data must be the path of a directory');
  const { members, listen, join } = options as {
    members?: object;
    listen?: string;
    join?: unknown;
  };
  if (members !== undefined && listen === undefined && join === undefined) {
    if (options.id in members) return;
    fail(
      `members has no address for node ${options.id}; to add a node, use listen and join instead`,
    );
  }
  if (members !== undefined || listen === undefined || !Array.isArray(join) || join.length === 0) {
    fail('give either members, to create a cluster, or listen and a join list, to join one');
  }
}

function toEndpoints(address: string): { peer: string; client: string; events: string } {
  const [, host, digits] = /^(\[[^\]]+\]|[^\s:/]+):(\d{1,5})$/.exec(address) ?? [];
  const port = Number(digits);
  if (!(port >= 1 && port <= 65_533)) {
    fail(`${JSON.stringify(address)} is not an address; use HOST:PORT, such as 10.0.0.1:7100`);
  }
  const endpoint = (offset: number): string => `tcp://${host}:${port + offset}`;
  return { peer: endpoint(0), client: endpoint(1), events: endpoint(2) };
}

function fail(problem: string): never {
  throw new ConfigError([`replicate: ${problem}`]);
}

export function createStderrLogger({ log }: Config, node: number): Logger {
  return createLogger((level, event, { stack, ...fields }) => {
    if (LEVELS.indexOf(level) < LEVELS.indexOf(log.level)) return;
    const { text, rest } = formatLogMessage(event, fields);
    if (log.format === 'json') {
      const line = { level, time: new Date(), node, event, msg: text, ...fields, stack };
      return console.error(JSON.stringify(line));
    }
    const details = rest.map(([name, value]) => ` ${name}=${formatLogValue(value)}`).join('');
    // The first line of a stack repeats the message, which may hold a client's text.
    const frames = String(stack)
      .split('\n')
      .filter((line) => /^ +at /.test(line));
    console.error(
      '%s',
      [`raftmq node ${node} ${level}: ${text}${details}`, ...frames.map(formatLogValue)].join('\n'),
    );
  });
}
