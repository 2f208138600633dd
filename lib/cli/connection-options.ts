import { accessSync, constants } from 'node:fs';
import { join } from 'node:path';
import type { Config } from '../../config/schema.ts';
import { checkEndpoints } from '../client/options.ts';
import { isTimeout, TIMEOUT_RANGE } from '../client/request.ts';
import { throwConfigError } from '../util/config-errors.ts';
import { type ParsedArgs, resolveConfig } from './arguments.ts';

/** What `--endpoints` lists, or `RAFTMQ_ENDPOINTS` for clients, else that port of every node. */
export function resolveEndpoints(args: ParsedArgs, port: 'client' | 'events'): readonly string[] {
  const listed =
    args.options['endpoints'] ?? (port === 'client' ? endpointsFromEnvironment() : undefined);
  if (listed === undefined) return resolveConfig(args).nodes.map((node) => node[port]);
  return checkEndpoints(listed.split(',').map((endpoint) => endpoint.trim()));
}

function endpointsFromEnvironment(): string | undefined {
  return process.env['RAFTMQ_ENDPOINTS'] || undefined;
}

/** `--keys`, `RAFTMQ_KEYS`, or the key of the cluster itself where the settings name its directory. */
export function resolveCredentials(args: ParsedArgs): {
  readonly keys?: string;
  readonly plain?: boolean;
} {
  const { keys = process.env['RAFTMQ_KEYS'], plain, endpoints } = args.options;
  if (keys) return { keys, plain: plain !== undefined };
  if (plain !== undefined) throwConfigError('--plain: only beside --keys FILE');
  // whoever names the nodes needs no settings
  const skipsConfig =
    (endpoints ?? endpointsFromEnvironment()) !== undefined &&
    args.settings['access.keys'] === undefined;
  return skipsConfig ? {} : nodeCredentials(resolveConfig(args));
}

/** As whoever runs a node comes in to others: with the key of the cluster, if it has one. */
export function nodeCredentials({
  access,
}: Pick<Config, 'access'>): ReturnType<typeof resolveCredentials> {
  if (access.keys === '') return {};
  const keys = join(access.keys, 'cluster.key_secret');
  try {
    accessSync(keys, constants.R_OK);
  } catch (reason) {
    // whatever else is wrong with it is told where it is read
    if ((reason as NodeJS.ErrnoException).code === 'EACCES') {
      const remedy = 'come in with a key of your own, --keys NAME.key_secret';
      throwConfigError(`${keys} is for the nodes, and this user may not read it: ${remedy}`);
    }
  }
  return { keys, plain: access.plain !== 'never' };
}

export function parseTimeout({ options }: ParsedArgs): { readonly timeoutMs?: number } {
  const { timeout } = options;
  if (timeout === undefined) return {};
  if (isTimeout(Number(timeout))) return { timeoutMs: Number(timeout) };
  throwConfigError(`--timeout ${timeout}: it must be ${TIMEOUT_RANGE}`);
}
