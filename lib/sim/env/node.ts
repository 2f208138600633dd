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
import { mustHoldLease } from '../checkers/clocks.ts';
import { CLUSTER, incarnationOf, isNew, memberOf } from '../identity.ts';
import { type Chance, chanceOf } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import { rule } from '../violation.ts';
import type { Host } from './host.ts';
import { watchedLog, watchedMachine } from './instrumented.ts';
import type { Crash } from './memory-file.ts';
import { isOfDisk, Storage } from './storage.ts';
import { startThreadedNode } from './worker.ts';

/** Names of requests of one process are far from those of another. */
const TOKENS = 1e9;

/** @param node whose it is: the server's own, unless its data is a copy of another's. */
function emptyDirectory(node: NodeId, incarnation: number) {
  const history = null as number | null;
  return { node, incarnation, hasLog: false, switchedTo: OLDEST_VERSION, history };
}

/** One server: the shipped node on a simulated machine, whose process comes and goes. */
export class SimServer {
  readonly id: NodeId;
  readonly host: Host;
  readonly storage: Storage;
  readonly #sim: Simulation;
  readonly #chance: Chance;
  #directory: ReturnType<typeof emptyDirectory>;
  #running: NodeHandle | null = null;
  #shutdown: ShutdownSignal | null = null;
  /** True from when the process was asked to stop until it has. */
  isLeaving = false;
  #hasLed = false;
  /** Up to which version of the cluster its next process speaks, and the one that runs. */
  version: number;
  #speaks = OLDEST_VERSION;
  /** As the last turn left it; null until the first, and while no process runs. */
  state: RaftState | null = null;
  machine: StateMachine | null = null;

  constructor(sim: Simulation, host: Host) {
    const { plan } = sim;
    const { id } = host;
    this.#sim = sim;
    this.host = host;
    this.id = id;
    this.#chance = chanceOf(plan.seed, 'server', id);
    this.storage = new Storage(sim, host);
    this.#directory = emptyDirectory(id, incarnationOf(id, plan.disksBefore));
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
  isKnownTo({ configuration }: RaftState): boolean {
    const member = configuration.members.find(({ id }) => id === this.id);
    return member === undefined || maxSupportedVersion(member) === this.#speaks;
  }

  /** True if it has on disk, for good, who the other server is. */
  knows({ id }: SimServer): boolean {
    if (!this.state) return false;
    const { configuration, status, commit, log } = this.state;
    const member = configuration.members.find((one) => one.id === id);
    const isForGood = Math.min(commit, log.persisted) >= status.configurationIndex;
    return isForGood && member !== undefined && member.incarnation !== null;
  }

  start(): void {
    if (this.isUp) return;
    this.host.begin();
    this.storage.beginProcess();
    const { life } = this.host;
    this.#boot(life, this.version).catch((reason: unknown) => this.#fail(life, reason));
  }

  /** It loses its disk, and will come back with another that is empty. */
  wipe(): void {
    this.kill();
    this.storage.clear();
    this.#directory = emptyDirectory(this.#directory.node, this.incarnation + 1);
  }

  /** Its directory becomes a copy of that of the other, which may go on with its own. */
  copy(other: SimServer): void {
    this.storage.copy(other.storage);
    this.#directory = { ...other.#directory, hasLog: true };
  }

  #identity(version: number): NodeIdentity {
    const { node, incarnation, history: clusterId } = this.#directory;
    // of two that run at once it tells who was there first
    const processId = 1 + Math.round(this.host.begunAt * 1024);
    return { cluster: CLUSTER, node, incarnation, version, processId, clusterId };
  }

  async #boot(life: number, version: number): Promise<void> {
    const { plan, judge } = this.#sim;
    const identity = this.#identity(version);
    this.#speaks = version;
    this.#sim.look(() => judge.oracle.versions.speaks(this.id, version));
    checkVersionSupported('its directory', this.#directory.switchedTo, version);
    // until there is an identity that says so, what lies there is no log (data-directory.ts)
    if (!this.#directory.hasLog) this.storage.clear();
    const { disk: wal, snapshots } = this.storage;
    const { segmentBytes } = plan.disk;
    if (!this.#directory.hasLog) await createLog(wal, identity, segmentBytes);
    if (this.host.life !== life) return;
    const recovered = await recoverNode(
      { wal, snapshots, openStateMachine: async () => this.#openMachine() },
      {
        owner: identity,
        segmentBytes,
        tailBytes: plan.settings.windowBytesMax,
        timer: this.host.clock,
        inThreadBytes: plan.disk.inThreadBytes,
        idleMs: plan.disk.idleMs,
      },
    );
    if (this.host.life !== life) return;
    await this.#mustHaveAll(recovered);
    if (this.host.life !== life) return;
    this.machine = recovered.stateMachine;
    const boot = this.#stateAtStart(recovered);
    this.#directory.hasLog = true;
    checkVersionSupported('its log', enabledVersion(boot.configuration), version);
    this.state = boot;
    this.#sim.look(() => {
      judge.of(this.id)?.began(boot);
      this.#sim.tell('began', this.id, boot);
    });
    this.host.open();
    this.#run(life, boot, this.#world(recovered, boot, identity), recovered);
  }

  #openMachine(): StateMachine {
    const { plan, subject } = this.#sim;
    const machine = subject.openMachine(this.storage.openTables(), plan);
    return watchedMachine(this.#sim, this.id, machine);
  }

  async #mustHaveAll({ log }: RecoveredNode): Promise<void> {
    try {
      await this.#sim.judge.of(this.id)?.recovered(log);
    } catch (reason) {
      // a bit may flip between its reading and ours: the process would meet it later
      if (isOfDisk(reason) && this.#sim.lost.has(this.id)) throw reason;
      this.#sim.fail(reason);
    }
  }

  #stateAtStart(recovered: RecoveredNode): RaftState {
    const { size, settings, snapshots } = this.#sim.plan;
    const { node: id, hasLog } = this.#directory;
    const initialMembers = Array.from({ length: isNew(this.id) ? 0 : size }, (_, i) =>
      memberOf(i + 1),
    );
    const seed = this.#chance.whole(1, 0xffff_fffe);
    const { keepBytes } = snapshots;
    const start = { id, initialMembers, isNew: !hasLog, settings, keepBytes, seed };
    return createInitialState({ ...start, now: this.host.now() }, recovered);
  }

