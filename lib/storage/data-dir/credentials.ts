import { formatSecret, NO_SECRET } from '../../auth/secret.ts';
import type { RunningNodeInfo } from './nodes.ts';
import { readOwnKey } from './own-key.ts';

/**
 * Returns the options with which a client connects to a node that it has found through its directory.
 *
 * @param secret the client's own secret, for a node that keeps no key on disk.
 * @throws {ConfigError} if the node's own key cannot be read.
 */
export function readCredentials(
  { path, access: { keys, serverKey, needsSecret } }: RunningNodeInfo,
  secret: string | undefined,
): { readonly keys?: string; readonly secret?: string } {
  if (serverKey) return { secret: formatSecret([{ pair: readOwnKey(path), serverKey }]) };
  if (keys) return { keys };
  if (secret === undefined) return { secret: NO_SECRET };
  // The other members of an open node may be closed already.
  return { secret: needsSecret ? secret : `${NO_SECRET},${secret}` };
}
