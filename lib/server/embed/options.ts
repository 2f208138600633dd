import { resolve } from 'node:path';
import { type Config, PATHS, valueAt } from '../../../config/schema.ts';
import { findSecret } from '../../auth/secret.ts';
import type { Owner } from '../../storage/data-dir/owner.ts';
import { adaptLogger, createStderrLogger, LEVELS } from '../../util/application-logger.ts';
import { describeValue } from '../../util/describe-value.ts';
import { ConfigError } from '../../util/errors.ts';
import type { Logger } from '../../util/logger.ts';
import { checkPlatform } from '../../util/platform.ts';
import { checkAddress, toEndpoints } from '../startup/addresses.ts';
import { createConfig } from '../startup/create-config.ts';
import type { MemberOptions } from '../startup/join.ts';
import { identifyNode } from './identify.ts';

/**
 * The options of `startNode` and `replicate`. With `data` alone, the node is the one that the
 * directory holds. In a new directory, it is a cluster of its own on free loopback ports.
 *
 * An address is `HOST:PORT`. Peers use PORT, clients PORT + 1, and events PORT + 2.
 */
export type ReplicateOptions = {
  /** The data directory. The node keeps its files in a subdirectory named after its ID. */
  readonly data: string;
  /**
   * Lets any number of processes on this host, or calls in one process, use the node. One of them runs
   * it, and another takes over when that one stops or dies. Only `startNode` has this option.
   * A caller inherits the options that it omits, as docs/embedded-nodes.md#several-processes-on-one-host describes.
   * @default false
   */
  readonly shared?: boolean | undefined;
  /**
   * The cluster's secret from `raftmq secret`, `none`, or a list of those with commas. If omitted, it is
   * the variable `RAFTMQ_SECRET`. Without either, a node without `members` generates its own in `data`,
   * and a node that other hosts can reach does not start.
   */
  readonly secret?: string | undefined;
  /**
   * `HOST:PORT` for metrics, health checks and the dashboard. If omitted, there are none.
   * `raftmq page --data DIR` prints a link that logs in to the dashboard.
   */
  readonly http?: string | undefined;
  /** Node settings, by dotted path or as nested sections. */
  readonly settings?: Readonly<Record<string, unknown>> | undefined;
  /** A pino logger, or any `Logger`. If omitted, warnings and errors go to standard error. */
  readonly logger?: Logger | undefined;
  /** Cancels the start, which may wait for the data directory or for a member to join through. */
  readonly signal?: AbortSignal | undefined;
} & (
  | {
      /**
       * The node's ID. If omitted, it is that of the node in `data`, or else that of the member whose
       * address belongs to this host.
       */
      readonly id?: number | undefined;
      /** The address of each member, by ID. If omitted, the node keeps the address that it had. */
      readonly members?: Readonly<Record<number, string>> | undefined;
      /**
       * Lets every replica use the same options at every start. A new node joins the cluster if it
       * exists, and otherwise creates it once all `members` are running.
       */
      readonly autoJoin?: boolean | undefined;
    }
  | {
      /** The node's ID, which no member may have. */
      readonly id: number;
      /** This node's address. */
      readonly listen: string;
      /** The addresses of members of the running cluster to join. */
      readonly join: readonly string[];
    }
);

export type EmbeddedOptions = MemberOptions & {
  /** The option that gave the addresses in `config`. With `data`, they are only a placeholder. */
  readonly addressesFrom?: 'members' | 'listen' | 'data';
  /** Undefined if the node runs a custom machine, whose state is in one process. */
  readonly shared?: boolean | undefined;
  /** The options that `config` was made from, without the defaults. */
  readonly given?: NodeOptions;
  /** The user as whom the node's process runs, if that is not the caller. */
  readonly owner?: Owner | undefined;
};

/** The options that belong to a node and not to its caller. Settings have their dotted paths. */
export type NodeOptions = {
  readonly members?: Pick<AnyOptions, 'members' | 'listen' | 'join'>;
  readonly autoJoin?: boolean;
  readonly http?: string;
  readonly [setting: string]: unknown;
};

