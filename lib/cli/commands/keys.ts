import { dirname } from 'node:path';
import type { KeyPair } from '../../auth/curve.ts';
import { addClient, createClusterKeys, removeKey } from '../../auth/edit-keys.ts';
import { shellQuote } from '../../auth/key-file.ts';
import {
  CLUSTER_KEY_NAME,
  computeKeyringDigest,
  listClusterKeys,
  readKeyring,
} from '../../auth/keyring.ts';
import { findSecret } from '../../auth/secret.ts';
import { RaftmqError } from '../../client/client.ts';
import { nodeCredentials } from '../../server/access/node-credentials.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { connectToEndpoint, findLocalNodes, listEndpoints } from '../connection-options.ts';
import { hideFromGit } from '../hide-from-git.ts';
import { resolveConfig } from '../settings.ts';
import type { KEYS } from '../syntax/access.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { formatTable, printLine } from '../terminal.ts';

type Args = ParsedArgs<typeof KEYS>;

/** The key directory to use when `access.keys` is not set. */
const DEFAULT_DIRECTORY = 'keys';

/**
 * `raftmq keys`: manages the key directory. It changes only local files, which nodes reload every
 * two seconds.
 */
export async function run(args: Args): Promise<number> {
  const [action, name] = args.positionals as [keyof typeof ACTIONS, string?];
  if ((action === 'add' || action === 'remove') === (name === undefined))
    throwConfigError(`keys ${action} ${name === undefined ? 'requires a' : 'takes no'} NAME`);
  const { access } = resolveConfig(args);
  const nodes = action === 'list' ? findNodesToCompare(args) : null;
  const configuredDirectory = access.keys || (nodes?.directory ?? '');
  const directory = configuredDirectory || DEFAULT_DIRECTORY;
  const context = { directory, isConfigured: configuredDirectory !== '', name: name ?? '', args };
  try {
    for (const line of ACTIONS[action](context)) printLine(line);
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
  args: Args,
): { readonly endpoints: readonly string[]; readonly directory?: string } | null {
  const endpoints = args.options.endpoints === undefined ? null : listEndpoints(args);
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
  const digest = computeKeyringDigest(readKeyring(directory, listClusterKeys(findSecret())));
  const given = { config: { access: { keys: directory } }, secret: findSecret() };
  const checkNode = async (endpoint: string): Promise<string | null> => {
    await using client = connectToEndpoint(endpoint, nodeCredentials(given));
    try {
      const { keys, keyProblems } = await client.status();
      // The node has those files, so the advice to copy them would not help.
      if (keyProblems)
        return `has key files that it cannot use; on its host: ${keyProblems.join('; ')}`;
      if (keys === digest) return null;
      // Either side may be outdated, so the advice must never be to copy a key that was revoked.
      return (
        `has different keys than ${directory}; compare them with raftmq keys list on its host. ` +
        'Remove each revoked key on both sides, and only then copy the missing files. The list in RAFTMQ_SECRET must also be the same'
      );
    } catch (reason) {
      if (reason instanceof RaftmqError) return reason.message;
      throw reason;
    }
  };
  const problems = await Promise.all(endpoints.map(checkNode));
  for (const [index, problem] of problems.entries()) {
    printLine(`${endpoints[index]}  ${problem ?? 'has the same keys'}`);
  }
  return problems.every((problem) => problem === null) ? 0 : 1;
}

type ActionContext = {
  readonly directory: string;
  readonly isConfigured: boolean;
  readonly name: string;
  readonly args: Args;
};

const ACTIONS: Readonly<
  Record<(typeof KEYS.actions)[number], (context: ActionContext) => readonly string[]>
> = {
  new: ({ directory, isConfigured }) => {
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
  add: ({ directory, name, args }) => {
    const { role = throwConfigError(ROLE_REQUIRED), public: publicFile = null } = args.options;
    const places = { publicFile, outputDirectory: '.', serverKey: findSecretKey()?.publicKey };
    const files = hideSecrets(addClient(directory, name, role, places));
    const secretNote = publicFile === null ? [`Give ${name}.key_secret only to ${name}.`] : [];
    return [
      ...files,
      ...secretNote,
      `${COPY_ADVICE} ${name} can then connect; no restart is needed.`,
    ];
  },
  remove: ({ directory, name }) => {
    return [
      `removed ${removeKey(directory, name)}`,
      'Remove it on every node too. Each node then rejects the key, even on open connections. ' +
        'Also remove it from any other copy of the directory, or a later copy authorizes it again.',
    ];
  },
  list: ({ directory, args }) => {
    const keys = listKeys(directory);
    if (args.options.json) return keys.map((key) => JSON.stringify(key));
    return formatTable(keys.map(({ name, role, key }) => [name, role.padEnd(5), key]));
  },
};

/** Hides the secret keys among `files` from Git, and returns `files`. Public keys may be committed. */
function hideSecrets(files: readonly string[]): readonly string[] {
  for (const file of files) if (file.endsWith('.key_secret')) hideFromGit(file);
  return files;
}

const ROLE_REQUIRED =
  '--role is required; use --role read (read and watch), write (also write) or admin (all operations)';
const COPY_ADVICE = 'Copy the first file to the same path on every node.';

function listKeys(directory: string) {
  const { cluster, rotationPairs, clients } = readKeyring(directory, listClusterKeys(findSecret()));
  const clusterKeys = [cluster, ...rotationPairs].map(({ publicKey }) => publicKey);
  return [
    ...clusterKeys.map((key) => ({ name: CLUSTER_KEY_NAME, role: 'node', key })),
    ...[...clients].map(([key, { name, role }]) => ({ name, role, key })),
  ];
}
