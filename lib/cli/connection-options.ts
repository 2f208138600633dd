import { accessSync, constants } from 'node:fs';
import { join } from 'node:path';
import type { Config } from '../../config/schema.ts';
import { checkEndpoints } from '../client/options.ts';
import { isTimeout, TIMEOUT_RANGE } from '../client/request.ts';
import { refuse } from '../util/config-errors.ts';
import { type Arguments, configOf } from './arguments.ts';

/** What `--endpoints` lists, or `RAFTMQ_ENDPOINTS` for clients, else that port of every node. */
export function endpointsOf(given: Arguments, port: 'client' | 'events'): readonly string[] {
  const listed = given.options['endpoints'] ?? (port === 'client' ? namedEndpoints() : undefined);
  if (listed === undefined) return configOf(given).nodes.map((node) => node[port]);
  return checkEndpoints(listed.split(',').map((endpoint) => endpoint.trim()));
}

function namedEndpoints(): string | undefined {
  return process.env['RAFTMQ_ENDPOINTS'] || undefined;
}

/** `--keys`, `RAFTMQ_KEYS`, or the key of the cluster itself where the settings name its directory. */
export function accessOf(given: Arguments): { readonly keys?: string; readonly plain?: boolean } {
  const { keys = process.env['RAFTMQ_KEYS'], plain, endpoints } = given.options;
  if (keys) return { keys, plain: plain !== undefined };
  if (plain !== undefined) refuse('--plain: only beside --keys FILE');
  // whoever names the nodes needs no settings
  const isNamed =
    (endpoints ?? namedEndpoints()) !== undefined && given.settings['access.keys'] === undefined;
  return isNamed ? {} : accessOfNode(configOf(given));
}

/** As whoever runs a node comes in to others: with the key of the cluster, if it has one. */
export function accessOfNode({ access }: Pick<Config, 'access'>): ReturnType<typeof accessOf> {
  if (access.keys === '') return {};
  const keys = join(access.keys, 'cluster.key_secret');
  try {
    accessSync(keys, constants.R_OK);
  } catch (reason) {
    // whatever else is wrong with it is told where it is read
    if ((reason as NodeJS.ErrnoException).code === 'EACCES') {
      const remedy = 'come in with a key of your own, --keys NAME.key_secret';
      refuse(`${keys} is for the nodes, and this user may not read it: ${remedy}`);
    }
  }
  return { keys, plain: access.plain !== 'never' };
}

export function timeoutOf({ options }: Arguments): { readonly timeoutMs?: number } {
  const { timeout } = options;
  if (timeout === undefined) return {};
  if (isTimeout(Number(timeout))) return { timeoutMs: Number(timeout) };
  refuse(`--timeout ${timeout}: it must be ${TIMEOUT_RANGE}`);
}
