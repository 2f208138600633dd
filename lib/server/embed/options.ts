import type { Config } from '../../../config/schema.ts';
import { describeValue } from '../../util/describe-value.ts';
import { ConfigError } from '../../util/errors.ts';
import { formatLogMessage, formatLogValue } from '../../util/log-messages.ts';
import { createLogger, type Logger, type LogLevel } from '../../util/logger.ts';
import type { MemberOptions } from '../peers/join.ts';
import { createConfig } from '../startup/create-config.ts';
import { reword } from './wording.ts';

/** An address is `HOST:PORT`. Peers use PORT, clients PORT + 1, and events PORT + 2. */
export type ReplicateOptions = {
  readonly id: number;
  /** The data directory. The node keeps its files in a subdirectory named after its ID. */
  readonly data: string;
  /** `HOST:PORT` for metrics, health checks and the dashboard. If omitted, there are none. */
  readonly http?: string | undefined;
  /** Node settings, by dotted path or as nested sections. */
  readonly settings?: Readonly<Record<string, unknown>> | undefined;
  /** If omitted, warnings and errors go to standard error. */
  readonly logger?: Logger | undefined;
  /** Cancels the start, which waits for a reachable member when the node joins. */
  readonly signal?: AbortSignal | undefined;
} & (
  | {
      /** The address of each node that creates the cluster, by ID. */
      readonly members: Readonly<Record<number, string>>;
    }
  | {
      /** This node's address. */
      readonly listen: string;
      /** The addresses of members of the running cluster to join. */
      readonly join: readonly string[];
    }
);

const OPTION_NAMES = 'id data members listen join http settings logger signal'.split(' ');
const LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error'];

/**
 * Converts the options of `replicate` or `startNode` to those of a node.
 *
 * @param machineName null for the key-value database.
 * @throws {ConfigError} if an option or a setting is invalid.
 */
export function resolveOptions(
  machineName: string | null,
  options: ReplicateOptions,
): MemberOptions {
  const problems = checkOptions(options);
  const caller = machineName === null ? 'startNode' : 'replicate';
  if (problems.length > 0) throw new ConfigError(problems.map((text) => `${caller}: ${text}`));
  const { id, data, settings = {}, signal } = options;
  const { members, listen, join: seeds } = options as AnyOptions;
  const addresses = members ?? { [id]: String(listen) };
  const http =
    options.http && (options.http.includes('://') ? options.http : `http://${options.http}`);
  const nodes = Object.entries(addresses).map(([key, address]) => ({
    id: Number(key),
    ...toEndpoints(address),
    ...(http && Number(key) === id && { http }),
  }));
  const hasLevel = 'log.level' in settings || 'log' in settings;
  const defaults = {
    ...(machineName && { cluster: machineName }),
    ...(!hasLevel && { 'log.level': 'warn' }),
  };
  const config = createConfig({ ...defaults, ...settings, data, nodes });
  if (machineName !== null && config.runtime !== 'async') {
    throw new ConfigError([
      'replicate: runtime must be async, because handlers and views cannot be passed to another thread',
    ]);
  }
  const join = seeds?.map((address) => toEndpoints(address).client) ?? null;
  return { config, id, join, signal, logger: options.logger ?? createStderrLogger(config, id) };
}

type AnyOptions = Omit<ReplicateOptions, 'members' | 'listen' | 'join'> & {
  readonly members?: Readonly<Record<string, string>>;
  readonly listen?: string;
  readonly join?: readonly string[];
};

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

function checkOptions(options: AnyOptions): readonly string[] {
  if (!isObject(options))
    return [`the options must be an object, but they are ${describeValue(options)}`];
  const { id, data, http, settings, logger, signal } = options;
  const expect = (isValid: boolean, name: keyof AnyOptions, expected: string): string | false =>
    !isValid && `${name} must be ${expected}, but it is ${describeValue(options[name])}`;
  return [
    ...Object.keys(options).map(
      (name) =>
        !OPTION_NAMES.includes(name) &&
        `the option ${name} is unknown; use ${OPTION_NAMES.join(', ')}`,
    ),
    expect(Number.isInteger(id) && id >= 1, 'id', 'an integer of at least 1'),
    expect(typeof data === 'string' && data !== '', 'data', 'the path of a directory'),
    expect(!http || typeof http === 'string', 'http', 'a string such as "127.0.0.1:7400"'),
    expect(settings === undefined || isObject(settings), 'settings', 'an object'),
    expect(
      logger == null || LEVELS.every((level) => typeof logger[level] === 'function'),
      'logger',
      'an object with the functions debug, info, warn and error',
    ),
    expect(
      signal == null || typeof signal.throwIfAborted === 'function',
      'signal',
      'an AbortSignal',
    ),
    ...checkMembership(options),
  ].filter((problem) => problem !== false);
}

function checkMembership({ id, members, listen, join }: AnyOptions): readonly (string | false)[] {
  if (isObject(members) && listen === undefined && join === undefined) {
    return [
      Number.isInteger(id) &&
        !(id in members) &&
        `members has no address for node ${id}; to add a node, use listen and join instead`,
      ...Object.entries(members).map(([key, address]) =>
        /^0*[1-9]\d*$/.test(key)
          ? checkAddress(address, `members[${key}]`)
          : `the keys of members must be node IDs from 1, but one is ${describeValue(key)}`,
      ),
    ];
  }
  if (members !== undefined || listen === undefined || !Array.isArray(join) || join.length === 0) {
    return ['give either members, to create a cluster, or listen and a join list, to join one'];
  }
  return [
    checkAddress(listen, 'listen'),
    ...join.map((address, i) => checkAddress(address, `join[${i}]`)),
  ];
}

const ADDRESS = /^(\[[^\]]+\]|[^\s:/]+):(\d{1,5})$/;

function checkAddress(address: string, name: string): string | false {
  const port = Number(ADDRESS.exec(address)?.[2]);
  return (
    !(port >= 1 && port <= 65_533) &&
    `${name}: ${describeValue(address)} is not an address; use HOST:PORT, such as 10.0.0.1:7100`
  );
}

function toEndpoints(address: string): { peer: string; client: string; events: string } {
  const [, host, port] = ADDRESS.exec(address) ?? [];
  const endpoint = (offset: number): string => `tcp://${host}:${Number(port) + offset}`;
  return { peer: endpoint(0), client: endpoint(1), events: endpoint(2) };
}

export function createStderrLogger({ log }: Config, node: number): Logger {
  return createLogger((level, event, { stack, ...fields }) => {
    if (LEVELS.indexOf(level) < LEVELS.indexOf(log.level)) return;
    const { text: original, rest } = formatLogMessage(event, fields);
    const text = reword(original);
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
