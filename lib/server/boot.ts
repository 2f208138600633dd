import { randomInt } from 'node:crypto';
import type { Config } from '../../config/schema.ts';
import type { NodeIdentity } from '../protocol/peer/envelope.ts';
import { type Snapshot, snapshotConfiguration } from '../raft/log/snapshot.ts';
import { bootstrapConfiguration } from '../raft/membership/quorum.ts';
import type { RaftSettings } from '../raft/settings.ts';
import { createState } from '../raft/state/init.ts';
import type { RaftState } from '../raft/state/state.ts';
import type { Configuration, ConfigurationAt, Index, Member, NodeId } from '../raft/types.ts';
import type { DataDirectory } from '../storage/data-dir/data-directory.ts';
import { realDisk } from '../storage/fs/node-disk.ts';
import type { RecoveredLog } from '../storage/log-store.ts';
import { type RecoveredNode, recoverNode } from '../storage/recover-node.ts';
import type { RecoverableStateMachine } from '../storage/state-machine.ts';
import type { Logger } from '../util/logger.ts';
import { realClock } from './clock.ts';
import type { RaftContext } from './context.ts';
import type { KeyringWatcher } from './keyring-watcher.ts';
import type { OpenStateMachine } from './open-state-machine.ts';
import { findMember } from './peers/join-options.ts';
import { computeRetentionIndex } from './snapshots/retention.ts';
import { SnapshotTransfers } from './snapshots/transfers.ts';

/**
 * Newest entries that are in memory after a start: enough for peers that lack a little. Whoever lacks
 * more gets it from disk, and a node that starts does not read a whole window twice.
 */
const TAIL_BYTES_MAX = 4 << 20;

/** The inputs from which a node is assembled, in either runtime. */
export type NodeSetup = {
  readonly config: Config;
  readonly identity: NodeIdentity;
  readonly logger: Logger;
  readonly directory: DataDirectory;
  /** A custom state machine, as a function or the module that exports it; null for the built-in one. */
  readonly customStateMachine: OpenStateMachine | URL | null;
  /** Null if authentication is disabled. */
  readonly keyringWatcher: KeyringWatcher | null;
};

/** Brings together what lies in the directory; whatever had to be repaired is told. */
export async function recoverFiles(
  { config, directory: { walPath, snapshotsPath }, identity: owner, logger }: NodeSetup,
  openStateMachine: (logLast: Index) => Promise<RecoverableStateMachine>,
): Promise<RecoveredNode<RecoverableStateMachine>> {
  const files = { wal: realDisk(walPath), snapshots: realDisk(snapshotsPath), openStateMachine };
  const recovered = await recoverNode(files, {
    owner,
    segmentBytes: config.wal.segmentBytes,
    tailBytes: Math.min(config.raft.windowBytes, TAIL_BYTES_MAX),
    timer: realClock,
  });
  for (const note of recovered.notes) logger.info('log.note', { note });
  return recovered;
}

/** Nothing if the state machine cannot be copied. */
export function createSnapshotOptions(
  { snapshot }: Config,
  { snapshots, stateMachine }: RecoveredNode<RecoverableStateMachine>,
): Pick<RaftContext, 'snapshots'> {
  if (!stateMachine.copy || !stateMachine.install) return {};
  return { snapshots: { ...snapshot, store: snapshots, traffic: new SnapshotTransfers() } };
}

/** What the world brings to a start: another one for simulated nodes. */
export function createStartOptions(config: Config) {
  return {
    settings: createRaftSettings(config),
    keepBytes: config.snapshot.keepBytes,
    seed: randomInt(1, 2 ** 32),
    now: realClock.now(),
  };
}

type StartOptions = Readonly<ReturnType<typeof createStartOptions>> & {
  readonly id: NodeId;
  /** Of the cluster, as the directory has them. */
  readonly initialMembers: readonly Member[];
  /** No server has run from the directory before. */
  readonly isNew: boolean;
};

/** The state from which a node goes on. */
export function createInitialState(
  { id, initialMembers, isNew, settings, keepBytes, seed, now }: StartOptions,
  { log, snapshot, stateMachine: { applied } }: RecoveredNode<RecoverableStateMachine>,
): RaftState {
  const { hard, base, last, terms, tail, store } = log;
  return createState({
    id,
    configurations: restoreConfigurations(bootstrapConfiguration(initialMembers), snapshot, log),
    wasMember: findMember(initialMembers, id) !== null,
    settings,
    seed,
    hard,
    log: { base, last, terms, tail },
    snapshot,
    retentionIndex: snapshot ? computeRetentionIndex(snapshot.index, store, keepBytes) : 0,
    applied,
    now,
    // it may have answered a beat before it had stored as much as the term of that
    lastContactAt: isNew ? Number.NEGATIVE_INFINITY : now,
  });
}

/**
 * A log that has let go of entries goes on from the configuration of its snapshot, unless it holds
 * that itself, between its base and the end of the snapshot. What was in force at the base is not
 * known then: the first one that it holds stands for it, and matters to nobody.
 */
export function restoreConfigurations(
  initial: Configuration,
  snapshot: Snapshot | null,
  { base, configurations }: Pick<RecoveredLog, 'base' | 'configurations'>,
): readonly ConfigurationAt[] {
  const [firstInLog] = configurations;
  if (base.index === 0 || !snapshot) {
    return [{ index: base.index, configuration: initial }, ...configurations];
  }
  if (firstInLog && firstInLog.index <= snapshot.index)
    return [{ ...firstInLog, index: base.index }, ...configurations];
  const { index, configuration } = snapshotConfiguration(snapshot);
  return [{ index: Math.min(index, base.index), configuration }, ...configurations];
}

function createRaftSettings({ raft, snapshot }: Config): RaftSettings {
  return {
    heartbeatMs: raft.heartbeat,
    electionMsMin: raft.election[0],
    electionMsMax: raft.election[1],
    leaseMs: raft.election[0] / (1 + raft.clockDrift / 100),
    diskStallMs: raft.diskStall,
    inflightMessagesMax: raft.inflightMessages,
    inflightBytesMax: raft.inflightBytes,
    messageBytesMax: raft.messageBytes,
    // followers that keep up are never fed from the disk
    windowBytesMax: Math.max(raft.windowBytes, raft.messageBytes),
    uncommittedBytesMax: raft.uncommittedBytes,
    keepEntries: snapshot.keepEntries,
  };
}
