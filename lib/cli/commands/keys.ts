import { dirname } from 'node:path';
import type { KeyPair } from '../../auth/curve.ts';
import { addClient, createClusterKeys, removeKey } from '../../auth/edit-keys.ts';
import { shellQuote } from '../../auth/key-file.ts';
import { CLUSTER_KEY_NAME, listClusterKeys, readKeyring } from '../../auth/keyring.ts';
import { findSecret } from '../../auth/secret.ts';
import { RaftmqError } from '../../client/client.ts';
import { withoutTimeoutAdvice } from '../../client/common/request.ts';
import { ROLES, type Role } from '../../protocol/client/operations.ts';
import { nodeCredentials } from '../../server/access/node-credentials.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { suggestion } from '../../util/suggest.ts';
import { type ParsedArgs, resolveConfig } from '../arguments.ts';
import { connectToEndpoint, findLocalNodes, listEndpoints } from '../connection-options.ts';
import { hideFromGit } from '../hide-from-git.ts';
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
  return await compareWithNodes(nodes.endpoints, directory);
}

/** Returns the nodes that `--endpoints` or `--data` names, and their key directory if it is known. */
function findNodesToCompare(
  args: ParsedArgs,
): { readonly endpoints: readonly string[]; readonly directory?: string } | null {
  const endpoints = args.options['endpoints'] === undefined ? null : listEndpoints(args);
  if (endpoints !== null) return { endpoints };
  const nodes = findLocalNodes(args)?.nodes;
  if (nodes === undefined) return null;
  const { keys, serverKey } = nodes[0]?.access ?? {};
  return {
    endpoints: nodes.map(({ client }) => client),
    ...(keys && !serverKey && { directory: dirname(keys) }),
  };
}

function findSecretKey(): KeyPair | null {
  return listClusterKeys(findSecret())?.find(Boolean) ?? null;
}

/** Prints whether each node has the same keys as the local directory. Returns 1 unless all do. */
async function compareWithNodes(endpoints: readonly string[], directory: string): Promise<number> {
  const keyring = readKeyring(directory, listClusterKeys(findSecret()));
  const given = { config: { access: { keys: directory } }, secret: findSecret() };
  const checkNode = async (endpoint: string): Promise<string | null> => {
    await using client = connectToEndpoint(endpoint, nodeCredentials(given));
    try {
      const { keys, keyProblems } = await client.status();
      // The node has those files, so the advice to copy them would not help.
      if (keyProblems)
        return `has key files that it cannot use; on its host: ${keyProblems.join('; ')}`;
      return describeKeyDifference(keyring, directory, keys);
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
  new: ({ directory, isConfigured, names }) => {
    expectNames(names, 0, 'keys new');
    const given = findSecretKey();
    const setting = isConfigured ? 'access.keys' : `--access.keys ${shellQuote(directory)}`;
    return [
      ...hideSecrets(createClusterKeys(directory, given)),
      `Copy ${directory} to every node, and start each node with ${setting}. ` +
        (given
          ? 'The nodes still need RAFTMQ_SECRET, of which cluster.key is the public key.'
          : 'Keep cluster.key_secret private: it grants full access as a node.'),
    ];
  },
  add: ({ directory, names, args }) => {
    const name = expectNames(names, 1, 'keys add NAME --role ROLE');
    const publicFile = args.options['public'] ?? null;
    const places = { publicFile, outputDirectory: '.', serverKey: findSecretKey()?.publicKey };
    const files = hideSecrets(addClient(directory, name, parseRole(args), places));
    const secretNote = publicFile === null ? [`Give ${name}.key_secret only to ${name}.`] : [];
    return [
      ...files,
      ...secretNote,
      `${COPY_ADVICE} ${name} can then connect; no restart is needed.`,
    ];
  },
  remove: ({ directory, names }) => {
    const name = expectNames(names, 1, 'keys remove NAME');
    return [
      `removed ${removeKey(directory, name)}`,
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
};

/** Hides the secret keys among `files` from Git, and returns `files`. Public keys may be committed. */
function hideSecrets(files: readonly string[]): readonly string[] {
  for (const file of files) if (file.endsWith('.key_secret')) hideFromGit(file);
  return files;
}

const COPY_ADVICE = 'Copy the first file to the same path on every node.';

function listKeys(directory: string) {
  const { cluster, rotationPairs, clients } = readKeyring(directory, listClusterKeys(findSecret()));
  return [
    ...[cluster, ...rotationPairs].map((it) => ({
      name: CLUSTER_KEY_NAME,
      role: 'node',
      key: it.publicKey,
    })),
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
