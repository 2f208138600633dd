import { join, resolve } from 'node:path';
import type { KeyPair } from '../../auth/curve.ts';
import { parseClusterSecret } from '../../auth/secret.ts';
import { OWN_KEY_FILE } from '../../storage/data-dir/file-names.ts';
import type { EndpointsRecord } from '../../storage/data-dir/nodes.ts';
import { type GivenAccess, nodeCredentials } from './node-credentials.ts';

export type AccessRecord = Pick<EndpointsRecord, 'credentials' | 'serverKey' | 'needsSecret'>;

/**
 * Returns what the directory `root` tells clients about its node's authentication. A secret that the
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
  if (ownKey === null) return { credentials: {}, needsSecret: true };
  return { credentials: { keys: join(root, OWN_KEY_FILE) }, serverKey: listening.publicKey };
}
