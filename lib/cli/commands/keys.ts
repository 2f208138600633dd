import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import {
  addClient,
  createClusterKeys,
  removeKeys,
  switchClusterKeys,
} from '../../auth/edit-keys.ts';
import { readKeyFile, shellQuote } from '../../auth/key-file.ts';
import {
  CLUSTER_KEY_NAME,
  computeKeyringDigest,
  ROTATION_KEY_NAMES,
  readKeyring,
} from '../../auth/keyring.ts';
import { connect, RaftmqError } from '../../client/client.ts';
import { ROLES, type Role } from '../../protocol/client/operations.ts';
import { refuse } from '../../util/config-errors.ts';
import { suggestion } from '../../util/suggest.ts';
import { type Arguments, configOf } from '../arguments.ts';
import { accessOfNode, endpointsOf } from '../connection-options.ts';
import { say, table } from '../terminal.ts';

/** Where keys are made if `access.keys` names no directory yet. */
const DIRECTORY = 'keys';

/** It works on files only: nodes look at theirs every other second. */
export async function run(given: Arguments): Promise<number> {
  const [action = '', ...names] = given.words;
  const act = Object.hasOwn(ACTIONS, action) ? ACTIONS[action] : undefined;
  if (act === undefined) {
    const hint = suggestion(action, Object.keys(ACTIONS));
    refuse(action === '' ? `keys: what? ${hint}` : `keys ${action}: ${hint}`);
  }
  const { access } = configOf(given);
  const named = access.keys;
  const asked = { directory: named || DIRECTORY, isNamed: named !== '', names, given };
  try {
    for (const line of act(asked)) say(line);
  } catch (reason) {
    // A system error already names the operation and the path.
    if (reason instanceof Error && 'syscall' in reason)
      refuse(`keys ${action} failed: ${reason.message}`);
    throw reason;
  }
  if (action !== 'list' || given.options['endpoints'] === undefined) return 0;
  const own = { ...access, keys: named || DIRECTORY };
  return await compare(endpointsOf(given, 'client'), own);
}

/** @returns 1 unless all nodes go by the same keys as the directory. */
async function compare(endpoints: readonly string[], access: Config['access']): Promise<number> {
  const digest = computeKeyringDigest(readKeyring(access.keys));
  const ask = async (endpoint: string): Promise<string | null> => {
    await using client = connect({
      endpoints: [endpoint],
      follow: false,
      session: false,
      ...accessOfNode({ access }),
    });
    try {
      const { keys } = await client.status();
      return keys === digest ? null : `other keys: copy ${access.keys} there`;
    } catch (reason) {
      if (reason instanceof RaftmqError) return reason.message;
      throw reason;
    }
  };
  const found = await Promise.all(endpoints.map(ask));
  for (const [place, problem] of found.entries()) {
    say(`${endpoints[place]}  ${problem ?? 'has these keys'}`);
  }
  return found.every((problem) => problem === null) ? 0 : 1;
}

type Asked = {
  readonly directory: string;
  readonly isNamed: boolean;
  readonly names: readonly string[];
  readonly given: Arguments;
};

const ACTIONS: Readonly<Record<string, (asked: Asked) => readonly string[]>> = {
  new: ({ directory, isNamed, names, given }) => {
    only(names, 0, 'keys new');
    const isNext = given.options['next'] !== undefined;
    const files = createClusterKeys(directory, isNext ? 'next' : CLUSTER_KEY_NAME);
    if (isNext) {
      return [
        ...files,
        'Copy both to all nodes, and next.key to all clients, beside their keys. Then: raftmq keys switch',
      ];
    }
    const setting = isNamed ? 'access.keys' : `--access.keys ${shellQuote(directory)}`;
    return [
      ...files,
      `Copy ${directory} to every node, and start each with ${setting}. Whoever has cluster.key_secret is a node.`,
    ];
  },
  add: ({ directory, names, given }) => {
    const name = only(names, 1, 'keys add NAME --role ROLE');
    const publicFile = given.options['public'] ?? null;
    const files = addClient(directory, name, roleOf(given), { publicFile, outputDirectory: '.' });
    const own = publicFile === null ? [`${name}.key_secret is for ${name} alone.`] : [];
    return [...files, ...own, `${EVERYWHERE} then ${name} may come in, without a restart.`];
  },
  remove: ({ directory, names }) => {
    const name = only(names, 1, 'keys remove NAME');
    const files = removeKeys(directory, name);
    return [
      ...files.map((file) => `${file} is gone`),
      'Remove it on every node: from then on it opens nothing there, on old connections too.',
    ];
  },
  list: ({ directory, names, given }) => {
    only(names, 0, 'keys list');
    const keys = keysIn(directory);
    if (given.options['json'] !== undefined) return keys.map((key) => JSON.stringify(key));
    return table(keys.map(({ name, role, key }) => [name, role.padEnd(5), key]));
  },
  switch: ({ directory, names }) => {
    only(names, 0, 'keys switch');
    switchClusterKeys(directory);
    return [
      `next.key_secret is cluster.key_secret now, and that is previous.key_secret.`,
      `Copy ${directory} to all nodes, and restart them one after the other. Then: raftmq keys remove previous`,
    ];
  },
};

const EVERYWHERE = 'Copy the first to the same place on every node:';

function keysIn(directory: string) {
  const { cluster, clients } = readKeyring(directory);
  const others = ROTATION_KEY_NAMES.map((name) => ({
    name,
    path: join(directory, `${name}.key_secret`),
  }))
    .filter(({ path }) => existsSync(path))
    .map(({ name, path }) => ({ name, role: 'node', key: readKeyFile(path).publicKey }));
  return [
    { name: CLUSTER_KEY_NAME, role: 'node', key: cluster.publicKey },
    ...others,
    ...[...clients].map(([key, { name, role }]) => ({ name, role, key })),
  ];
}

function only(names: readonly string[], count: 0 | 1, usage: string): string {
  const [name = ''] = names;
  if (names.length === count) return name;
  const what = names.length > count ? `${JSON.stringify(names[count])} is too much` : 'whose key?';
  refuse(`${what}; usage: raftmq ${usage}`);
}

function roleOf({ options }: Arguments): Role {
  const role = ROLES.find((known) => known === options['role']);
  if (role !== undefined) return role;
  const found = options['role'] === undefined ? 'is missing' : `${options['role']}: no such role`;
  refuse(`--role ${found}: read (and watch), write (and read), or admin (everything, members too)`);
}
