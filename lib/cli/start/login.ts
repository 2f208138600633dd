import { resolve } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import { loadKeyring } from '../../auth/keyring.ts';
import { findSecret, parseClusterSecret } from '../../auth/secret.ts';
import { toDashboardUrl } from '../../server/access/dashboard-auth.ts';
import { openRunLogin } from '../../storage/data-dir/run-login.ts';
import { formatInvocation } from '../settings.ts';
import type { StartPlan } from './plan.ts';

export type LoginLink = Disposable & { readonly url: string };

/**
 * Creates a link that logs in to the dashboard until it is disposed of. Returns null if none of the
 * run's nodes has a dashboard, or after a failure, which must not stop the cluster.
 *
 * @param started the nodes to prefer, because the others may still be loading or have failed.
 */
export function openLoginLink(
  config: Config,
  { starting }: StartPlan,
  started: ReadonlySet<number>,
  print: (text: string) => void,
): LoginLink | null {
  const nodes = config.nodes.filter(({ id, http }) => http !== undefined && starting.includes(id));
  const node = nodes.find(({ id }) => started.has(id)) ?? nodes[0];
  if (node?.http === undefined) return null;
  const data = resolve(config.data);
  try {
    const login = openRunLogin(data, findListeningKey(config));
    return { ...login, url: `${toDashboardUrl(node.http, node)}/#${login.token}` };
  } catch (error) {
    const command = formatInvocation('page', ['--data', data]);
    print(`cannot create a link to the dashboard (${(error as Error).message}); run: ${command}`);
    return null;
  }
}

/** Returns null if the nodes accept connections without a key. */
function findListeningKey({ access }: Config): string | null {
  const secret = findSecret();
  if (secret !== undefined) return parseClusterSecret(secret)[0]?.publicKey ?? null;
  return access.keys === '' ? null : loadKeyring(access.keys).keyring.cluster.publicKey;
}
