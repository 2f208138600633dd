import { join, resolve } from 'node:path';
import type { KeyPair } from '../../auth/curve.ts';
import { parseClusterSecret } from '../../auth/secret.ts';
import { ENDPOINTS_FILE, OWN_KEY_FILE } from '../../storage/data-dir/file-names.ts';
import { type EndpointsRecord, readObject } from '../../storage/data-dir/nodes.ts';
import { type GivenAccess, nodeCredentials } from './node-credentials.ts';

export type AccessRecord = Pick<EndpointsRecord, 'credentials' | 'serverKey' | 'secretId'>;

/**
 * Returns what the directory `root` records about its node's authentication. A secret that the
 * node was given is never part of it, because copies of a directory outlive their purpose.
 *
 * @param ownKey the key in that directory, if the node accepts it.
 */
export function describeAccess(
  given: GivenAccess,
  root: string,
  ownKey: KeyPair | null,
): AccessRecord {
  const { keys } = nodeCredentials(given);
  if (keys !== undefined) return { credentials: { keys: resolve(keys) } };
  const [listening] = given.secret === undefined ? [ownKey] : parseClusterSecret(given.secret);
  if (!listening) return { credentials: {} };
  const required = given.secret === undefined ? {} : { secretId: listening.publicKey };
  if (ownKey === null) return { credentials: {}, ...required };
  const credentials = { keys: join(root, OWN_KEY_FILE) };
  return { credentials, serverKey: listening.publicKey, ...required };
}

/**
 * Returns the public key of the secret that alone closed the node in `root` when it last ran, if any.
 * A copy of the directory counts too, because it has the same data.
 */
export function readRequiredSecret(root: string): string | undefined {
  const record = readObject<EndpointsRecord>(join(root, ENDPOINTS_FILE));
  return record?.serverKey ? undefined : record?.secretId;
}
