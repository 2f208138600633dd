import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Role } from '../protocol/client/operations.ts';
import { throwConfigError, throwConfigErrorIf } from '../util/config-errors.ts';
import { generateKeyPair, type KeyPair } from './curve.ts';
import { readKeyFile, writeKeyFile } from './key-file.ts';
import { removeKeyFile } from './key-removal.ts';
import {
  CLIENTS_DIRECTORY,
  CLUSTER_KEY_NAME,
  readClientFile,
  readClients,
  validateKeyName,
} from './keyring.ts';

/**
 * Creates the files of the cluster key, and the directory if necessary. Returns their paths.
 *
 * @param given the key pair of the cluster's secret, of which only the public key is written.
 */
export function createClusterKeys(directory: string, given: KeyPair | null = null): string[] {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const path = join(directory, CLUSTER_KEY_NAME);
  const pair = given ?? generateKeyPair();
  const metadata = { name: CLUSTER_KEY_NAME };
  const [secretPath, publicPath] = [`${path}.key_secret`, `${path}.key`];
  const existing = [secretPath, publicPath].find((file) => existsSync(file));
  const hint = 'to replace the cluster key, see docs/security.md#rotate-the-secret';
  throwConfigErrorIf(!!existing && `${existing} already exists and was not overwritten; ${hint}`);
  // The file includes server-key because a node also connects to other nodes as a client.
  if (given === null)
    writeKeyFile(
      secretPath,
      { ...pair, metadata: { ...metadata, 'server-key': pair.publicKey } },
      'Keep this file secret: it identifies a node and grants full access to the cluster.',
    );
  writeKeyFile(publicPath, { ...pair, secretKey: null, metadata });
  return given === null ? [secretPath, publicPath] : [publicPath];
}

type ClientFiles = {
  readonly publicFile: string | null;
  readonly outputDirectory: string;
  /** The cluster's public key. If omitted, it is read from the directory. */
  readonly serverKey?: string | undefined;
};

/**
 * Authorizes a client, and returns the paths of the files written. If `publicFile` is given, the
 * client's public key is read from it. Otherwise a new key pair is written to `outputDirectory`.
 */
export function addClient(
  directory: string,
  name: string,
  role: Role,
  { publicFile, outputDirectory, serverKey = readClusterPublicKey(directory) }: ClientFiles,
): string[] {
  throwConfigErrorIf(validateKeyName(name));
  const publicPath = join(directory, CLIENTS_DIRECTORY, `${name}.key`);
  const secretPath = join(outputDirectory, `${name}.key_secret`);
  if (existsSync(publicPath)) {
    const { role: existingRole } = readClientFile(publicPath);
    throwConfigError(
      `${publicPath} already exists with role ${existingRole}: edit the role in that file, ` +
        `or first run raftmq keys remove ${name}`,
    );
  }
  const generatedPair = publicFile === null ? generateKeyPair() : null;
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
    `no cluster key found in ${directory}: set RAFTMQ_SECRET, or run raftmq keys new to create one`,
  );
}

/** Removes a client's key. Returns the deleted path. */
export function removeKey(directory: string, name: string): string {
  throwConfigErrorIf(validateKeyName(name));
  const path = join(directory, CLIENTS_DIRECTORY, `${name}.key`);
  const notFoundMessage = `no key named ${name} in ${directory}: run raftmq keys list to see the keys`;
  throwConfigErrorIf(!existsSync(path) && notFoundMessage);
  removeKeyFile(path);
  return path;
}
