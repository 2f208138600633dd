import type { Config } from '../../../config/schema.ts';
import type { NodeIdentity } from '../../../lib/protocol/peer/envelope.ts';
import type { Turn } from '../../../lib/raft/input.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import type { Output } from '../../../lib/raft/output.ts';
import type { RaftState } from '../../../lib/raft/state/state.ts';
import type { Member, NodeId } from '../../../lib/raft/types.ts';
import type { NodeContext } from '../../../lib/server/context.ts';
import { SpaceGauges } from '../../../lib/server/disk/gauges.ts';
import { measureDisk, type NodeSpace } from '../../../lib/server/disk/node-space.ts';
import { PeerStatus } from '../../../lib/server/observability/peer-status.ts';
import type { createInitialState } from '../../../lib/server/startup/boot.ts';
import type { TurnRecorder } from '../../../lib/server/turns/turn-recorder.ts';
import type { SimHost } from '../../../lib/sim/env/host.ts';
import { withOverrides } from '../../../lib/sim/env/instrumented.ts';
import { createEmptyDirectory, SimNode, type SimNodeContext } from '../../../lib/sim/env/node.ts';
import { idsUpTo } from '../../../lib/sim/faults/schedule.ts';
import { createMember } from '../../../lib/sim/identity.ts';
import type { Disk } from '../../../lib/storage/fs/disk.ts';
import type { LogStore } from '../../../lib/storage/log-store.ts';
import type { RecoveredNode, recoverNode } from '../../../lib/storage/recover-node.ts';
import { leavingSpace } from '../../../lib/storage/space/volume.ts';
import type { StateMachine } from '../../../lib/storage/state-machine.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import type { NodeChecker } from '../checkers/cluster-checker.ts';
import type { FullReplicaChecker } from '../checkers/replicas.ts';
import type { CheckedContext } from '../context.ts';
import { listFileSizes } from './disk-images.ts';
import { FullStorage } from './storage.ts';

type FullNodeContext = SimNodeContext &
  CheckedContext & {
    readonly replicas: FullReplicaChecker;
    readonly unrecoverable: ReadonlyMap<NodeId, string>;
    readonly isPendingLimitLifted: boolean;
  };

/** How an operator has set up a node, where that differs from the plan (see ../faults/origins.ts). */
type NodeSetup = {
  /** The wall-clock time from which a restored node derives its term and revision. */
  readonly restoredAt?: number;
  /** The IDs in the node's configuration file. An empty list makes the node join. */
  readonly initialMembers?: readonly NodeId[];
  readonly bootstrap?: Config['bootstrap'];
  /** The setting `db.quotaBytes`. It needs a disk with a size. */
  readonly quotaBytes?: number;
  /** The checksum of the backup that `restore` writes. */
  readonly origin?: number;
  /** Writes a backup to the snapshot directory of a new data directory. */
  readonly restore?: (snapshots: Disk) => Promise<unknown>;
};

/** The host on which a duplicate process runs with a copy of another node's data. It counts as a spare. */
export const DUPLICATE_ID = 121;

/** What a flight recording is charged for one input. It is high, so that short runs fill the ring. */
const RECORDED_INPUT_BYTES = 4096;

/** A node that a scenario can set up, and whose log, turns and applies the checker of Raft follows. */
export class FullNode extends SimNode {
  declare readonly storage: FullStorage;
  declare protected readonly sim: FullNodeContext;
  setup: NodeSetup = {};
  /** The findings of the latest process's handshake. */
  peerStatus = new PeerStatus();

  constructor(sim: FullNodeContext, host: SimHost) {
    super(sim, host, new FullStorage(sim, host));
  }