  #world(
    { log, stateMachine, snapshots }: RecoveredNode,
    boot: RaftState,
    identity: NodeIdentity,
  ): NodeContext {
    const { network, plan } = this.#sim;
    const { clock, life } = this.host;
    this.#shutdown = new ShutdownSignal();
    const traffic = new SnapshotTransfers();
    const hears = this.#hears.bind(this);
    return {
      clock,
      network: network.open(this.id),
      log: watchedLog(this.#sim, this, log.store),
      stateMachine,
      ...(stateMachine.copy && { snapshots: { store: snapshots, ...plan.snapshots, traffic } }),
      logger: { ...SILENT, warn: hears, error: hears },
      identity,
      endpoints: memberOf(this.id),
      configuredNodes: [],
      // who has a history knows where it belongs, and does not ask again
      isJoining: boot.configuration.members.length === 0,
      persistIdentity: ({ removed, version, history }) => {
        if (removed !== undefined) this.#removed(removed);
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
      firstInternalId: 1 + life * TOKENS,
      startedAt: clock.now(),
      shutdown: this.#shutdown,
      recorder: this.#recorder(),
    };
  }

  /**
   * Of all that a node tells its operator, what must not be. A snapshot may arrive otherwise than it left only if
   * a power failure has taken a part of it: what its sender reads is checked, and so is mail on its way.
   */
  #hears(event: string): void {
    this.#sim.look(() => {
      const isRight = event !== 'snapshot.damaged' || this.storage.wasHurt;
      rule(isRight, `n${this.id} says that a snapshot is damaged, and its disk was always well`);
      const isSame = event !== 'database.differs';
      rule(isSame, `server ${this.id} has another database than the others`);
      rule(event !== 'request.failed', `server ${this.id} threw an exception on a request`);
    });
  }

  #removed(index: Index): void {
    this.#sim.look(() => {
      this.#sim.judge.removed(this.id, index);
      this.#sim.tell('noted', this.id, 'is told that it was removed');
      this.#sim.gone.add(this.id);
    });
    this.leave();
  }

  #recorder(): TurnRecorder {
    let taken: Turn;
    return {
      before: (_, turn) => {
        taken = turn;
      },
      after: (outcome) => {
        this.state = outcome.state;
        this.#sim.look(() => this.#show(taken, outcome));
      },
    };
  }

  #show(turn: Turn, outcome: Output): void {
    const { tally, judge, plan, servers } = this.#sim;
    tally.turns += 1;
    tally.inputs += turn.inputs.length;
    if (this.isLeader && !this.#hasLed) tally.elections += 1;
    this.#hasLed = this.isLeader;
    this.#sim.tell('turn', this.id, turn, outcome);
    judge.of(this.id)?.seen(turn, outcome);
    this.#sim.lookAtLives();
    // clocks that jump end a lease before its leader knows
    if (!plan.clients.hasLeaseReads || judge.forgotten.has(this.id)) return;
    const heard = servers.filter((one) => !judge.forgotten.has(one.id));
    mustHoldLease(this, heard);
  }

  #run(life: number, boot: RaftState, world: NodeContext, { snapshots }: RecoveredNode): void {
    const { seed, threadedPart } = this.#sim.plan;
    const isThreaded = chanceOf(seed, 'threads', this.id, life).happens(threadedPart);
    const onError = (reason: unknown): void => this.#fail(life, reason);
    const listener: NodeListener = {
      onError,
      onComplete: () => void this.#close(life, world).catch(onError),
    };
    this.#running = isThreaded
      ? startThreadedNode(boot, world, snapshots, listener)
      : startNode(boot, world, listener);
  }

  /** As a process does that was asked to stop: it closes what it has open, and ends. */
  async #close(life: number, { log, stateMachine, network }: NodeContext): Promise<void> {
    await network.close();
    this.#sim.network.close(this.id, true);
    await stateMachine.close();
    await log.close();
    if (this.host.life !== life) return;
    this.storage.closeTables();
    this.#fail(life, null);
  }

  /** The process ends by itself. @param reason null if it was asked to. */
  #fail(life: number, reason: unknown): void {
    if (this.host.life !== life) return;
    this.#end(true);
    this.#sim.look(() => this.#sim.ended(this, reason));
  }

  leave(): void {
    this.isLeaving = true;
    this.host.run(() => this.#shutdown?.request());
  }

  kill(): void {
    if (this.isUp) this.#end(true);
  }

  /** The machine loses power, whether a process runs or not. */
  losePower(crash: Crash): void {
    if (this.isUp) this.#end(false);
    this.storage.losePower(crash);
  }

  #end(isNoticed: boolean): void {
    this.host.end();
    this.#running?.stop();
    this.#running = null;
    this.#shutdown = null;
    this.isLeaving = false;
    this.state = null;
    this.machine = null;
    this.#sim.network.close(this.id, isNoticed);
    this.storage.endProcess();
    this.#sim.look(() => this.#sim.tell('ended', this.id));
  }
}
