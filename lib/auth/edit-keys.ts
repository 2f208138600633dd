import { constants, copyFileSync, existsSync, mkdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import type { Role } from '../protocol/client/operations.ts';
import { throwConfigError, throwConfigErrorIf } from '../util/config-errors.ts';
import { generateKeyPair, type KeyPair } from './curve.ts';
import { readKeyFile, writeKeyFile } from './key-file.ts';
import { removeKeyFile } from './key-removal.ts';
import {
  CLIENTS_DIRECTORY,
  CLUSTER_KEY_NAME,
  ROTATION_KEY_NAMES,
  readClientFile,
  readClients,
  validateKeyName,
} from './keyring.ts';

/** Creates a cluster key pair, and the directory if necessary. Returns the paths of the files. */
export function createClusterKeys(
  directory: string,
  name: typeof CLUSTER_KEY_NAME | 'next',
): string[] {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const path = join(directory, name);
  const pair = generateKeyPair();
  const metadata = { name: CLUSTER_KEY_NAME };
  const files = [`${path}.key_secret`, `${path}.key`] as const;
  if (name === 'next' && isNextKeyInUse(directory)) removeKeys(directory, name);
  const existing = files.find((file) => existsSync(file));
  const hint =
    name === CLUSTER_KEY_NAME
      ? '; to rotate the cluster key, run raftmq keys new --next'
      : '; continue that rotation, or abandon it with raftmq keys remove next';
  throwConfigErrorIf(!!existing && `${existing} already exists and was not overwritten${hint}`);
  // The file includes server-key because a node also connects to other nodes as a client.
  writeKeyFile(
    files[0],
    { ...pair, metadata: { ...metadata, 'server-key': pair.publicKey } },
    'Keep this file secret: it identifies a node and grants full access to the cluster.',
  );
  writeKeyFile(files[1], { ...pair, secretKey: null, metadata });
  return [...files];
}

/** Copying a directory after its switch leaves `next` behind in the target, where it is the cluster key. */
function isNextKeyInUse(directory: string): boolean {
  const [next, current] = ['next', CLUSTER_KEY_NAME].map((name) => {
    const path = join(directory, `${name}.key_secret`);
    return existsSync(path) ? readKeyFile(path).publicKey : null;
  });
  return next !== null && next === current;
}

/**
 * Authorizes a client, and returns the paths of the files written. If `publicFile` is given, the
 * client's public key is read from it. Otherwise a new key pair is written to `outputDirectory`.
 */
export function addClient(
  directory: string,
  name: string,
  role: Role,
  {
    publicFile,
    outputDirectory,
  }: { readonly publicFile: string | null; readonly outputDirectory: string },
): string[] {
  throwConfigErrorIf(validateKeyName(name));
  const publicPath = join(directory, CLIENTS_DIRECTORY, `${name}.key`);
  const secretPath = join(outputDirectory, `${name}.key_secret`);
  const serverKey = readClusterPublicKey(directory);
  if (existsSync(publicPath)) {
    const { role: existingRole } = readClientFile(publicPath);
    throwConfigError(
      `${publicPath} already exists with role ${existingRole}: edit the role in that file, ` +
        `or first run raftmq keys remove ${name}`,
    );
  }
  const generatedPair: KeyPair | null = publicFile === null ? generateKeyPair() : null;
  const publicKey = generatedPair?.publicKey ?? readKeyFile(publicFile as string).publicKey;
  const other = readClients(directory).get(publicKey);
  if (other)
    throwConfigError(
      `${publicFile} contains the key of ${other.name}, which is already authorized`,
    );
  const metadata = { name, role };
  if (generatedPair !== null) {
    const comment = `This file authenticates the client ${name}. server-key is the cluster's public key.`;
    writeKeyFile(
      secretPath,
      { ...generatedPair, metadata: { ...metadata, 'server-key': serverKey } },
      comment,
    );
  }
  mkdirSync(join(directory, CLIENTS_DIRECTORY), { recursive: true, mode: 0o700 });
  writeKeyFile(publicPath, { publicKey, secretKey: null, metadata });
  return generatedPair === null ? [publicPath] : [publicPath, secretPath];
}

function readClusterPublicKey(directory: string): string {
  const files = ['key', 'key_secret'].map((extension) =>
    join(directory, `${CLUSTER_KEY_NAME}.${extension}`),
  );
  const file = files.find((path) => existsSync(path));
  if (file !== undefined) return readKeyFile(file).publicKey;
  return throwConfigError(
    `no cluster key found in ${directory}: run raftmq keys new to create one`,
  );
}

/** Removes a client's key, or the `next` or `previous` cluster key. Returns the deleted paths. */
export function removeKeys(directory: string, name: string): string[] {
  const isRotationKey = ROTATION_KEY_NAMES.some((rotationName) => rotationName === name);
  throwConfigErrorIf(!isRotationKey && validateKeyName(name));
  const paths = isRotationKey
    ? [join(directory, `${name}.key_secret`), join(directory, `${name}.key`)]
    : [join(directory, CLIENTS_DIRECTORY, `${name}.key`)];
  const existing = paths.filter((path) => existsSync(path));
  const notFoundMessage = `no key named ${name} in ${directory}: run raftmq keys list to see the keys`;
  throwConfigErrorIf(existing.length === 0 && notFoundMessage);
  for (const path of existing) removeKeyFile(path);
  return existing;
}

/**
 * Makes the `next` key the cluster key, and keeps the old one as `previous`. Each node starts
 * listening with the new key when it restarts. Running nodes poll the directory, so the cluster key
 * is replaced atomically and is never missing.
 */
export function switchClusterKeys(directory: string): void {
  const path = (name: string, extension: string): string => join(directory, `${name}.${extension}`);
  const notFoundMessage = `no next key found in ${directory}: run raftmq keys new --next to create one`;
  throwConfigErrorIf(!existsSync(path('next', 'key_secret')) && notFoundMessage);
  const previous = path('previous', 'key_secret');
  const remedy = 'when no node needs it any longer, run raftmq keys remove previous';
  throwConfigErrorIf(existsSync(previous) && `${previous} still exists: ${remedy}`);
  throwConfigErrorIf(
    isNextKeyInUse(directory) &&
      `the next key in ${directory} is already the cluster key: run raftmq keys new --next to create another`,
  );
  for (const extension of ['key_secret', 'key']) {
    if (!existsSync(path('next', extension))) continue;
    if (existsSync(path(CLUSTER_KEY_NAME, extension)))
      copyFileSync(
        path(CLUSTER_KEY_NAME, extension),
        path('previous', extension),
        constants.COPYFILE_EXCL,
      );
    renameSync(path('next', extension), path(CLUSTER_KEY_NAME, extension));
  }
}
