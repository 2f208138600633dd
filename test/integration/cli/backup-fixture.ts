import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { SnapshottableKvStateMachine } from '../../../lib/kv/snapshot-support.ts';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import { openDataDirectory } from '../../../lib/storage/data-dir/data-directory.ts';
import { toInitialMembers } from '../../../lib/storage/data-dir/identity.ts';
import { CleanupStack } from '../../../lib/util/cleanup-stack.ts';
import { generatedEntries } from '../../support/generated-log.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { createMemoryStateMachine } from '../../unit/kv/state-machine-fixture.ts';
import { hard, write } from '../../unit/storage/wal-fixture.ts';
import { recoverDirectory } from '../tools/node-directory.ts';
import { command } from './command.ts';

/** A backup of a stopped node probes the other members, so nothing may listen on their ports. */
const PORTS = Array.from({ length: 24 }, () => createServer().listen(0)).map((server) => {
  const { port } = server.address() as AddressInfo;
  server.close();
  return port;
});
export const OLD_NODE = { cluster: 'old', node: 1, members: initialMembers([1, 2, 3]) };
/** The index of the entry that enabled cluster version 2 in the old cluster. */
const VERSION_ENTRY_INDEX = 17;
export const CONFIGURATION = { ...bootstrapConfiguration(OLD_NODE.members), version: 2 };
export const SNAPSHOT_INDEX = 60;
export const LAST_INDEX = 100;

export function initialMembers(ids: readonly number[]) {
  return toInitialMembers(ids.map(addressOf));
}

function addressOf(id: number) {
  const endpoint = (offset: number): string => `tcp://127.0.0.1:${PORTS[3 * id + offset]}`;
  return { id, peer: endpoint(0), client: endpoint(1), events: endpoint(2) };
}

/** A request with an incompressible value. */
const LARGE_REQUEST = encodeRequest(1, 'put', { key: 'large', value: randomBytes(200_000) });

/** Returns the committed entries of the old cluster. */
function committedEntries(from: number, to: number, configuration = CONFIGURATION) {
  return generatedEntries(from, to).map((entry) => {
    if (entry.index === 1) return makeEntry(1, 1, 'command', LARGE_REQUEST);
    if (entry.index !== VERSION_ENTRY_INDEX) return entry;
    return makeEntry(VERSION_ENTRY_INDEX, 1, 'config', encodeConfiguration(configuration));
  });
}

/**
 * Creates a node of the old cluster that has stored and applied all entries, optionally with a
 * snapshot.
 */
export async function createOldNode(
  t: ExecutionContext,
  takesSnapshot = true,
  voters = [1, 2, 3],
): Promise<string> {
  const members = initialMembers(voters);
  const configuration = { ...bootstrapConfiguration(members), version: 2 };
  const root = join(temporaryDirectory(t), 'data', '1');
  const resources = new CleanupStack();
  const directory = resources.add(await openDataDirectory(root, { ...OLD_NODE, members }));
  const owner = { ...OLD_NODE, incarnation: directory.incarnation };
  const { log, stateMachine, snapshots } = await recoverDirectory(directory, owner);
  resources.add(log.store);
  resources.add(stateMachine);
  await log.store.commit([write([], hard(1))]);
  for (let first = 1; first <= LAST_INDEX; first += 20) {
    const entries = committedEntries(first, first + 19, configuration);
    await log.store.commit([write(entries)]);
    stateMachine.apply(entries);
    if (takesSnapshot && first + 19 === SNAPSHOT_INDEX) {
      await snapshots.create(() => ({ index: VERSION_ENTRY_INDEX, configuration }));
    }
  }
  await resources.close();
  return root;
}

/** Writes the configuration of a new cluster with its own data directory. */
export function newCluster(t: ExecutionContext, ids: readonly number[], cluster = 'new') {
  const directory = temporaryDirectory(t);
  const file = join(directory, 'config.json');
  const data = join(directory, 'data');
  const nodes = ids.map(addressOf);
  writeFileSync(file, JSON.stringify({ cluster, nodes, data }));
  return { file, data };
}

/** Opens a node of the new cluster and returns the state that it recovers. */
export async function recoverNode(data: string, node: number, voters: readonly number[]) {
  const root = join(data, `${node}`);
  const resources = new CleanupStack();
  const identity = { cluster: 'new', node, members: initialMembers(voters) };
  const directory = resources.add(await openDataDirectory(root, identity));
  const owner = { ...identity, incarnation: directory.incarnation };
  const { log, stateMachine, snapshot } = await recoverDirectory(directory, owner);
  resources.add(log.store);
  resources.add(stateMachine);
  const digest = stateMachine instanceof SnapshottableKvStateMachine ? stateMachine.digest() : '';
  await resources.close();
  const { configuration, configurationIndex } = snapshot ?? {};
  const { voters: recoveredVoters, version } = configuration ?? {};
  return { last: log.last.index, voters: recoveredVoters, version, configurationIndex, digest };
}

/** Returns the expected state: the keys as of entry `last`, and the newest cluster version. */
export function expectedState(last: number, voters: readonly number[]) {
  const machine = createMemoryStateMachine();
  machine.apply(committedEntries(1, last));
  return {
    version: NEWEST_VERSION,
    last,
    configurationIndex: last,
    digest: machine.digest(),
    voters,
  };
}

export async function backUp(t: ExecutionContext, root: string): Promise<string> {
  const out = join(temporaryDirectory(t), 'backup');
  const { code, stdout, stderr } = await command('backup', root, '--out', out, '--as-is').finish();
  t.deepEqual([code, stderr], [0, '']);
  t.regex(stdout, /backup: cluster "old" as of entry 60 of term 1, rev \d+, \d+ bytes/);
  return out;
}
