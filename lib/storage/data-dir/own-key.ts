/**
 * The key that an embedded node without `members` keeps in its directory, so that only those who can
 * read the directory can connect. The file has the name and format of the one in `access.keys`,
 * through which processes of the previous release use a shared node and take it over.
 */
import { closeSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateKeyPair, type KeyPair } from '../../auth/curve.ts';
import { formatKeyFile } from '../../auth/key-file.ts';
import { attempt } from '../../util/attempt.ts';
import { storageError } from '../fs/node-disk.ts';
import { readOwnKey } from './credentials.ts';
import { OWN_KEY_FILE } from './file-names.ts';
import { openForOwner } from './owner.ts';

/**
 * Returns the key of the locked directory `root`. It is replaced if it is damaged, or if other users
 * may have read it. No data depends on it, so it is not synced.
 *
 * @throws {StorageError} if it cannot be written.
 */
export function ensureOwnKey(root: string): KeyPair {
  const path = join(root, OWN_KEY_FILE);
  const stored = attempt(() => ((statSync(path).mode & 0o077) === 0 ? readOwnKey(root) : null));
  if (stored) return stored;
  const pair = generateKeyPair();
  const metadata = { name: 'cluster', 'server-key': pair.publicKey };
  try {
    rmSync(path, { force: true });
    const fd = openForOwner(root, OWN_KEY_FILE);
    using _file = { [Symbol.dispose]: (): void => closeSync(fd) };
    writeFileSync(fd, formatKeyFile({ ...pair, metadata }, 'It grants full access to this node.'));
  } catch (error) {
    throw storageError('write', path, error);
  }
  return pair;
}
