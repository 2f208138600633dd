/** Reads what a client needs from a node's directory. own-key.ts writes the key. */
import { join } from 'node:path';
import type { KeyPair } from '../../auth/curve.ts';
import { readSecretFile } from '../../auth/key-file.ts';
import { formatSecret, NO_SECRET } from '../../auth/secret.ts';
import { OWN_KEY_FILE } from './file-names.ts';
import type { RunningNodeInfo } from './nodes.ts';

/**
 * Returns the options with which a client connects to a node that it has found through its directory.
 *
 * @param secret the client's own secret, for a node that keeps no key on disk.
 * @throws {ConfigError} if the node's own key cannot be read.
 */
export function readCredentials(
  { path, access: { keys, serverKey, secretId } }: RunningNodeInfo,
  secret: string | undefined,
): { readonly keys?: string; readonly secret?: string } {
  if (serverKey) return { secret: formatSecret([{ pair: readOwnKey(path), serverKey }]) };
  if (keys) return { keys };
  if (secret === undefined) return { secret: NO_SECRET };
  // The other members of an open node may be closed already.
  return { secret: secretId ? secret : `${NO_SECRET},${secret}` };
}

/**
 * Reads the key that a node has generated. Permissions are not checked, because the data next to the
 * file has the same ones, and some volumes give every file the same mode.
 *
 * @throws {ConfigError} if the file cannot be read.
 */
export function readOwnKey(root: string): KeyPair {
  const { publicKey, secretKey } = readSecretFile(join(root, OWN_KEY_FILE), { isTrusted: true });
  return { publicKey, secretKey };
}
