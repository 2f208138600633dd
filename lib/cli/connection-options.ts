import { accessSync, constants } from 'node:fs';
import { join } from 'node:path';
import type { Config } from '../../config/schema.ts';
import { checkEndpoints } from '../client/options.ts';
import { isTimeout, TIMEOUT_RANGE } from '../client/request.ts';
import { throwConfigError } from '../util/config-errors.ts';
import { ConfigError } from '../util/errors.ts';
import { type ParsedArgs, resolveConfig } from './arguments.ts';

/**
 * Returns the endpoints to connect to: `--endpoints`, then `RAFTMQ_ENDPOINTS` (client port only),
 * then the given port of every configured node.
 */
export function resolveEndpoints(args: ParsedArgs, port: 'client' | 'events'): readonly string[] {
  const endpointList =
    args.options['endpoints'] ?? (port === 'client' ? endpointsFromEnvironment() : undefined);
  if (endpointList === undefined) return resolveConfig(args).nodes.map((node) => node[port]);
  return checkEndpoints(endpointList.split(',').map((endpoint) => endpoint.trim()));
}

function endpointsFromEnvironment(): string | undefined {
  return process.env['RAFTMQ_ENDPOINTS'] || undefined;
}

/**
 * Returns the credentials to connect with: `--keys`, then `RAFTMQ_KEYS`, then the cluster key if
 * `access.keys` is set.
 */
export function resolveCredentials(args: ParsedArgs): {
  readonly keys?: string;
  readonly plain?: boolean;
} {
  const { keys = process.env['RAFTMQ_KEYS'], plain, endpoints } = args.options;
  if (keys) return { keys, plain: plain !== undefined };
  if (plain !== undefined) throwConfigError('--plain requires --keys FILE');
  const hasEndpoints = (endpoints ?? endpointsFromEnvironment()) !== undefined;
  if (!hasEndpoints || args.settings['access.keys'] !== undefined) {
    return nodeCredentials(resolveConfig(args));
  }
  // With explicit endpoints, the configuration provides only keys, so it need not be valid.
  if (args.configFile === null && !process.env['RAFTMQ_ACCESS__KEYS']) return {};
  const config = resolveConfigOrNull(args);
  return config ? nodeCredentials(config) : {};
}

function resolveConfigOrNull(args: ParsedArgs): Config | null {
  try {
    return resolveConfig(args);
  } catch (reason) {
    if (reason instanceof ConfigError) return null;
    throw reason;
  }
}

/** Returns the credentials that a node uses: the cluster key, if `access.keys` is set. */
export function nodeCredentials({
  access,
}: Pick<Config, 'access'>): ReturnType<typeof resolveCredentials> {
  if (access.keys === '') return {};
  const keys = join(access.keys, 'cluster.key_secret');
  try {
    accessSync(keys, constants.R_OK);
  } catch (reason) {
    // Other errors are reported when the client reads the file.
    if ((reason as NodeJS.ErrnoException).code === 'EACCES') {
      const remedy = 'use your own client key with --keys NAME.key_secret';
      throwConfigError(`cannot read the cluster key ${keys}: permission denied; ${remedy}`);
    }
  }
  return { keys, plain: access.plain !== 'never' };
}

export function parseTimeout({ options }: ParsedArgs): { readonly timeoutMs?: number } {
  const { timeout } = options;
  if (timeout === undefined) return {};
  if (isTimeout(Number(timeout))) return { timeoutMs: Number(timeout) };
  throwConfigError(`--timeout ${timeout}: expected ${TIMEOUT_RANGE}`);
}