/** Each caller has its own log, and options determine the other two. */
export const NODE_SETTINGS = PATHS.filter((path) => !/^(log\.|data$|nodes$)/.test(path));

const OPTION_NAMES =
  'id data shared members autoJoin listen join secret http settings logger signal'.split(' ');
const PLACEHOLDER_ADDRESS = '127.0.0.1:1';

/**
 * Converts the options of `replicate` or `startNode` to those of a node.
 *
 * @param machineName null for the key-value database.
 * @throws {ConfigError} if an option or a setting is invalid.
 */
export async function resolveOptions(
  machineName: string | null,
  options: ReplicateOptions,
): Promise<EmbeddedOptions> {
  const caller = machineName === null ? 'startNode' : 'replicate';
  const fail = (...problems: readonly string[]): never => {
    throw new ConfigError(problems.map((text) => `${caller}: ${text}`));
  };
  checkPlatform();
  const problems = checkOptions(options);
  if (problems.length > 0) fail(...problems);
  const { autoJoin, signal, ...rest } = options as AnyOptions;
  if (machineName !== null && rest.shared) {
    fail(
      'shared is not supported, because the state lives in this process; call replicate in one ' +
        'process, and connect({ data }).machine(name) in the others',
    );
  }
  const settings = { ...createDefaults(machineName, options), ...rest.settings, data: rest.data };
  const common = createConfig({ ...settings, nodes: listNodes(rest, rest.id ?? 1) });
  if (machineName !== null && common.runtime !== 'async') {
    fail('runtime must be async, because handlers and views cannot be passed to another thread');
  }
  if (autoJoin && common.bootstrap !== 'all') {
    fail(`autoJoin needs the setting bootstrap to be all, but it is ${common.bootstrap}; omit it`);
  }
  const createLogger = (id: number | null): Logger =>
    rest.logger ? adaptLogger(rest.logger, common, id) : createStderrLogger(common, id);
  // Paths are resolved before the first wait, because the working directory may change.
  const config = { ...common, data: resolve(common.data) };
  const given = listGiven(options, common);
  const secret = findSecret(options.secret);
  const found = await identifyNode(options, createLogger(null));
  const id = typeof found === 'number' ? found : fail(found);
  const shared = machineName === null ? rest.shared === true : undefined;
  return applyNodeOptions({ config, id, shared, secret, signal, logger: createLogger(id) }, given);
}

/** Returns the options that the caller has given, as they read after a round trip through a file. */
function listGiven(options: AnyOptions, config: Config): NodeOptions {
  const { members, listen, join, autoJoin, http, settings = {} } = options;
  const paths = NODE_SETTINGS.filter((it) => (settings[it] ?? valueAt(settings, it)) !== undefined);
  const given = {
    ...Object.fromEntries(paths.map((path) => [path, valueAt(config, path)])),
    ...(config.access.keys && { 'access.keys': resolve(config.access.keys) }),
    ...((members || listen) && { members: { members, listen, join }, autoJoin }),
    ...(typeof http === 'string' && {
      http: !http || http.includes('://') ? http : `http://${http}`,
    }),
  };
  return JSON.parse(JSON.stringify(given));
}

/**
 * Returns the options with which `caller` runs a node that has the options `given`.
 *
 * @throws {ConfigError} if they are invalid, or conflict with each other.
 */
