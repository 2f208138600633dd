import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { openDatabase } from '../../../lib/kv/open.ts';
import type { SnapshottableKvStateMachine } from '../../../lib/kv/snapshot-support.ts';
import type { Snapshot } from '../../../lib/raft/log/snapshot.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { ConfigurationAt } from '../../../lib/raft/types.ts';
import { MemoryDisk } from '../../../lib/sim/env/disk-memory.ts';
import type { Disk } from '../../../lib/storage/fs/disk.ts';
import { realDisk } from '../../../lib/storage/fs/node-disk.ts';
import type { SnapshotDownload } from '../../../lib/storage/snapshot/content.ts';
import { type DiskSnapshots, openSnapshots } from '../../../lib/storage/snapshot/store.ts';
import { openInMemory } from '../../sim/env/database-memory.ts';
import { FileTables } from '../../sim/env/file-tables.ts';
import { generatedEntries } from '../../support/generated-log.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { LIMITS } from '../../unit/kv/state-machine-fixture.ts';

/** Helpers for creating, sending and installing snapshots of a small state machine. */

export const CLUSTER = 'test';
export const MEMBERS = votersOnly([1, 2, 3]);
/** Returns the configuration of a newly bootstrapped cluster at the oldest cluster version. */
export const initialConfiguration = (): ConfigurationAt => ({ index: 0, configuration: MEMBERS });

/** A node's snapshot store and state machine. */
export type SnapshotNode = {
  readonly disk: Disk;
  readonly snapshots: DiskSnapshots;
  readonly stateMachine: SnapshottableKvStateMachine;
};

export type StorageKind = 'on disk' | 'in memory';
export const KINDS: readonly StorageKind[] = ['in memory', 'on disk'];

export async function createNode(t: ExecutionContext, kind: StorageKind): Promise<SnapshotNode> {
  if (kind === 'in memory') {
    return openNode(new MemoryDisk(), openInMemory(new FileTables(), LIMITS));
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

/** Applies the generated entries up to `index`, which are the same on every node. */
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
  if (snapshot === null) throw new Error('no snapshot was created');
  return snapshot;
}

/** Sends a snapshot in chunks of `length` bytes, until the receiver has `upTo` bytes. */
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

/** Sends a whole snapshot and installs it on the receiver. */
export async function transferSnapshot(
  from: SnapshotNode,
  to: SnapshotNode,
  snapshot: Snapshot,
): Promise<string> {
  const download = await to.snapshots.receive(snapshot);
  await send(from.snapshots, snapshot, download);
  const result = await download.finish();
  if (result === 'complete') await to.snapshots.install(snapshot);
  return result;
}
