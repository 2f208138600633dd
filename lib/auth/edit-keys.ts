import { constants, copyFileSync, existsSync, mkdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Role } from '../protocol/client/operations.ts';
import { refuse, refuseIf } from '../util/config-errors.ts';
import { type KeyPair, newKeyPair } from './curve.ts';
import { readKeyFile, writeKeyFile } from './key-file.ts';
import { CLIENTS, CLUSTER, clientNames, nameProblem, OTHERS, readClient } from './keyring.ts';

/** Makes a pair for the cluster, and the directory if there is none. @returns the files. */
export function makeClusterKeys(directory: string, name: typeof CLUSTER | 'next'): string[] {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const path = join(directory, name);
  const pair = newKeyPair();
  const metadata = { name: CLUSTER };
  const files = [`${path}.key_secret`, `${path}.key`] as const;
  const found = files.find((file) => existsSync(file));
  const another = name === CLUSTER ? '; for another one: raftmq keys new --next' : '';
  refuseIf(!!found && `${found} is there already, and is left as it is${another}`);
  // a node is a client of others, too
  writeKeyFile(
    files[0],
    { ...pair, metadata: { ...metadata, 'server-key': pair.publicKey } },
    'Whoever has this file is a node of the cluster, and may do everything.',
  );
  writeKeyFile(files[1], { ...pair, secretKey: null, metadata });
  return [...files];
}

/** Lets a client in, with the key that it has made itself, or else with a new one, which is written to `here`. */
export function addClient(
  directory: string,
  name: string,
  role: Role,
  { publicFile, here }: { readonly publicFile: string | null; readonly here: string },
): string[] {
  refuseIf(nameProblem(name));
  const known = join(directory, CLIENTS, `${name}.key`);
  const own = join(here, `${name}.key_secret`);
  const serverKey = clusterKey(directory);
  if (existsSync(known)) {
    const { role: before } = readClient(known);
    refuse(
      `${known} is there already, with the role ${before}: write another role into it, or take it away first: raftmq keys remove ${name}`,
    );
  }
  const made: KeyPair | null = publicFile === null ? newKeyPair() : null;
  const publicKey = made?.publicKey ?? readKeyFile(publicFile as string).publicKey;
  for (const other of clientNames(directory)) {
    const isSame = readClient(join(directory, CLIENTS, `${other}.key`)).publicKey === publicKey;
    refuseIf(isSame && `${publicFile} holds the key of ${other}, who may come in already`);
  }
  const metadata = { name, role };
  if (made !== null) {
    const what = `Whoever has this file comes in as ${name}. server-key is the public key of the cluster.`;
    writeKeyFile(own, { ...made, metadata: { ...metadata, 'server-key': serverKey } }, what);
  }
  mkdirSync(join(directory, CLIENTS), { recursive: true, mode: 0o700 });
  writeKeyFile(known, { publicKey, secretKey: null, metadata });
  return made === null ? [known] : [known, own];
}

function clusterKey(directory: string): string {
  const files = ['key', 'key_secret'].map((ending) => join(directory, `${CLUSTER}.${ending}`));
  const file = files.find((path) => existsSync(path));
  if (file !== undefined) return readKeyFile(file).publicKey;
  return refuse(`there is no key of the cluster in ${directory} yet: raftmq keys new`);
}

/** Takes a client's key away, or a key of the cluster that is not in use. */
export function removeKeys(directory: string, name: string): string[] {
  const isOther = OTHERS.some((other) => other === name);
  refuseIf(!isOther && nameProblem(name));
  const paths = isOther
    ? [join(directory, `${name}.key_secret`), join(directory, `${name}.key`)]
    : [join(directory, CLIENTS, `${name}.key`)];
  const found = paths.filter((path) => existsSync(path));
  const missing = `there is no key called ${name} in ${directory}; raftmq keys list shows them`;
  refuseIf(found.length === 0 && missing);
  for (const path of found) rmSync(path);
  return found;
}

/** Nodes listen with the next key from their next start on. There is a key at any moment: they may be looking. */
export function switchClusterKeys(directory: string): void {
  const path = (name: string, ending: string): string => join(directory, `${name}.${ending}`);
  const missing = `there is no next key in ${directory}: raftmq keys new --next makes one`;
  refuseIf(!existsSync(path('next', 'key_secret')) && missing);
  const previous = path('previous', 'key_secret');
  const remedy = 'once no node needs it, raftmq keys remove previous';
  refuseIf(existsSync(previous) && `${previous} is still there: ${remedy}`);
  for (const ending of ['key_secret', 'key']) {
    if (!existsSync(path('next', ending))) continue;
    if (existsSync(path(CLUSTER, ending)))
      copyFileSync(path(CLUSTER, ending), path('previous', ending), constants.COPYFILE_EXCL);
    renameSync(path('next', ending), path(CLUSTER, ending));
  }
}
