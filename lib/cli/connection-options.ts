import { accessSync, constants } from 'node:fs';
import { readConfigFile } from '../../config/file.ts';
import type { Config } from '../../config/schema.ts';
import { hasVariable } from '../../config/sources.ts';
import { findSecret } from '../auth/secret.ts';
import { type Client, connect, RaftmqError } from '../client/client.ts';
import type { Status } from '../client/common/operations.ts';
import { type ClientOptions, checkEndpoints, type LocalOptions } from '../client/common/options.ts';
import { nodeCredentials } from '../server/access/node-credentials.ts';
import { readCredentials } from '../storage/data-dir/credentials.ts';
import { lockHolder } from '../storage/data-dir/lock.ts';
import {
  describeNoNode,
  findRunningNodes,
  type RunningNodeInfo,
} from '../storage/data-dir/nodes.ts';
import { printable } from '../util/characters.ts';
import { throwConfigError, tryParse } from '../util/config-errors.ts';
import { validateEndpoint } from '../util/endpoint.ts';
import { StorageError, TransportError } from '../util/errors.ts';
import { formatInvocation, isConfigured, resolveConfig } from './settings.ts';
import type { SUBSCRIBER_OPTIONS } from './syntax/common.ts';
import type { ParsedArgs } from './syntax/types.ts';
import { warn } from './terminal.ts';

type ConnectionArgs = ParsedArgs<{ readonly options: typeof SUBSCRIBER_OPTIONS }>;
type Credentials = Pick<ClientOptions, 'keys' | 'secret'>;

/** The nodes that a command talks to. */
export type Target = {
  /** The options of `connect`. With `--data`, the client follows a node that moves to other ports. */
  readonly options: ClientOptions | LocalOptions;
  /** The data directory in which the nodes run, or null if they were given by their endpoints. */
  readonly data: string | null;
  /** The endpoints at which the nodes listen now, for a command that contacts each of them. */
  readonly endpoints: readonly string[];
  /** The credentials for those endpoints, and the cluster ID that the nodes must have. */
  readonly connection: Credentials & Pick<ClientOptions, 'history'>;
  /** The text to append to a report that no node is reachable. It may be empty. */
  readonly advice: string;
};

/**
 * Finds the nodes to connect to: `--endpoints`, then the nodes that run in the directory of `--data`, then
 * the configured nodes. `RAFTMQ_ENDPOINTS` (client port only) applies unless the command line names nodes.
 * `--event-endpoints` replaces their events ports.
 */
export function resolveTarget(args: ConnectionArgs, port: 'client' | 'events' = 'client'): Target {
  const eventEndpoints = listEventEndpoints(args);
  const target = findTarget(args, port);
  if (eventEndpoints === undefined) return target;
  const options = { ...target.options, eventEndpoints };
  return port === 'events'
    ? { ...target, options, endpoints: eventEndpoints, advice: '' }
    : { ...target, options };
}

function findTarget(args: ConnectionArgs, port: 'client' | 'events'): Target {
  const listed = listEndpoints(args, port);
  const local = listed === null ? findLocalNodes(args) : null;
  if (local !== null) {
    const { data, nodes } = local;
    const own = resolveCredentials(args, true);
    const history = nodes.find(({ clusterId }) => clusterId !== null)?.clusterId ?? undefined;
    const endpoints = nodes.map((node) => node[port]);
    const connection = { ...selectCredentials(own, nodes[0]), history };
    // The client reads the secret itself, and prefers the key that the directory names.
    return { options: { data, keys: own.keys }, data, endpoints, connection, advice: '' };
  }
  const endpoints = listed ?? resolveConfig(args).nodes.map((node) => node[port]);
  const connection = resolveCredentials(args);
  const advice =
    listed === null
      ? '. For another cluster, pass --endpoints or --config. ' +
        'To reach the node of an application, pass its data directory with --data DIR. ' +
        `To start a cluster, run: ${formatInvocation('start')}`
      : '';
  return { options: { endpoints, ...connection }, data: null, endpoints, connection, advice };
}

/** Returns the user's key file, or else what the node that was found through its directory requires. */
export function selectCredentials(own: Credentials, node?: RunningNodeInfo): Credentials {
  return own.keys || !node ? own : checkReadable(readCredentials(node, own.secret));
}

/** Returns the endpoints that the user has listed, or null if there is no list. */
export function listEndpoints(
  args: ConnectionArgs,
  port: 'client' | 'events' = 'client',
): readonly string[] | null {
  const list = args.options.endpoints ?? (port === 'client' ? findVariable(args) : undefined);
  if (list === undefined) return null;
  return checkEndpoints(list.split(',').map((endpoint) => endpoint.trim()));
}

function listEventEndpoints({ options }: ConnectionArgs): readonly string[] | undefined {
  const endpoints = options['event-endpoints']?.split(',').map((endpoint) => endpoint.trim());
  for (const endpoint of endpoints ?? []) {
    const problem = validateEndpoint(endpoint);
    if (problem !== null) throwConfigError(`--event-endpoints: ${problem}`);
  }
  return endpoints;
}

/** Returns true if `--endpoints` or `RAFTMQ_ENDPOINTS` names the nodes. */
export function hasEndpoints(args: ConnectionArgs): boolean {
  return (args.options.endpoints ?? findVariable(args)) !== undefined;
}