export function applyNodeOptions(caller: EmbeddedOptions, given: NodeOptions): EmbeddedOptions {
  const { members: addresses = {}, http } = given;
  const { cluster, data, log } = caller.config;
  const autoJoin = given.autoJoin === true && addresses.members !== undefined;
  const keys = String(given['access.keys'] ?? '');
  const config = createConfig({
    cluster,
    ...Object.fromEntries(Object.entries(given).filter(([path]) => NODE_SETTINGS.includes(path))),
    ...(autoJoin && { bootstrap: 'all' }),
    // Paths are validated only as they were written, since a working directory may have any name.
    ...(keys && { 'access.keys': 'keys' }),
    nodes: listNodes(addresses, caller.id).map((node) =>
      http && node.id === caller.id ? { ...node, http } : node,
    ),
  });
  return {
    ...caller,
    config: { ...config, data, log, access: { keys } },
    join: addresses.join?.map((address) => toEndpoints(address).client) ?? null,
    autoJoin,
    addressesFrom: addresses.members ? 'members' : addresses.listen ? 'listen' : 'data',
    given,
  };
}

function listNodes(
  { members, listen }: Pick<AnyOptions, 'members' | 'listen'>,
  id: number,
): Config['nodes'] {
  return Object.entries(members ?? { [id]: listen ?? PLACEHOLDER_ADDRESS }).map(
    ([key, address]) => ({
      id: Number(key),
      ...toEndpoints(address),
    }),
  );
}

function createDefaults(machineName: string | null, { settings = {} }: AnyOptions): object {
  const hasLevel = 'log.level' in settings || 'log' in settings;
  return {
    ...(machineName && { cluster: machineName }),
    ...(!hasLevel && { 'log.level': 'warn' }),
  };
}

type AnyOptions = Omit<ReplicateOptions, 'members' | 'listen' | 'join'> & {
  readonly members?: Readonly<Record<string, string>> | undefined;
  readonly autoJoin?: boolean | undefined;
  readonly listen?: string;
  readonly join?: readonly string[];
};

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

function checkOptions(options: AnyOptions): readonly string[] {
  if (!isObject(options))
    return [`the options must be an object, but they are ${describeValue(options)}`];
  const { id, data, shared, autoJoin, http, settings, logger, signal } = options;
  const expect = (isValid: boolean, name: keyof AnyOptions, expected: string): string | false =>
    !isValid && `${name} must be ${expected}, but it is ${describeValue(options[name])}`;
  return [
    ...Object.keys(options).map(
      (name) =>
        !OPTION_NAMES.includes(name) &&
        `the option ${name} is unknown; use ${OPTION_NAMES.join(', ')}`,
    ),
    expect(
      id === undefined ? options.listen === undefined : Number.isInteger(id) && id >= 1,
      'id',
      'an integer of at least 1',
    ),
    expect(autoJoin === undefined || typeof autoJoin === 'boolean', 'autoJoin', 'true or false'),
    expect(shared === undefined || typeof shared === 'boolean', 'shared', 'true or false'),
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

function checkMembership(options: AnyOptions): readonly (string | false)[] {
  const { members, autoJoin, listen, join } = options;
  const isJoining = listen !== undefined || join !== undefined;
  if (isObject(members) && !isJoining) return checkMembers(members, options);
  if (autoJoin) return ['autoJoin needs members, the address of every node, and no listen or join'];
  if (members === undefined && !isJoining) return [];
  if (members !== undefined || listen === undefined || !Array.isArray(join) || join.length === 0) {
    return ['give either members, to create a cluster, or listen and a join list, to join one'];
  }
  return [
    checkAddress(listen, 'listen'),
    ...join.map((address, i) => checkAddress(address, `join[${i}]`)),
  ];
}

function checkMembers(
  members: Readonly<Record<string, string>>,
  { id, autoJoin }: AnyOptions,
): readonly (string | false)[] {
  const entries = Object.entries(members);
  const remedy = autoJoin ? 'add its address' : 'to add a node, use listen and join instead';
  return [
    entries.length === 0 && 'members is empty; list the address of each node by its ID',
    Number.isInteger(id) &&
      !(`${id}` in members) &&
      `members has no address for node ${id}; ${remedy}`,
    ...entries.map(([key, address]) =>
      /^0*[1-9]\d*$/.test(key)
        ? checkAddress(address, `members[${key}]`)
        : `the keys of members must be node IDs from 1, but one is ${describeValue(key)}`,
    ),
  ];
}
