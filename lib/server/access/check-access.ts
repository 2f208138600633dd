/** Keeps a node from starting without authentication if other hosts can reach it, or if it had a secret. */
import { resolve } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import { listClusterKeys, loadKeyring } from '../../auth/keyring.ts';
import { SECRET_VARIABLE } from '../../auth/secret.ts';
import type { Endpoints } from '../../storage/data-dir/identity.ts';
import { readStoredNode } from '../../storage/data-dir/nodes.ts';
import { PORTS } from '../../transport/ports.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { isLoopback, replaceHost } from '../../util/endpoint.ts';
import { readRequiredSecret } from './local-access.ts';
import type { GivenAccess } from './node-credentials.ts';

type CheckedNode = GivenAccess & {
  readonly config: Config;
  readonly id: number;
  readonly listens?: Endpoints | null | undefined;
  /** See `EmbeddedOptions`. With `data`, the only member of a cluster has a key of its own. */
  readonly addressesFrom?: string;
};

/**
 * Checks a node before it touches its data. If only its log or its cluster knows its endpoints, the
 * node also calls `checkNotExposed` before it listens.
 *
 * @throws {ConfigError} if its secret or keys are unusable, or it needs them and has none.
 */
export function checkAccess(node: CheckedNode): void {
  const { config, id, listens, secret, addressesFrom } = node;
  const listed = listClusterKeys(secret);
  if (config.access.keys) loadKeyring(config.access.keys, listed);
  const path = resolve(config.data, `${id}`);
  const identity = readStoredNode(path, id)?.identity;
  const members = Array.isArray(identity?.members) ? identity.members : [];
  const stored = identity?.listens ?? members.find((it) => it?.id === id);
  if (addressesFrom !== 'data')
    checkNotExposed(node, listens ?? config.nodes.find((it) => it.id === id) ?? stored);
  else if (members.length > 1) checkNotExposed(node, stored);
  checkStaysClosed(node, path);
}

/** A forgotten variable must not open a node to the other users of its host. */
export function checkStaysClosed({ config, secret }: GivenAccess, path: string): void {
  if (secret !== undefined || config.access.keys || readRequiredSecret(path) === undefined) return;
  throwConfigError(
    `the secret is missing: the node in ${path} required one when it last ran; set ${SECRET_VARIABLE} ` +
      '(or the option secret) to it, or to none to open the node',
  );
}

/**
 * Names are not resolved, because a name may lead elsewhere by the time of the bind. An advertised
 * address counts even if `listen.host` is on loopback, because something then forwards it.
 *
 * @throws {ConfigError} if the node has neither a secret nor keys, and an address that is not on loopback.
 */
export function checkNotExposed(
  { config, id, secret }: CheckedNode,
  endpoints: Endpoints | undefined,
): void {
  if (secret !== undefined || config.access.keys) return;
  const exposed = PORTS.flatMap((port) => endpoints?.[port] ?? [])
    .flatMap((endpoint) => [endpoint, replaceHost(endpoint, config.listen.host)])
    .find((endpoint) => !isLoopback(endpoint.replace(/^tcp:\/\/|:\d+$/g, '')));
  if (exposed === undefined) return;
  throwConfigError(
    `node ${id} has no secret, and other hosts could read and write all data through ${exposed}. ` +
      `Create one with raftmq secret, and set ${SECRET_VARIABLE} to it for every node and client. ` +
      `To close a running cluster node by node, start with ${SECRET_VARIABLE}=none,SECRET ` +
      `(docs/security.md#close-an-open-cluster). ${SECRET_VARIABLE}=none keeps it open to anyone`,
  );
}
