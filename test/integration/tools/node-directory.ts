import { deepEqual } from 'node:assert/strict';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { openDatabase } from '../../../lib/kv/open.ts';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { type Entry, makeEntry } from '../../../lib/raft/log/entry.ts';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import type { Member } from '../../../lib/raft/types.ts';
import {
  type DataDirectory,
  openDataDirectory,
} from '../../../lib/storage/data-dir/data-directory.ts';
import { toInitialMembers } from '../../../lib/storage/data-dir/identity.ts';
import { realDisk } from '../../../lib/storage/fs/node-disk.ts';
import type { RecoveredLog } from '../../../lib/storage/log-store.ts';
import {
  findSnapshotError,
  type RecoveredNode,
  recoverNode,
} from '../../../lib/storage/recover-node.ts';
import type { StateMachine } from '../../../lib/storage/state-machine.ts';
import type { LogOwner } from '../../../lib/storage/wal/segment.ts';
import { checkDirectory, type DoctorOptions } from '../../../lib/tools/doctor/check-directory.ts';
import type { Finding } from '../../../lib/tools/doctor/finding.ts';
import { CleanupStack } from '../../../lib/util/cleanup-stack.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import { fingerprint } from '../../support/fingerprint.ts';
import { copyRunningDirectory } from '../../support/running-directory.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { createMemoryStateMachine, LIMITS, read } from '../../unit/kv/state-machine-fixture.ts';
import type { LogFiles } from '../../unit/storage/wal-corruption.ts';
import { OPTIONS } from '../../unit/storage/wal-corruption.ts';
import { hard, ManualTimer, openLog, readRange, write } from '../../unit/storage/wal-fixture.ts';

/** Data directories on a real disk, for tests that corrupt, inspect and recover them. */

/** Returns initial members with loopback endpoints. */
export function membersOf(ids: readonly number[]): readonly Member[] {
  const endpoint = (port: number): string => `tcp://127.0.0.1:${port}`;
  const endpoints = (id: number) => ({
    peer: endpoint(7100 + id),
    client: endpoint(7200 + id),
    events: endpoint(7300 + id),
  });
  return toInitialMembers(ids.map((id) => ({ id, ...endpoints(id) })));
}

export const NODE = { cluster: 'test', node: 1, members: membersOf([1, 2, 3]) };
export const EXPECTED: DoctorOptions = {
  cluster: { name: NODE.cluster, nodes: NODE.members },
};
export const LAST = 16;

const templates = mkdtempSync(join(tmpdir(), 'raftmq-templates-'));
test.after.always(() => rmSync(templates, { recursive: true, force: true }));

/** Returns a put of about 600 bytes, which makes a batch of two sectors. */
function entryAt(index: number): Entry {
  const put = { key: `k${index % 7}`, value: `${index}`.padEnd(560, 'x') };
  return makeEntry(index, 1, 'command', encodeRequest(index, 'put', put));
}

/**
 * The templates are created once. Each has sixteen applied entries in three segments: `closed`
 * after a clean shutdown, `killed` after a crash, and `compacted` after a snapshot.
 */
const templatesReady = makeTemplates();

async function makeTemplates(): Promise<void> {
  const root = join(templates, 'closed');
  const directory = await openDataDirectory(root, NODE);
  // Replace the default log, whose first segment is too large for these tests.
  for (const name of readdirSync(directory.walPath)) rmSync(join(directory.walPath, name));
  const owner = { ...NODE, incarnation: directory.incarnation };
  const { store } = await openLog(realDisk(directory.walPath), { ...OPTIONS, owner });
  const { machine: stateMachine } = await openDatabase({
    directory: directory.dbPath,
    lastLogIndex: LAST,
    limits: LIMITS,
  });
  for (let index = 1; index <= LAST; index += 1) {
    const stored = [entryAt(index)];
    await store.commit([write(stored, hard(1))]);
    stateMachine.apply(stored);
  }
  // Taking a snapshot flushes the database to its file.
  await stateMachine.copy(async () => {});
  copyRunningDirectory(root, join(templates, 'killed'));
  await stateMachine.close();
  await store.close();
  await directory.close();
  await compact();
}