  /** Null while the node is untrusted. */
  get #checker(): NodeChecker | null {
    return this.sim.checker.forNode(this.id);
  }

  override start(): void {
    const { versions } = this.sim.checker.oracle;
    if (!this.isUp) this.sim.observe(() => versions.recordSupport(this.id, this.version));
    super.start();
  }

  /**
   * Returns true if this node has the other's incarnation in a committed, durable configuration.
   */
  knowsIncarnation({ id }: FullNode): boolean {
    if (!this.state) return false;
    const { configuration, status, commit, log } = this.state;
    const member = configuration.members.find((item) => item.id === id);
    const isDurable = Math.min(commit, log.persisted) >= status.configurationIndex;
    return isDurable && member !== undefined && member.incarnation !== null;
  }

  /** Kills the process and replaces its disk with an empty one. */
  wipe(): void {
    this.kill();
    this.storage.clear();
    this.directory = createEmptyDirectory(this.directory.node, this.incarnation + 1);
  }

  /** Replaces this node's data directory with a copy of the other's, which may keep running. */
  copyDataFrom(other: FullNode): void {
    this.storage.copyFrom(other.storage);
    this.directory = { ...other.directory, hasLog: true };
  }

  protected override get initialMembers(): readonly Member[] {
    // The duplicate also has the configuration file of an initial member.
    const copied = this.id === DUPLICATE_ID ? idsUpTo(this.sim.plan.size) : undefined;
    return (this.setup.initialMembers ?? copied)?.map(createMember) ?? super.initialMembers;
  }

  protected override createIdentity(version: number): NodeIdentity {
    return { ...super.createIdentity(version), origin: this.setup.origin ?? null };
  }

  protected override async createDirectory(identity: NodeIdentity): Promise<void> {
    const created = super.createDirectory(identity);
    // A later process gets another disk.
    const { snapshots } = this.storage;
    await created;
    await this.setup.restore?.(snapshots);
  }

  protected override async recover(
    ...[files, options]: Parameters<typeof recoverNode<StateMachine>>
  ): Promise<RecoveredNode> {
    const { generation } = this.host;
    const volume = this.storage.sized?.volume ?? null;
    const snapshots = volume ? leavingSpace(files.snapshots, volume) : files.snapshots;
    const recovered = await super.recover({ ...files, snapshots }, { ...options, volume });
    if (this.host.generation === generation) await this.#checkRecovery(recovered);
    return recovered;
  }

  async #checkRecovery({ log }: RecoveredNode): Promise<void> {
    try {
      await this.#checker?.checkRecovery(log);
    } catch (reason) {
      // A bit can flip, or a write of the log can fail, between recovery and this check. The process
      // would hit that error later.
      const isExplained = this.storage.hasFailed || this.sim.unrecoverable.has(this.id);
      if (reason instanceof StorageError && isExplained) throw reason;
      this.sim.fail(reason);
    }
  }

  protected override openStateMachine(): StateMachine {
    const stateMachine = super.openStateMachine();
    const { install } = stateMachine;
    return withOverrides(stateMachine, {
      apply: (entries) => {
        const results = stateMachine.apply(entries);
        this.sim.observe(() => this.#checker?.checkApply(entries));
        return results;
      },
      ...(install && {
        install: async (content) => {
          await install(content);
          this.sim.observe(() => this.#checker?.onRestore(stateMachine.applied));
        },
      }),
    });
  }

  protected override createStart(): Parameters<typeof createInitialState>[0] {
    const { restoredAt, bootstrap } = this.setup;
    const restore = restoredAt === undefined ? {} : { restoredAt, initialVersion: NEWEST_VERSION };
    return { ...super.createStart(), ...restore, needsAllVoters: bootstrap === 'all' };
  }

  protected override createContext(
    recovered: RecoveredNode,
    boot: RaftState,
    identity: NodeIdentity,
  ): NodeContext {
    const { sim } = this;
    const context = super.createContext(recovered, boot, identity);
    this.peerStatus = context.peerStatus as PeerStatus;
    return {
      ...context,
      log: this.#observeWrites(context.log),
      persistIdentity: (changes) => {
        const { removed } = changes;
        if (removed !== undefined) sim.observe(() => sim.checker.checkRemoval(this.id, removed));
        return context.persistIdentity(changes);
      },
      limits: {
        ...context.limits,
        get pendingRequests(): number {
          return sim.isPendingLimitLifted ? Infinity : sim.plan.clients.pendingRequests;
        },
      },
      recorder: this.#chargeRecordings(context.recorder as TurnRecorder),
      space: this.#createSpace(context.space),
    };
  }

  #observeWrites(log: LogStore): LogStore {
    const onDurable = (): void => this.sim.observe(() => this.#checker?.onWriteDurable());
    return withOverrides(log, {
      commit: (writes) => {
        this.sim.observe(() => this.#checker?.onWriteStart(writes));
        const pending = log.commit(writes);
        return pending ? pending.then(onDurable) : onDurable();
      },
    });
  }

  #chargeRecordings(recorder: TurnRecorder): TurnRecorder {
    return {
      ...recorder,
      before: (state, turn) => {
        recorder.before(state, turn);
        this.storage.sized?.record(RECORDED_INPUT_BYTES * turn.inputs.length);
      },
    };
  }

  /** @param unsized the view of a disk without a size. */
  #createSpace(unsized: NodeSpace | undefined): NodeSpace | undefined {
    const {
      storage,
      setup: { quotaBytes = 0 },
    } = this;
    const { disk, snapshots, sized } = storage;
    if (!sized) return unsized && { ...unsized, quotaBytes };
    const measure = () =>
      measureDisk(
        sized.volume,
        listFileSizes(disk),
        listFileSizes(snapshots),
        storage.databaseBytes,
      );
    return { gauges: new SpaceGauges(), quotaBytes, volumeId: `disk ${this.id}`, measure };
  }

  protected override checkLogEvent(event: string): void {
    const isExplained = event === 'database.differs' && this.sim.replicas.diverged.size > 0;
    if (!isExplained) super.checkLogEvent(event);
  }

  /** The oracle records the committed entries. */
  protected override checkTurn(turn: Turn, output: Output): void {
    this.#checker?.checkTurn(turn, output);
  }
}
