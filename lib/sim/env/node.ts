import { type NodeHandle, type NodeListener, startNode } from '../../../streams/node-handle.ts';
import type { NodeIdentity } from '../../protocol/peer/envelope.ts';
import type { Turn } from '../../raft/input.ts';
import {
  enabledVersion,
  maxSupportedVersion,
  NEWEST_VERSION,
  OLDEST_VERSION,
} from '../../raft/membership/cluster-version.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { Index, NodeId } from '../../raft/types.ts';
import { createInitialState } from '../../server/boot.ts';
import type { NodeContext } from '../../server/context.ts';
import { ShutdownSignal } from '../../server/shutdown-signal.ts';
import { SnapshotTransfers } from '../../server/snapshots/transfers.ts';
import type { TurnRecorder } from '../../server/turn-recorder.ts';
import { checkVersionSupported } from '../../storage/data-dir/identity.ts';
import { type RecoveredNode, recoverNode } from '../../storage/recover-node.ts';
import type { StateMachine } from '../../storage/state-machine.ts';
import { createLog } from '../../storage/wal/segment-writer.ts';
import { SILENT } from '../../util/logger.ts';
import { checkLeaderLease } from '../checkers/clocks.ts';
import { CLUSTER, createMember, initialIncarnation, startsEmpty } from '../identity.ts';
import { derivePrng, type Prng } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import { invariant } from '../violation.ts';
import type { SimHost } from './host.ts';
import { instrumentLog, instrumentStateMachine } from './instrumented.ts';
import type { CrashOptions } from './memory-file.ts';
import { isStorageError, SimStorage } from './storage.ts';
import { startThreadedNode } from './worker.ts';

/** Names of requests of one process are far from those of another. */
const REQUEST_IDS_PER_PROCESS = 1e9;

/** @param node whose it is: the server's own, unless its data is a copy of another's. */
function createEmptyDirectory(node: NodeId, incarnation: number) {
  const history = null as number | null;
  return { node, incarnation, hasLog: false, switchedTo: OLDEST_VERSION, history };
}

/** One server: the shipped node on a simulated machine, whose process comes and goes. */
export class SimNode {
  readonly id: NodeId;
  readonly host: SimHost;
  readonly storage: SimStorage;
  readonly #sim: Simulation;
  readonly #prng: Prng;
  #directory: ReturnType<typeof createEmptyDirectory>;
  #running: NodeHandle | null = null;
  #shutdown: ShutdownSignal | null = null;
  /** True from when the process was asked to stop until it has. */
  isShuttingDown = false;
  #wasLeader = false;
  /** Up to which version of the cluster its next process speaks, and the one that runs. */
  version: number;
  #runningVersion = OLDEST_VERSION;
  /** As the last turn left it; null until the first, and while no process runs. */
  state: RaftState | null = null;
  stateMachine: StateMachine | null = null;

  constructor(sim: Simulation, host: SimHost) {
    const { plan } = sim;
    const { id } = host;
    this.#sim = sim;
    this.host = host;
    this.id = id;
    this.#prng = derivePrng(plan.seed, 'server', id);
    this.storage = new SimStorage(sim, host);
    this.#directory = createEmptyDirectory(id, initialIncarnation(id, plan.disksBefore));
    this.version = plan.old.includes(id) ? OLDEST_VERSION : NEWEST_VERSION;
  }