/** Creates the `compacted` template: a snapshot of all entries, and a fully compacted log. */
async function compact(): Promise<void> {
  const root = join(templates, 'compacted');
  cpSync(join(templates, 'closed'), root, { recursive: true });
  const cleanup = new CleanupStack();
  const directory = cleanup.add(await openDataDirectory(root, NODE));
  const owner = { ...NODE, incarnation: directory.incarnation };
  const { log, stateMachine, snapshots } = await recoverDirectory(directory, owner);
  cleanup.add(log.store);
  cleanup.add(stateMachine);
  const configuration = { ...bootstrapConfiguration(NODE.members), version: 2 };
  await snapshots.create(() => ({ index: 3, configuration }));
  const base = await log.store.compact(LAST);
  if (base.index === 0) throw new Error('nothing was compacted');
  await cleanup.close();
}

/** Copies a template to a temporary directory that is named after the node ID. */
export async function copyTemplate(
  t: { teardown(undo: () => void): void },
  template: 'closed' | 'killed' | 'compacted',
): Promise<string> {
  await templatesReady;
  const root = join(temporaryDirectory(t), '1');
  cpSync(join(templates, template), root, { recursive: true });
  return root;
}

/** Rewrites the WAL files. */
export function changeLog(root: string, change: (files: LogFiles) => LogFiles): void {
  const wal = join(root, 'wal');
  const before = Object.fromEntries(
    readdirSync(wal).map((name) => [name, readFileSync(join(wal, name))]),
  );
  for (const name of Object.keys(before)) rmSync(join(wal, name));
  for (const [name, bytes] of Object.entries(change(before))) {
    writeFileSync(join(wal, name), bytes);
  }
}

/** Returns the doctor's findings, and throws if it modified the directory. */
export async function runDoctor(root: string, expected = EXPECTED): Promise<readonly Finding[]> {
  const before = fingerprint(root);
  const findings: Finding[] = [];
  for await (const finding of checkDirectory(root, expected)) findings.push(finding);
  if (fingerprint(root) !== before) throw new Error(`${root} was changed`);
  return findings;
}

/** Runs a node's startup recovery on the directory. */
export function recoverDirectory(
  { walPath, snapshotsPath, dbPath }: DataDirectory,
  owner: LogOwner,
): Promise<RecoveredNode> {
  const files = {
    wal: realDisk(walPath),
    snapshots: realDisk(snapshotsPath),
    openStateMachine: async (lastLogIndex: number, logBase: number) => {
      const check = () => findSnapshotError(realDisk(snapshotsPath), owner.cluster, logBase);
      const options = { directory: dbPath, lastLogIndex, limits: LIMITS };
      return (await openDatabase({ ...options, findSnapshotError: check })).machine;
    },
  };
  return recoverNode(files, { ...OPTIONS, owner, tailBytes: 1 << 20, timer: new ManualTimer() });
}

/**
 * Opens and recovers the directory as a starting node does, without opening sockets.
 *
 * @param last the last entry that the log and the database must have afterwards.
 * @returns the error that prevents the start, or null.
 */
export async function tryStart(root: string, last?: number): Promise<StorageError | null> {
  const cleanup = new CleanupStack();
  try {
    const directory = cleanup.add(await openDataDirectory(root, NODE));
    const owner = { ...NODE, incarnation: directory.incarnation };
    const { log, stateMachine } = await recoverDirectory(directory, owner);
    cleanup.add(log.store);
    cleanup.add(stateMachine);
    if (last !== undefined) await assertContents(log, stateMachine, last);
    return null;
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    return error;
  } finally {
    await cleanup.close();
  }
}

async function assertContents(
  log: RecoveredLog,
  stateMachine: StateMachine,
  last: number,
): Promise<void> {
  if (log.last.index !== last) throw new Error(`the log ends at ${log.last.index}, not at ${last}`);
  if (stateMachine.applied < last) {
    stateMachine.apply(await readRange(log.store, stateMachine.applied + 1, last));
  }
  const expected = createMemoryStateMachine();
  expected.apply(Array.from({ length: last }, (_, i) => entryAt(i + 1)));
  const changesRequest = { op: 'changes', since: 0 };
  deepEqual(read(stateMachine, changesRequest), read(expected, changesRequest));
}
