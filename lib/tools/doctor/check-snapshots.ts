import { existsSync } from 'node:fs';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import { enabledVersion, OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { Configuration } from '../../raft/types.ts';
import { pathsIn } from '../../storage/data-dir/data-directory.ts';
import { readOnlyDisk } from '../../storage/fs/node-disk.ts';
import type { HeldSnapshot } from '../../storage/snapshot/content.ts';
import { type SnapshotFiles, surveySnapshots } from '../../storage/snapshot/store.ts';
import { note, ok, type Said, warning } from './finding.ts';

/** Reads and checks every snapshot of a node. @returns those whose labels can be read, newest first. */
export async function* checkSnapshots(
  root: string,
  cluster: string,
): AsyncGenerator<Said, readonly HeldSnapshot[]> {
  const { held: all, ruined, parts } = await snapshotsIn(root, cluster);
  for (const says of ruined.values()) yield warning(says);
  const there: HeldSnapshot[] = [];
  for (const held of all) {
    const whole = await isWhole(held);
    if (whole === null) continue;
    there.push(held);
    yield whole ? ok(inWords(held)) : damaged(held);
  }
  for (const name of parts) {
    const says = `${pathsIn(root).snapshotsPath}/${name}: received in part; it goes on when the leader sends that one again, else it is removed`;
    yield note(says);
  }
  return there;
}

export function snapshotsIn(root: string, cluster: string | null): Promise<SnapshotFiles> {
  return surveySnapshots(readOnlyDisk(pathsIn(root).snapshotsPath), cluster);
}

/** @returns null of one that has gone meanwhile, as those of a running node may. */
async function isWhole(held: HeldSnapshot): Promise<boolean | null> {
  try {
    return await held.isWhole();
  } catch (reason) {
    if (existsSync(held.path)) throw reason;
    return null;
  }
}

function inWords({ path, label }: HeldSnapshot): string {
  const { index, term, rev, bytes } = label.snapshot;
  const from = label.isReceived ? 'received' : 'taken here';
  return `${path}: ${from}, entry ${index} of term ${term}, rev ${rev}, ${bytes} bytes as they were written, ${membersIn(label.snapshot)}`;
}

export function membersIn({ configuration, configurationIndex }: Snapshot): string {
  const members = membersOf(configuration);
  return configurationIndex === undefined ? members : `${members} (entry ${configurationIndex})`;
}

function membersOf(configuration: Configuration): string {
  const { voters, outgoing, learners } = configuration;
  const parts = [`voters ${voters.join(', ')}`];
  if (outgoing.length > 0) parts.push(`outgoing ${outgoing.join(', ')}`);
  if (learners.length > 0) parts.push(`learners ${learners.join(', ')}`);
  const version = enabledVersion(configuration);
  if (version > OLDEST_VERSION) parts.push(`cluster version ${version}`);
  if (configuration.history !== undefined) parts.push(`history ${configuration.history}`);
  return parts.join('; ');
}

function damaged({ path }: HeldSnapshot): Said {
  return warning(
    `${path}: its content is damaged; the node starts as long as its database is whole or an older snapshot steps in: start it, and ask it for another one (raftmq snapshot)`,
  );
}