/** Returns `RAFTMQ_ENDPOINTS`, unless the command line names the nodes, which may be another cluster. */
function findVariable({ settings, configFile }: ConnectionArgs): string | undefined {
  const { RAFTMQ_ENDPOINTS: list, RAFTMQ_CONFIG: defaultFile } = process.env;
  if (!list || 'data' in settings || 'nodes' in settings) return undefined;
  const hasFile = configFile !== null && configFile !== defaultFile;
  return hasFile && 'nodes' in readConfigFile(configFile) ? undefined : list;
}

/** Returns the target's advice if `code` says that no node was reachable, and otherwise ''. */
export function adviceFor({ advice }: Target, code: unknown): string {
  return code === 'UNREACHABLE' ? advice : '';
}

/** Throws an error with the target's advice. */
export function throwWithAdvice(target: Target, error: unknown): never {
  const advice = adviceFor(target, Object(error).code);
  if (error instanceof Error) error.message += advice;
  throw error;
}

/** Returns a function that prints the target's advice the first time that no node is reachable. */
export function adviseOnce(target: Target): (reply: { readonly code?: unknown }) => void {
  let hasAdvised = false;
  return ({ code }) => {
    const advice = hasAdvised ? '' : adviceFor(target, code);
    if (advice === '') return;
    hasAdvised = true;
    warn(`raftmq: no node is reachable${advice}`);
  };
}

/**
 * Returns the credentials to connect with: `--keys`, then `RAFTMQ_KEYS`, then `RAFTMQ_SECRET`, then
 * the cluster key if `access.keys` is set.
 *
 * @param hasNodes true if the nodes were found without the configuration.
 */
export function resolveCredentials(
  args: ConnectionArgs,
  hasNodes = hasEndpoints(args),
): Credentials {
  const { keys = process.env['RAFTMQ_KEYS'] } = args.options;
  if (keys) return { keys };
  const secret = findSecret();
  if (secret !== undefined) return { secret };
  if (!hasNodes || args.settings['access.keys'] !== undefined)
    return findClusterKey(resolveConfig(args));
  // The configuration then provides only keys, so it need not be valid.
  if (args.configFile === null && !hasVariable('access.keys')) return {};
  const config = tryParse([], () => resolveConfig(args));
  return config ? findClusterKey(config) : {};
}

function findClusterKey(config: Config): Credentials {
  return config.access.keys === '' ? {} : checkReadable(nodeCredentials({ config }));
}

function checkReadable(credentials: Credentials): Credentials {
  const { keys } = credentials;
  try {
    if (keys !== undefined) accessSync(keys, constants.R_OK);
  } catch (reason) {
    // Other errors are reported when the client reads the file.
    if ((reason as NodeJS.ErrnoException).code === 'EACCES') {
      const remedy = 'use your own client key with --keys NAME.key_secret';
      throwConfigError(`cannot read the cluster key ${keys}: permission denied; ${remedy}`);
    }
  }
  return credentials;
}

/** Connects to one node only. The client opens no session, and never turns to another member. */
export function connectToEndpoint(
  endpoint: string,
  options: Omit<ClientOptions, 'endpoints'>,
): Client {
  return connect({ ...options, endpoints: [endpoint], follow: false, session: false });
}

/** Returns the status of the client's node, or null if the request fails. */
export function tryStatus(client: Client, timeoutMs?: number): Promise<Status | null> {
  return client.status({ timeoutMs }).catch((reason: unknown) => {
    if (reason instanceof RaftmqError) return null;
    throw reason;
  });
}

/** A command warns after this time that no node is reachable, which would look like an idle cluster. */
export const CONNECT_WARNING_MS = 2000;

/** Warns if no node answers soon, for a command that would otherwise wait in silence. */
export function warnIfUnreachable(client: Client, target: Target): void {
  client.status({ timeoutMs: CONNECT_WARNING_MS }).catch((error: RaftmqError) => {
    // An authorization error also ends the command's stream, which reports it.
    const hasEnded = error.code === 'UNAUTHORIZED' || error.code === 'CLOSED';
    if (hasEnded) return;
    warn(`${printable(error.reply.message)}; still trying${adviceFor(target, error.code)}`);
  });
}

/** A data directory, and the nodes that are running in it. There is at least one. */
type LocalNodes = { readonly data: string; readonly nodes: readonly RunningNodeInfo[] };

/**
 * Returns the nodes that run in the directory of `--data`. Returns null without that option, or if
 * none runs and the configuration lists nodes, which may be on other hosts.
 *
 * @throws {TransportError} if there is no other way to find a node.
 */
export function findLocalNodes(args: ConnectionArgs): LocalNodes | null {
  const { data } = args.settings;
  if (data === undefined) return null;
  const nodes = findLiveNodes(data);
  if (nodes.length > 0) return { data, nodes };
  if (isConfigured(args, 'nodes')) return null;
  throw new TransportError(describeNoNode(data));
}

/** Like `findRunningNodes`, but leaves out the nodes that have crashed. */
export function findLiveNodes(data: string): readonly RunningNodeInfo[] {
  return findRunningNodes(data).filter(({ path }) => {
    try {
      return lockHolder(path) !== null;
    } catch (error) {
      // If the lock cannot be tested, the connection shows whether the node is running.
      if (error instanceof StorageError) return true;
      throw error;
    }
  });
}
