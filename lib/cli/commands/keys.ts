import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import {
  addClient,
  createClusterKeys,
  removeKeys,
  switchClusterKeys,
} from '../../auth/edit-keys.ts';
import { readKeyFile, shellQuote } from '../../auth/key-file.ts';
import { CLUSTER_KEY_NAME, ROTATION_KEY_NAMES, readKeyring } from '../../auth/keyring.ts';
import { RaftmqError } from '../../client/client.ts';
import { withoutTimeoutAdvice } from '../../client/common/request.ts';
import { ROLES, type Role } from '../../protocol/client/operations.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { suggestion } from '../../util/suggest.ts';
import { type ParsedArgs, resolveConfig } from '../arguments.ts';
import {
  connectToEndpoint,
  findLocalNodes,
  listEndpoints,
  nodeCredentials,
} from '../connection-options.ts';
import { describeKeyDifference } from '../key-difference.ts';
import { adaptCommands } from '../program.ts';
import { formatTable, printLine } from '../terminal.ts';

/** The key directory to use when `access.keys` is not set. */
const DEFAULT_DIRECTORY = 'keys';

/**
 * `raftmq keys`: manages the key directory. It changes only local files, which nodes reload every
 * two seconds.
 */
export async function run(args: ParsedArgs): Promise<number> {
  const [action = '', ...names] = args.positionals;
  const handler = Object.hasOwn(ACTIONS, action) ? ACTIONS[action] : undefined;
  if (handler === undefined) {
    const problem =
      action === '' ? 'no action specified' : `unknown action ${JSON.stringify(action)}`;
    throwConfigError(`keys: ${problem}; ${suggestion(action, Object.keys(ACTIONS))}`);
  }
  const { access } = resolveConfig(args);
  const nodes = action === 'list' ? findNodesToCompare(args) : null;
  const configuredDirectory = access.keys || (nodes?.directory ?? '');
  const directory = configuredDirectory || DEFAULT_DIRECTORY;
  const context = { directory, isConfigured: configuredDirectory !== '', names, args };
  try {
    for (const line of handler(context)) printLine(adaptCommands(line));
  } catch (reason) {
    // A system error already names the operation and the path.
    if (reason instanceof Error && 'syscall' in reason)
      throwConfigError(`keys ${action} failed: ${reason.message}`);
    throw reason;
  }
  if (nodes === null) return 0;
  return await compareWithNodes(nodes.endpoints, { ...access, keys: directory });
}

/** Returns the nodes that `--endpoints` or `--data` names, and their key directory if it is known. */
function findNodesToCompare(
  args: ParsedArgs,
): { readonly endpoints: readonly string[]; readonly directory?: string } | null {
  const endpoints = args.options['endpoints'] === undefined ? null : listEndpoints(args);
  if (endpoints !== null) return { endpoints };
  const nodes = findLocalNodes(args)?.nodes;
  if (nodes === undefined) return null;
  const keys = nodes[0]?.credentials.keys;
  return {
    endpoints: nodes.map(({ client }) => client),
    ...(keys && { directory: dirname(keys) }),
  };
}

/** Prints whether each node has the same keys as the local directory. Returns 1 unless all do. */
async function compareWithNodes(
  endpoints: readonly string[],
  access: Config['access'],
): Promise<number> {
  const keyring = readKeyring(access.keys);
  const checkNode = async (endpoint: string): Promise<string | null> => {
    await using client = connectToEndpoint(endpoint, nodeCredentials({ access }));
    try {
      const { keys, keyProblems } = await client.status();
      // The node has those files, so the advice to copy them would not help.
      if (keyProblems)
        return `has key files that it cannot use; on its host: ${keyProblems.join('; ')}`;
      return describeKeyDifference(keyring, access.keys, keys);
    } catch (reason) {
      if (reason instanceof RaftmqError) return withoutTimeoutAdvice(reason.message);
      throw reason;
    }
  };
  const problems = await Promise.all(endpoints.map(checkNode));
  for (const [index, problem] of problems.entries()) {
    printLine(`${endpoints[index]}  ${adaptCommands(problem ?? 'has the same keys')}`);
  }
  return problems.every((problem) => problem === null) ? 0 : 1;
}

