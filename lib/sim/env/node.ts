import type { NodeIdentity } from '../../protocol/peer/envelope.ts';
import type { Turn } from '../../raft/input.ts';
import {
  enabledVersion,
  maxSupportedVersion,
  NEWEST_VERSION,
  OLDEST_VERSION,
  PREVIOUS_VERSION,
} from '../../raft/membership/cluster-version.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { Member, NodeId } from '../../raft/types.ts';
import { guardInstalls } from '../../server/common/install-guard.ts';
import { ShutdownSignal } from '../../server/common/shutdown-signal.ts';
import type { NodeContext } from '../../server/context.ts';
import { PeerStatus } from '../../server/observability/peer-status.ts';
import { SnapshotTransfers } from '../../server/observability/snapshot-transfers.ts';
import { createInitialState } from '../../server/startup/boot.ts';
import type { TurnRecorder } from '../../server/turns/turn-recorder.ts';
import { checkVersionSupported } from '../../storage/data-dir/identity.ts';
import { type RecoveredNode, recoverNode } from '../../storage/recover-node.ts';
import type { StateMachine } from '../../storage/state-machine.ts';
import { createLog } from '../../storage/wal/segment-writer.ts';
import { SILENT } from '../../util/logger.ts';
import { CLUSTER, createMember, initialIncarnation, isSpare } from '../identity.ts';
import { derivePrng, type Prng } from '../prng.ts';
import { invariant } from '../violation.ts';
import type { SimHost } from './host.ts';
import {
  type InstrumentationContext,
  instrumentLog,
  instrumentStateMachine,
} from './instrumented.ts';
import type { CrashOptions } from './memory-file.ts';
import type { SimNetwork } from './network.ts';
import { type NodeListener, type Pipeline, runPipeline } from './pipeline.ts';
import { createSimSpace } from './space.ts';
import { SimStorage } from './storage.ts';
import { startThreadedNode } from './worker.ts';

export type SimNodeContext = InstrumentationContext & {
  readonly network: SimNetwork;
  readonly offline: Set<NodeId>;
  checkLifetimes(): void;
  onProcessExit(node: SimNode, reason: unknown): void;
};

const LIMITS = { recordBytes: 1 << 20, valueBytes: 1 << 16, pendingBytes: 1 << 20 };

/** Keeps the internal request IDs of successive processes far apart. */
const REQUEST_IDS_PER_PROCESS = 1e9;

/**
 * Returns the identity state of a new data directory. `switchedTo` is the enabled cluster version,
 * and `history` is the cluster ID.
 * @param node the node ID in the directory. It differs from the host's ID only for copied data.
 */
export function createEmptyDirectory(node: NodeId, incarnation: number) {
  const history = null as number | null;
  return { node, incarnation, hasLog: false, switchedTo: OLDEST_VERSION, history };
}

/** A production node on a simulated host. The object persists while its process restarts. */
export class SimNode {
  readonly id: NodeId;
  readonly host: SimHost;
  readonly storage: SimStorage;
  protected readonly sim: SimNodeContext;
  readonly #prng: Prng;
  protected directory: ReturnType<typeof createEmptyDirectory>;
  #running: Pipeline | null = null;
  #shutdown: ShutdownSignal | null = null;
  /** True from the request to shut down until the process exits. */
  isShuttingDown = false;
  #wasLeader = false;
  /** The highest cluster version that the next process supports. */
  version: number;
  /** The highest cluster version that the latest process supports. */
  runningVersion = NEWEST_VERSION;
  /**
   * The Raft state after the latest turn. Null until recovery finishes, and while the node is down.
   */
  state: RaftState | null = null;
  stateMachine: StateMachine | null = null;

  constructor(sim: SimNodeContext, host: SimHost, storage = new SimStorage(sim, host)) {
    const { plan } = sim;
    const { id } = host;
    this.sim = sim;
    this.host = host;
    this.id = id;
    this.#prng = derivePrng(plan.seed, 'server', id);
    this.storage = storage;
    this.directory = createEmptyDirectory(id, initialIncarnation(id, plan.disksBefore));
    this.version = plan.old.includes(id) ? PREVIOUS_VERSION : NEWEST_VERSION;
  }

  /** True while a process exists, including during recovery. */
  get isUp(): boolean {
    return this.host.isAlive;
  }

  get isServing(): boolean {
    return this.#running !== null;
  }

  get isLeader(): boolean {
    return this.state?.role.name === 'leader';
  }

  get incarnation(): number {
    return this.directory.incarnation;
  }

