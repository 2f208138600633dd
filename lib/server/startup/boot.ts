import { randomInt } from 'node:crypto';
import type { Config } from '../../../config/schema.ts';
import type { NodeIdentity } from '../../protocol/peer/envelope.ts';
import { type Snapshot, snapshotConfiguration } from '../../raft/log/snapshot.ts';
import { bootstrapConfiguration } from '../../raft/membership/quorum.ts';
import type { RaftSettings } from '../../raft/settings.ts';
import { createState } from '../../raft/state/init.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { Configuration, ConfigurationAt, Index, Member, NodeId } from '../../raft/types.ts';
import type { DataDirectory } from '../../storage/data-dir/data-directory.ts';
import { realDisk } from '../../storage/fs/node-disk.ts';
import type { RecoveredLog } from '../../storage/log-store.ts';
import { type RecoveredNode, recoverNode } from '../../storage/recover-node.ts';
import { classifyFailure } from '../../storage/space/allocation-failure.ts';
import { isNoSpaceError, leavingSpace, Volume } from '../../storage/space/volume.ts';
import type { RecoverableStateMachine } from '../../storage/state-machine.ts';
import type { AllocationListener } from '../../storage/wal/reserve.ts';
import { RESERVE_FILE } from '../../storage/wal/segment.ts';
import type { LinkEnds } from '../../transport/private/pipe.ts';
import { formatBytes } from '../../util/bytes.ts';
import { StorageError } from '../../util/errors.ts';
import type { Logger } from '../../util/logger.ts';
import { realClock } from '../common/clock.ts';
import type { RaftContext } from '../context.ts';
import { createNodeSpace, type NodeSpace } from '../disk/node-space.ts';
import { SnapshotTransfers } from '../observability/snapshot-transfers.ts';
import { computeRetentionIndex, findMinRetentionIndex } from '../snapshots/retention.ts';
import { findMember } from './join-options.ts';
import { computeLogMax, computeWindowBytes } from './limits.ts';
import type { OpenStateMachine } from './open-state-machine.ts';

/**
 * The amount of the log tail that is loaded into memory at startup. It is enough for peers that are
 * slightly behind; others are served from disk. Filling the whole entry cache would slow startup.
 */
const TAIL_BYTES_MAX = 4 << 20;

/** The inputs from which a node is assembled, in either runtime. */
export type NodeSetup = {
  readonly config: Config;
  readonly identity: NodeIdentity;
  readonly logger: Logger;
  readonly directory: DataDirectory;
  readonly space: NodeSpace;
  /** A custom state machine, as a function or a module URL, or null for the built-in database. */
  readonly customStateMachine: OpenStateMachine | URL | null;
  /** The node's ends of the private link to its application, if it has one. */
  readonly link?: LinkEnds | undefined;
};

/** Recovers the log, snapshots and state machine from the data directory, and logs any repairs. */
export async function recoverFiles(
  { config, directory, identity: owner, logger, customStateMachine, space }: NodeSetup,
  openStateMachine: (logLast: Index, logBase: Index) => Promise<RecoverableStateMachine>,
): Promise<RecoveredNode<RecoverableStateMachine>> {
  const { path, walDisk, snapshotsPath } = directory;
  if (customStateMachine === null) checkSpaceForDatabase(path);
  const volume = new Volume(path);
  const snapshots = leavingSpace(realDisk(snapshotsPath), volume);
  const files = { wal: walDisk, snapshots, openStateMachine };
  const onAllocation: AllocationListener = (file, error) =>
    space.gauges.log.set({ [file]: classifyFailure(error) });
  const options = {
    owner,
    segmentBytes: config.wal.segmentBytes,
    tailBytes: Math.min(computeWindowBytes(config), TAIL_BYTES_MAX),
    timer: realClock,
    volume,
    onAllocation,
  };
  const recovered = await recoverNode(files, options).catch(async (error: unknown) => {
    // Converting a database of an older format needs more blocks than its file has. The node cannot
    // start without them, so it frees the reserve, although another program may take that space.
    if (!isNoSpaceError(error) || customStateMachine !== null) throw error;
    await walDisk.remove(RESERVE_FILE).catch(() => Promise.reject(error));
    return recoverNode(files, options);
  });
  for (const note of recovered.notes) logger.info('log.note', { note });
  return recovered;
}

/** A node that has no database yet must not fill its disk with one that cannot fit. */
function checkSpaceForDatabase(path: string): void {
  const space = createNodeSpace(path, { quotaBytes: 0 });
  const { free, log, database, newestSnapshot } = space.measure();
  // Recovery may free parts of the log.
  if (database > 0 || newestSnapshot <= free + log) return;
  throw new StorageError(
    'FULL',
    `cannot create the database in ${path}: its snapshot has ${formatBytes(newestSnapshot)}, but the ` +
      `disk has ${formatBytes(free)} free; free up space. If it was just restored, move it away ` +
      'and run raftmq restore on this disk, which omits a change history that does not fit',
  );
}