type ActionContext = {
  readonly directory: string;
  readonly isConfigured: boolean;
  readonly names: readonly string[];
  readonly args: ParsedArgs;
};

const ACTIONS: Readonly<Record<string, (context: ActionContext) => readonly string[]>> = {
  new: ({ directory, isConfigured, names, args }) => {
    expectNames(names, 0, 'keys new');
    const isNext = args.options['next'] !== undefined;
    const files = createClusterKeys(directory, isNext ? 'next' : CLUSTER_KEY_NAME);
    if (isNext) {
      return [
        ...files,
        'Copy both files to every node, and put next.key next to the key file of every client. ' +
          'Then run: raftmq keys switch',
      ];
    }
    const setting = isConfigured ? 'access.keys' : `--access.keys ${shellQuote(directory)}`;
    return [
      ...files,
      `Copy ${directory} to every node, and start each node with ${setting}. ` +
        'Keep cluster.key_secret private: it grants full access as a node.',
    ];
  },
  add: ({ directory, names, args }) => {
    const name = expectNames(names, 1, 'keys add NAME --role ROLE');
    const publicFile = args.options['public'] ?? null;
    const files = addClient(directory, name, parseRole(args), { publicFile, outputDirectory: '.' });
    const secretNote = publicFile === null ? [`Give ${name}.key_secret only to ${name}.`] : [];
    return [
      ...files,
      ...secretNote,
      `${COPY_ADVICE} ${name} can then connect; no restart is needed.`,
    ];
  },
  remove: ({ directory, names }) => {
    const name = expectNames(names, 1, 'keys remove NAME');
    const files = removeKeys(directory, name);
    return [
      ...files.map((file) => `removed ${file}`),
      'Remove it on every node too. Each node then rejects the key, even on open connections. ' +
        'Also remove it from any other copy of the directory, or a later copy authorizes it again.',
    ];
  },
  list: ({ directory, names, args }) => {
    expectNames(names, 0, 'keys list');
    const keys = listKeys(directory);
    if (args.options['json'] !== undefined) return keys.map((key) => JSON.stringify(key));
    return formatTable(keys.map(({ name, role, key }) => [name, role.padEnd(5), key]));
  },
  switch: ({ directory, names }) => {
    expectNames(names, 0, 'keys switch');
    switchClusterKeys(directory);
    return [
      'Renamed cluster.key_secret to previous.key_secret, and next.key_secret to cluster.key_secret.',
      `Copy ${directory} to every node, and restart the nodes one at a time. ` +
        'Then run here and on every node: raftmq keys remove previous',
    ];
  },
};

const COPY_ADVICE = 'Copy the first file to the same path on every node.';

function listKeys(directory: string) {
  const { cluster, clients } = readKeyring(directory);
  const rotationKeys = ROTATION_KEY_NAMES.map((name) => ({
    name,
    path: join(directory, `${name}.key_secret`),
  }))
    .filter(({ path }) => existsSync(path))
    .map(({ name, path }) => ({ name, role: 'node', key: readKeyFile(path).publicKey }));
  return [
    { name: CLUSTER_KEY_NAME, role: 'node', key: cluster.publicKey },
    ...rotationKeys,
    ...[...clients].map(([key, { name, role }]) => ({ name, role, key })),
  ];
}

function expectNames(names: readonly string[], count: 0 | 1, usage: string): string {
  const [name = ''] = names;
  if (names.length === count) return name;
  const problem =
    names.length > count
      ? `unexpected argument ${JSON.stringify(names[count])}`
      : 'NAME is missing';
  throwConfigError(`${problem}; usage: raftmq ${usage}`);
}

function parseRole({ options }: ParsedArgs): Role {
  const role = ROLES.find((known) => known === options['role']);
  if (role !== undefined) return role;
  const problem =
    options['role'] === undefined
      ? '--role is required'
      : `unknown role ${JSON.stringify(options['role'])}`;
  throwConfigError(
    `${problem}; use --role read (read and watch), write (also write) or admin (all operations)`,
  );
}