  /**
   * Returns true if the given configuration records the version that this node's process supports.
   */
  isVersionRecordedIn({ configuration }: RaftState): boolean {
    const member = configuration.members.find(({ id }) => id === this.id);
    return member === undefined || maxSupportedVersion(member) === this.runningVersion;
  }

  start(): void {
    if (this.isUp) return;
    this.host.start();
    this.storage.onProcessStart();
    const { generation } = this.host;
    this.#boot(generation, this.version).catch((reason: unknown) =>
      this.#onExit(generation, reason),
    );
  }

  protected createIdentity(version: number): NodeIdentity {
    const { node, incarnation, history: clusterId } = this.directory;
    // The process ID orders two processes that run at the same time by their start.
    const processId = 1 + Math.round(this.host.startedAt * 1024);
    return { cluster: CLUSTER, node, incarnation, version, processId, clusterId, origin: null };
  }

  async #boot(generation: number, version: number): Promise<void> {
    const { plan } = this.sim;
    const identity = this.createIdentity(version);
    this.runningVersion = version;
    checkVersionSupported('the data directory', this.directory.switchedTo, version);
    if (!this.directory.hasLog) await this.createDirectory(identity);
    if (this.host.generation !== generation) return;
    // The checkers inspect the state machine itself.
    let unguarded: StateMachine | null = null;
    const openStateMachine = async (): Promise<StateMachine> => {
      unguarded = this.openStateMachine();
      return guardInstalls(unguarded);
    };
    const { disk: wal, snapshots } = this.storage;
    const recovered = await this.recover(
      { wal, snapshots, openStateMachine },
      {
        owner: identity,
        segmentBytes: plan.disk.segmentBytes,
        tailBytes: plan.config.raft.windowBytes,
        timer: this.host.clock,
        inThreadBytes: plan.disk.inThreadBytes,
        idleMs: plan.disk.idleMs,
        volume: null,
      },
    );
    if (this.host.generation !== generation) return;
    this.stateMachine = unguarded;
    const boot = createInitialState(this.createStart(), recovered);
    this.directory.hasLog = true;
    checkVersionSupported('the log', enabledVersion(boot.configuration), version);
    this.state = boot;
    this.sim.observe(() => this.sim.trace('onStart', this.id, boot));
    this.host.markReachable();
    this.#run(generation, boot, this.createContext(recovered, boot, identity), recovered);
  }

  /** As in a real data directory, log files are discarded unless the identity records that the log was created. */
  protected async createDirectory(identity: NodeIdentity): Promise<void> {
    this.storage.clear();
    await createLog(this.storage.disk, identity, this.sim.plan.disk.segmentBytes);
  }

  protected recover(...args: Parameters<typeof recoverNode<StateMachine>>): Promise<RecoveredNode> {
    return recoverNode(...args);
  }

  protected openStateMachine(): StateMachine {
    const { plan, system } = this.sim;
    const stateMachine = system.openMachine(this.storage.openTables(), plan, this.id);
    return instrumentStateMachine(this.sim, this, stateMachine);
  }

  protected get initialMembers(): readonly Member[] {
    const length = isSpare(this.id) ? 0 : this.sim.plan.size;
    return Array.from({ length }, (_, i) => createMember(i + 1));
  }

  protected createStart(): Parameters<typeof createInitialState>[0] {
    const { settings, snapshots } = this.sim.plan;
    const { node: id, hasLog } = this.directory;
    const { initialMembers } = this;
    const seed = this.#prng.integer(1, 0xffff_fffe);
    const { keepBytes } = snapshots;
    const start = { id, initialMembers, isNew: !hasLog, settings, keepBytes, seed };
    return { ...start, needsAllVoters: false, now: this.host.now() };
  }

  protected createContext(
    { log, stateMachine, snapshots }: RecoveredNode,
    boot: RaftState,
    identity: NodeIdentity,
  ): NodeContext {
    const { network, plan } = this.sim;
    const { clock, generation } = this.host;
    this.#shutdown = new ShutdownSignal();
    const transfers = new SnapshotTransfers();
    const onLog = this.checkLogEvent.bind(this);
    return {
      clock,
      network: network.open(this.id),
      log: instrumentLog(this.host, this.storage, log.store),
      stateMachine,
      ...(stateMachine.copy && { snapshots: { store: snapshots, ...plan.snapshots, transfers } }),
      logger: { ...SILENT, warn: onLog, error: onLog },
      identity,
      endpoints: createMember(this.id),
      configuredNodes: [],
      initialMembers: this.initialMembers,
      isBuiltInMachine: stateMachine.managedStorage !== undefined,
      peerStatus: new PeerStatus(),
      // A node that already has members in its configuration does not join again.
      isJoining: boot.configuration.members.length === 0,
      persistIdentity: ({ removed, version, history }) => {
        if (removed !== undefined) this.#onRemoved();
        this.directory.switchedTo = version ?? this.directory.switchedTo;
        this.directory.history = history ?? this.directory.history;
      },
      limits: { ...LIMITS, pendingRequests: plan.clients.pendingRequests },
      version: 'simulated',
      firstInternalId: 1 + generation * REQUEST_IDS_PER_PROCESS,
      startedAt: clock.now(),
      shutdown: this.#shutdown,
      recorder: this.#createRecorder(),
      space: createSimSpace(plan, this.id, this.storage),
    };
  }

  /**
   * Fails the run if the node logs an event that must never occur. A snapshot may be corrupt only
   * after a power failure or bit rot, because both the sender's reads and the messages are
   * checksummed.
   */
  protected checkLogEvent(event: string): void {
    this.sim.observe(() => {
      const isExplained = event !== 'snapshot.damaged' || this.storage.mayBeDamaged;
      invariant(
        isExplained,
        `n${this.id} reported a corrupt snapshot, but no fault damaged its disk`,
      );
      invariant(
        event !== 'database.differs',
        `n${this.id} reported that its database differs from the others`,
      );
      invariant(
        event !== 'request.failed',
        `n${this.id} threw an exception while handling a request`,
      );
    });
  }

  #onRemoved(): void {
    this.sim.observe(() => {
      this.sim.trace('onNote', this.id, 'learns that it was removed');
      this.sim.offline.add(this.id);
    });
    this.shutDown();
  }

  #createRecorder(): TurnRecorder {
    let currentTurn: Turn;
    return {
      before: (_, turn) => {
        currentTurn = turn;
      },
      after: (output) => {
        this.state = output.state;
        this.sim.observe(() => this.#observeTurn(currentTurn, output));
      },
    };
  }

  #observeTurn(turn: Turn, output: Output): void {
    const { counters } = this.sim;
    counters.turns += 1;
    counters.inputs += turn.inputs.length;
    if (this.isLeader && !this.#wasLeader) counters.elections += 1;
    this.#wasLeader = this.isLeader;
    this.sim.trace('onTurn', this.id, turn, output);
    this.checkTurn(turn, output);
    this.sim.checkLifetimes();
  }

  /** Runs before any output of the turn takes effect. */
  protected checkTurn(_: Turn, { applyBatch }: Output): void {
    if (applyBatch) this.sim.replicas.onCommitted(applyBatch.entries);
  }

  #run(
    generation: number,
    boot: RaftState,
    context: NodeContext,
    { snapshots }: RecoveredNode,
  ): void {
    const { seed, threadedPart } = this.sim.plan;
    const isThreaded = derivePrng(seed, 'threads', this.id, generation).happens(threadedPart);
    const onError = (reason: unknown): void => this.#onExit(generation, reason);
    const listener: NodeListener = {
      onError,
      onComplete: () => void this.#close(generation, context).catch(onError),
    };
    this.#running = isThreaded
      ? startThreadedNode(boot, context, snapshots, listener)
      : runPipeline(boot, context, listener);
  }

  /** Completes a graceful shutdown: closes the node's resources and exits. */
  async #close(generation: number, { log, stateMachine, network }: NodeContext): Promise<void> {
    await network.close();
    this.sim.network.close(this.id, true);
    await stateMachine.close();
    await log.close();
    if (this.host.generation !== generation) return;
    this.storage.closeTables();
    this.#onExit(generation, null);
  }

  /**
   * Handles a process that exits by itself.
   *
   * @param reason the error, or null after a graceful shutdown.
   */
  #onExit(generation: number, reason: unknown): void {
    if (this.host.generation !== generation) return;
    this.#terminate(true);
    this.sim.observe(() => this.sim.onProcessExit(this, reason));
  }

  shutDown(): void {
    this.isShuttingDown = true;
    this.host.run(() => this.#shutdown?.request());
  }

  kill(): void {
    if (this.isUp) this.#terminate(true);
  }

  /** Simulates a power failure on the host, whether or not a process is running. */
  losePower(crash: CrashOptions): void {
    if (this.isUp) this.#terminate(false);
    this.storage.losePower(crash);
  }

  #terminate(isDetected: boolean): void {
    this.host.stop();
    this.#running?.stop();
    this.#running = null;
    this.#shutdown = null;
    this.isShuttingDown = false;
    this.state = null;
    this.stateMachine = null;
    this.sim.network.close(this.id, isDetected);
    this.storage.onProcessExit();
    this.sim.observe(() => this.sim.trace('onStop', this.id));
  }
}