  /** True from the start of a process to its end, while it recovers too. */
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
    return this.#directory.incarnation;
  }

  /** True if the cluster has written down what its program speaks, as another server has it. */
  isVersionRecordedIn({ configuration }: RaftState): boolean {
    const member = configuration.members.find(({ id }) => id === this.id);
    return member === undefined || maxSupportedVersion(member) === this.#runningVersion;
  }

  /** True if it has on disk, for good, who the other server is. */
  knowsIncarnation({ id }: SimNode): boolean {
    if (!this.state) return false;
    const { configuration, status, commit, log } = this.state;
    const member = configuration.members.find((item) => item.id === id);
    const isDurable = Math.min(commit, log.persisted) >= status.configurationIndex;
    return isDurable && member !== undefined && member.incarnation !== null;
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

  /** It loses its disk, and will come back with another that is empty. */
  wipe(): void {
    this.kill();
    this.storage.clear();
    this.#directory = createEmptyDirectory(this.#directory.node, this.incarnation + 1);
  }

  /** Its directory becomes a copy of that of the other, which may go on with its own. */
  copyDataFrom(other: SimNode): void {
    this.storage.copyFrom(other.storage);
    this.#directory = { ...other.#directory, hasLog: true };
  }

  #createIdentity(version: number): NodeIdentity {
    const { node, incarnation, history: clusterId } = this.#directory;
    // of two that run at once it tells who was there first
    const processId = 1 + Math.round(this.host.startedAt * 1024);
    return { cluster: CLUSTER, node, incarnation, version, processId, clusterId };
  }

  async #boot(generation: number, version: number): Promise<void> {
    const { plan, checker } = this.#sim;
    const identity = this.#createIdentity(version);
    this.#runningVersion = version;
    this.#sim.observe(() => checker.oracle.versions.recordSupport(this.id, version));
    checkVersionSupported('its directory', this.#directory.switchedTo, version);
    // until there is an identity that says so, what lies there is no log (data-directory.ts)
    if (!this.#directory.hasLog) this.storage.clear();
    const { disk: wal, snapshots } = this.storage;
    const { segmentBytes } = plan.disk;
    if (!this.#directory.hasLog) await createLog(wal, identity, segmentBytes);
    if (this.host.generation !== generation) return;
    const recovered = await recoverNode(
      { wal, snapshots, openStateMachine: async () => this.#openStateMachine() },
      {
        owner: identity,
        segmentBytes,
        tailBytes: plan.settings.windowBytesMax,
        timer: this.host.clock,
        inThreadBytes: plan.disk.inThreadBytes,
        idleMs: plan.disk.idleMs,
      },
    );
    if (this.host.generation !== generation) return;
    await this.#checkRecovery(recovered);
    if (this.host.generation !== generation) return;
    this.stateMachine = recovered.stateMachine;
    const boot = this.#createInitialState(recovered);
    this.#directory.hasLog = true;
    checkVersionSupported('its log', enabledVersion(boot.configuration), version);
    this.state = boot;
    this.#sim.observe(() => {
      checker.forNode(this.id)?.onStart(boot);
      this.#sim.trace('onStart', this.id, boot);
    });
    this.host.markReachable();
    this.#run(generation, boot, this.#createContext(recovered, boot, identity), recovered);
  }

  #openStateMachine(): StateMachine {
    const { plan, system } = this.#sim;
    const machine = system.openMachine(this.storage.openTables(), plan);
    return instrumentStateMachine(this.#sim, this.id, machine);
  }

  async #checkRecovery({ log }: RecoveredNode): Promise<void> {
    try {
      await this.#sim.checker.forNode(this.id)?.checkRecovery(log);
    } catch (reason) {
      // a bit may flip between its reading and ours: the process would meet it later
      if (isStorageError(reason) && this.#sim.unrecoverable.has(this.id)) throw reason;
      this.#sim.fail(reason);
    }
  }

  #createInitialState(recovered: RecoveredNode): RaftState {
    const { size, settings, snapshots } = this.#sim.plan;
    const { node: id, hasLog } = this.#directory;
    const initialMembers = Array.from({ length: startsEmpty(this.id) ? 0 : size }, (_, i) =>
      createMember(i + 1),
    );
    const seed = this.#prng.whole(1, 0xffff_fffe);
    const { keepBytes } = snapshots;
    const start = { id, initialMembers, isNew: !hasLog, settings, keepBytes, seed };
    return createInitialState({ ...start, now: this.host.now() }, recovered);
  }

  #createContext(
    { log, stateMachine, snapshots }: RecoveredNode,
    boot: RaftState,
    identity: NodeIdentity,
  ): NodeContext {
    const { network, plan } = this.#sim;
    const { clock, generation } = this.host;
    this.#shutdown = new ShutdownSignal();
    const traffic = new SnapshotTransfers();
    const onLog = this.#checkLogEvent.bind(this);
    return {
      clock,
      network: network.open(this.id),
      log: instrumentLog(this.#sim, this, log.store),
      stateMachine,
      ...(stateMachine.copy && { snapshots: { store: snapshots, ...plan.snapshots, traffic } }),
      logger: { ...SILENT, warn: onLog, error: onLog },
      identity,
      endpoints: createMember(this.id),
      configuredNodes: [],
      // who has a history knows where it belongs, and does not ask again
      isJoining: boot.configuration.members.length === 0,
      persistIdentity: ({ removed, version, history }) => {
        if (removed !== undefined) this.#onRemoved(removed);
        this.#directory.switchedTo = version ?? this.#directory.switchedTo;
        this.#directory.history = history ?? this.#directory.history;
      },
      limits: {
        recordBytes: 1 << 20,
        valueBytes: 1 << 16,
        pendingRequests: plan.clients.pendingRequests,
        pendingBytes: 1 << 20,
      },
      version: 'simulated',
      firstInternalId: 1 + generation * REQUEST_IDS_PER_PROCESS,
      startedAt: clock.now(),
      shutdown: this.#shutdown,
      recorder: this.#createRecorder(),
    };
  }

  /**
   * Of all that a node tells its operator, what must not be. A snapshot may arrive otherwise than it left only if
   * a power failure has taken a part of it: what its sender reads is checked, and so is mail on its way.
   */
  #checkLogEvent(event: string): void {
    this.#sim.observe(() => {
      const isExplained = event !== 'snapshot.damaged' || this.storage.mayBeDamaged;
      invariant(
        isExplained,
        `n${this.id} reported a corrupt snapshot, but no fault damaged its disk`,
      );
      const isSame = event !== 'database.differs';
      invariant(isSame, `n${this.id} reported that its database differs from the others`);
      invariant(
        event !== 'request.failed',
        `n${this.id} threw an exception while handling a request`,
      );
    });
  }

  #onRemoved(index: Index): void {
    this.#sim.observe(() => {
      this.#sim.checker.checkRemoval(this.id, index);
      this.#sim.trace('onNote', this.id, 'learns that it was removed');
      this.#sim.offline.add(this.id);
    });
    this.shutDown();
  }

  #createRecorder(): TurnRecorder {
    let currentTurn: Turn;
    return {
      before: (_, turn) => {
        currentTurn = turn;
      },
      after: (outcome) => {
        this.state = outcome.state;
        this.#sim.observe(() => this.#observeTurn(currentTurn, outcome));
      },
    };
  }

  #observeTurn(turn: Turn, outcome: Output): void {
    const { counters, checker, plan, nodes } = this.#sim;
    counters.turns += 1;
    counters.inputs += turn.inputs.length;
    if (this.isLeader && !this.#wasLeader) counters.elections += 1;
    this.#wasLeader = this.isLeader;
    this.#sim.trace('onTurn', this.id, turn, outcome);
    checker.forNode(this.id)?.checkTurn(turn, outcome);
    this.#sim.checkLifetimes();
    // clocks that jump end a lease before its leader knows
    if (!plan.clients.hasLeaseReads || checker.untrusted.has(this.id)) return;
    const trusted = nodes.filter((item) => !checker.untrusted.has(item.id));
    checkLeaderLease(this, trusted);
  }

  #run(
    generation: number,
    boot: RaftState,
    context: NodeContext,
    { snapshots }: RecoveredNode,
  ): void {
    const { seed, threadedPart } = this.#sim.plan;
    const isThreaded = derivePrng(seed, 'threads', this.id, generation).happens(threadedPart);
    const onError = (reason: unknown): void => this.#onExit(generation, reason);
    const listener: NodeListener = {
      onError,
      onComplete: () => void this.#close(generation, context).catch(onError),
    };
    this.#running = isThreaded
      ? startThreadedNode(boot, context, snapshots, listener)
      : startNode(boot, context, listener);
  }

  /** As a process does that was asked to stop: it closes what it has open, and ends. */
  async #close(generation: number, { log, stateMachine, network }: NodeContext): Promise<void> {
    await network.close();
    this.#sim.network.close(this.id, true);
    await stateMachine.close();
    await log.close();
    if (this.host.generation !== generation) return;
    this.storage.closeTables();
    this.#onExit(generation, null);
  }

  /** The process ends by itself. @param reason null if it was asked to. */
  #onExit(generation: number, reason: unknown): void {
    if (this.host.generation !== generation) return;
    this.#terminate(true);
    this.#sim.observe(() => this.#sim.onProcessExit(this, reason));
  }

  shutDown(): void {
    this.isShuttingDown = true;
    this.host.run(() => this.#shutdown?.request());
  }

  kill(): void {
    if (this.isUp) this.#terminate(true);
  }

  /** The machine loses power, whether a process runs or not. */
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
    this.#sim.network.close(this.id, isDetected);
    this.storage.onProcessExit();
    this.#sim.observe(() => this.#sim.trace('onStop', this.id));
  }
}
