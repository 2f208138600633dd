import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { openDatabase } from '../../../lib/kv/open.ts';
import type { ReplaceableMachine } from '../../../lib/kv/snapshot-support.ts';
import type { Snapshot } from '../../../lib/raft/log/snapshot.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { ConfigurationAt } from '../../../lib/raft/types.ts';
import { MemoryDisk } from '../../../lib/sim/env/disk-memory.ts';
import { MemoryTables, openInMemory } from '../../../lib/sim/env/tables-memory.ts';
import type { Disk } from '../../../lib/storage/fs/disk.ts';
import { realDisk } from '../../../lib/storage/fs/node-disk.ts';
import type { Receiving } from '../../../lib/storage/snapshot/content.ts';
import { type DiskSnapshots, openSnapshots } from '../../../lib/storage/snapshot/store.ts';
import { generatedEntries } from '../../support/generated-log.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { LIMITS } from '../kv/state-machine-fixture.ts';

/** Snapshots of the state machine of one server, small and under control. */

export const CLUSTER = 'test';
export const MEMBERS = votersOnly([1, 2, 3]);
/** What a cluster began with, which has switched nothing on. */
export const founding = (): ConfigurationAt => ({ index: 0, configuration: MEMBERS });

/** A server: what lies on its disk, and its state machine. */
export type Server = {
  readonly disk: Disk;
  readonly snapshots: DiskSnapshots;
  readonly machine: ReplaceableMachine;
};

export type Kind = 'on disk' | 'in memory';
export const KINDS: readonly Kind[] = ['in memory', 'on disk'];

export async function newServer(t: ExecutionContext, kind: Kind): Promise<Server> {
  if (kind === 'in memory') {
    return serverOn(new MemoryDisk(), openInMemory(new MemoryTables(), LIMITS));
  }
  const root = temporaryDirectory(t);
  const path = join(root, 'snapshots');
  mkdirSync(path);
  const directory = join(root, 'db');
  const cache = { boot: 'one', mount: 'one' };
  const { machine } = await openDatabase({ directory, logLast: 1e9, limits: LIMITS, cache });
  return serverOn(realDisk(path), machine);
}

export async function serverOn(disk: Disk, machine: ReplaceableMachine): Promise<Server> {
  const { snapshots } = await openSnapshots(disk, CLUSTER);
  snapshots.serve(machine);
  return { disk, snapshots, machine };
}

/** Applies the entries up to `index` of a log that all servers have. */
export function applyUpTo(machine: ReplaceableMachine, index: number): void {
  for (let next = machine.applied + 1; next <= index; next += 50) {
    machine.apply(generatedEntries(next, Math.min(index, next + 49)));
  }
}

/** Applies up to `index`, and takes a snapshot there. */
export async function takeAt(
  { machine, snapshots }: Server,
  index: number,
  configurationAt = founding,
): Promise<Snapshot> {
  applyUpTo(machine, index);
  const snapshot = await snapshots.take(configurationAt);
  if (snapshot === null) throw new Error('nothing was taken');
  return snapshot;
}

/** Sends a snapshot, `length` bytes at a time, until all or `upTo` is there. */
export async function send(
  from: DiskSnapshots,
  snapshot: Snapshot,
  receiving: Receiving,
  length = 10_000,
  upTo = snapshot.bytes,
): Promise<void> {
  while (receiving.offset < upTo) {
    const bytes = await from.read(snapshot, receiving.offset, length);
    if (bytes === null) throw new Error('the snapshot is gone');
    await receiving.write(bytes);
  }
}

/** Sends all of a snapshot and has it installed. */
export async function handOver(from: Server, to: Server, snapshot: Snapshot): Promise<string> {
  const receiving = await to.snapshots.receive(snapshot);
  await send(from.snapshots, snapshot, receiving);
  const end = await receiving.finish();
  if (end === 'complete') await to.snapshots.install(snapshot);
  return end;
}