/** Returns the `snapshots` field of the context, or no field if snapshots are unsupported. */
export function createSnapshotOptions(
  { snapshot, wal }: Config,
  { snapshots, stateMachine }: RecoveredNode<RecoverableStateMachine>,
  filesMax: number | null,
): Pick<RaftContext, 'snapshots'> {
  if (!stateMachine.copy || !stateMachine.install) return {};
  const [logMax, transfers] = [computeLogMax(wal.segmentBytes, filesMax), new SnapshotTransfers()];
  return { snapshots: { ...snapshot, logMax, store: snapshots, transfers } };
}

/** Returns the start options that come from the environment. The simulator supplies its own. */
export function createStartOptions(config: Config) {
  const raft = { ...config.raft, windowBytes: computeWindowBytes(config) };
  return {
    settings: createRaftSettings({ ...config, raft }),
    keepBytes: config.snapshot.keepBytes,
    needsAllVoters: config.bootstrap === 'all',
    seed: randomInt(1, 2 ** 32),
    now: realClock.now(),
  };
}

type StartOptions = Readonly<ReturnType<typeof createStartOptions>> & {
  readonly id: NodeId;
  /** The cluster's initial members, as recorded in the data directory. */
  readonly initialMembers: readonly Member[];
  /** True if no node has run from this data directory before. */
  readonly isNew: boolean;
  readonly hasNewAddress?: boolean | undefined;
  /** The cluster version of an empty log. The simulator sets it, as the snapshot of a restore does. */
  readonly initialVersion?: number;
  readonly restoredAt?: RaftState['restoredAt'];
};

/** Creates the Raft state from which a node resumes. */
export function createInitialState(
  {
    id,
    initialMembers,
    isNew,
    hasNewAddress = false,
    initialVersion,
    restoredAt = null,
    settings,
    keepBytes,
    needsAllVoters,
    seed,
    now,
  }: StartOptions,
  { log, snapshot, stateMachine }: RecoveredNode<RecoverableStateMachine>,
): RaftState {
  const { hard, base, last, terms, tail, store } = log;
  const retentionIndex = snapshot
    ? Math.max(
        computeRetentionIndex(snapshot.index, store, keepBytes),
        findMinRetentionIndex(stateMachine),
      )
    : 0;
  return createState({
    id,
    configurations: restoreConfigurations(
      bootstrapConfiguration(initialMembers, initialVersion),
      snapshot,
      log,
    ),
    wasMember: findMember(initialMembers, id) !== null,
    settings,
    seed,
    hard,
    log: { base, last, terms, tail },
    snapshot,
    retentionIndex,
    applied: stateMachine.applied,
    now,
    needsAllVoters,
    restoredAt,
    isUnknown: isNew && hasNewAddress,
    // A restarted node may have acknowledged a heartbeat without persisting its term, so it must
    // assume that it has just heard from a leader.
    lastContactAt: isNew ? Number.NEGATIVE_INFINITY : now,
  });
}

/**
 * Returns the configurations of a recovered log, starting with the one in effect at its base.
 *
 * A compacted log starts from its snapshot's configuration, unless the log itself holds a
 * configuration entry between its base and the snapshot index. In that case the configuration at
 * the base is unknown. Nothing depends on that configuration, so the first one in the log is used
 * instead.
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
  if (firstInLog && firstInLog.index <= snapshot.index) {
    return [{ ...firstInLog, index: base.index }, ...configurations];
  }
  const { index, configuration } = snapshotConfiguration(snapshot);
  return [{ index: Math.min(index, base.index), configuration }, ...configurations];
}

/** The part of the configuration that the settings of the Raft core are derived from. */
export type RaftConfig = {
  readonly raft: Config['raft'];
  readonly snapshot: Pick<Config['snapshot'], 'keepEntries'>;
};

/** Derives the timeouts and limits of the Raft core, for a real node and for a simulated one. */
export function createRaftSettings({ raft, snapshot }: RaftConfig): RaftSettings {
  return {
    heartbeatMs: raft.heartbeat,
    electionMsMin: raft.election[0],
    electionMsMax: raft.election[1],
    leaseMs: raft.election[0] / (1 + raft.clockDrift / 100),
    diskStallMs: raft.diskStall,
    inflightMessagesMax: raft.inflightMessages,
    inflightBytesMax: raft.inflightBytes,
    messageBytesMax: raft.messageBytes,
    // The cache holds at least one message, so up-to-date followers are never served from disk.
    windowBytesMax: Math.max(raft.windowBytes, raft.messageBytes),
    uncommittedBytesMax: raft.uncommittedBytes,
    keepEntries: snapshot.keepEntries,
    releasesEntries: true,
  };
}
