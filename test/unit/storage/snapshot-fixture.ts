import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { openDatabase } from '../../../lib/kv/open.ts';
import type { SnapshottableKvStateMachine } from '../../../lib/kv/snapshot-support.ts';
import type { Snapshot } from '../../../lib/raft/log/snapshot.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { ConfigurationAt } from '../../../lib/raft/types.ts';
import { MemoryDisk } from '../../../lib/sim/env/disk-memory.ts';
import { MemoryTables, openInMemory } from '../../../lib/sim/env/tables-memory.ts';
import type { Disk } from '../../../lib/storage/fs/disk.ts';
import { realDisk } from '../../../lib/storage/fs/node-disk.ts';
import type { SnapshotDownload } from '../../../lib/storage/snapshot/content.ts';
import { type DiskSnapshots, openSnapshots } from '../../../lib/storage/snapshot/store.ts';
import { generatedEntries } from '../../support/generated-log.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { LIMITS } from '../kv/state-machine-fixture.ts';

/** Snapshots of the state machine of one server, small and under control. */

export const CLUSTER = 'test';
export const MEMBERS = votersOnly([1, 2, 3]);
/** What a cluster began with, which has switched nothing on. */
export const initialConfiguration = (): ConfigurationAt => ({ index: 0, configuration: MEMBERS });

/** A server: what lies on its disk, and its state machine. */
export type SnapshotNode = {
  readonly disk: Disk;
  readonly snapshots: DiskSnapshots;
  readonly stateMachine: SnapshottableKvStateMachine;
};

export type StorageKind = 'on disk' | 'in memory';
export const KINDS: readonly StorageKind[] = ['in memory', 'on disk'];

export async function createNode(t: ExecutionContext, kind: StorageKind): Promise<SnapshotNode> {
  if (kind === 'in memory') {
    return openNode(new MemoryDisk(), openInMemory(new MemoryTables(), LIMITS));
  }
  const root = temporaryDirectory(t);
  const path = join(root, 'snapshots');
  mkdirSync(path);
  const directory = join(root, 'db');
  const cache = { boot: 'one', mount: 'one' };
  const { machine: stateMachine } = await openDatabase({
    directory,
    lastLogIndex: 1e9,
    limits: LIMITS,
    cache,
  });
  return openNode(realDisk(path), stateMachine);
}

export async function openNode(
  disk: Disk,
  stateMachine: SnapshottableKvStateMachine,
): Promise<SnapshotNode> {
  const { snapshots } = await openSnapshots(disk, CLUSTER);
  snapshots.attach(stateMachine);
  return { disk, snapshots, stateMachine };
}

/** Applies the entries up to `index` of a log that all servers have. */
export function applyUpTo(stateMachine: SnapshottableKvStateMachine, index: number): void {
  for (let next = stateMachine.applied + 1; next <= index; next += 50) {
    stateMachine.apply(generatedEntries(next, Math.min(index, next + 49)));
  }
}

/** Applies up to `index`, and takes a snapshot there. */
export async function snapshotAt(
  { stateMachine, snapshots }: SnapshotNode,
  index: number,
  configurationAt = initialConfiguration,
): Promise<Snapshot> {
  applyUpTo(stateMachine, index);
  const snapshot = await snapshots.create(configurationAt);
  if (snapshot === null) throw new Error('nothing was taken');
  return snapshot;
}

/** Sends a snapshot, `length` bytes at a time, until all or `upTo` is there. */
export async function send(
  from: DiskSnapshots,
  snapshot: Snapshot,
  download: SnapshotDownload,
  length = 10_000,
  upTo = snapshot.bytes,
): Promise<void> {
  while (download.offset < upTo) {
    const bytes = await from.read(snapshot, download.offset, length);
    if (bytes === null) throw new Error('the snapshot is gone');
    await download.write(bytes);
  }
}

/** Sends all of a snapshot and has it installed. */
export async function transferSnapshot(
  from: SnapshotNode,
  to: SnapshotNode,
  snapshot: Snapshot,
): Promise<string> {
  const download = await to.snapshots.receive(snapshot);
  await send(from.snapshots, snapshot, download);
  const end = await download.finish();
  if (end === 'complete') await to.snapshots.install(snapshot);
  return end;
}
