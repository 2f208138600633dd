import type { ErrorReply, Reply, Request } from '../protocol/client/request.ts';
import type { Entry } from '../raft/log/entry.ts';
import { CLOCK_STEP_MS } from '../raft/log-clock.ts';
import type { Index, NodeId } from '../raft/types.ts';
import type {
  Applied,
  ApplyBudget,
  LogTime,
  SnapshotPoint,
  StateMachine,
} from '../storage/state-machine.ts';
import type { StateMachineSizes } from '../storage/state-machine-hooks.ts';
import { describeException } from '../util/describe-exception.ts';
import { UnsupportedValueError } from '../util/errors.ts';
import { decodeExact } from './codec/values.ts';
import type { AnyMachine } from './definition.ts';
import { MachineDeployment } from './deployment.ts';
import type { MachineDigests } from './digests.ts';
import { Executor, runHandler } from './executor.ts';
import { encodeInitialState, type InitialArguments } from './initial-state.ts';
import { decodeInput, readText, toReply } from './messages.ts';
import { type Bookkeeping, createBookkeeping } from './replicated.ts';
import { TRUST } from './reports.ts';
import { decodeSnapshot, encodeSnapshot } from './snapshot.ts';
import { type StateCheckOptions, StateChecks } from './state-checks.ts';
import { StepRunner } from './step-runner.ts';
import { UpgradeTrial } from './upgrade-trial.ts';
import {
  checkQueryVersion,
  queryFailed,
  type ValidationContext,
  validateRequest,
} from './validate.ts';

export type AdapterOptions = StateCheckOptions & {
  readonly sessionsMax: number;
  /** Returns the highest version that every member is known to run. */
  readonly commonVersion: () => number;
  /** If omitted, every peer counts as a member. */
  readonly isMember?: (node: NodeId) => boolean;
  /** The data directory, if the node was started as a cluster of its own, as in development. */
  readonly soleDirectory?: string | undefined;
  /** Lets the event loop run during long work. If omitted, such work is done in one go. */
  readonly pause?: () => Promise<void>;
  /** Called after entries have been applied or a snapshot has been installed. */
  readonly onChange?: () => void;
};

const WRITES: ReadonlySet<string> = new Set([
  'call',
  'machine.enable',
  'session.open',
  'session.keep',
  'session.close',
]);
const NO_CHANGES = [] as const;

/** Implements the low-level `StateMachine` interface for a machine from `defineMachine`. */
export class MachineAdapter implements StateMachine {
  readonly machineName: string;
  readonly machineVersion: number;
  readonly hasSessions = true;
  /** Whether the node compares its state with its peers before it is ready (start-check.ts). */
  readonly comparesAtStart: boolean = true;
  readonly digests: MachineDigests;
  readonly deployment: MachineDeployment;
  /** The result of `initial`, encoded. The first leader puts it in the log. */
  readonly initialArguments: InitialArguments;
  readonly checks: StateChecks;
  readonly trial: UpgradeTrial;
  readonly #machine: AnyMachine;
  readonly #options: AdapterOptions;
  readonly #steps: StepRunner;
  #executor: Executor;
  #clockEntries = 0;
  #lagMs = (): number => 0;
  #isInstalling = false;

  /** @throws {UnsupportedValueError} if the initial state cannot be restored exactly. */
  constructor(machine: AnyMachine, options: AdapterOptions) {
    this.#machine = machine;
    this.#options = options;
    this.machineName = machine.name;
    this.machineVersion = machine.version ?? 1;
    const { logger, pause = async () => {} } = options;
    const steps = new StepRunner(options);
    this.#steps = steps;
    this.checks = new StateChecks(steps, options);
    this.digests = this.checks.digests;
    const createInitialState = (): unknown => decodeExact(state, memories);
    this.trial = new UpgradeTrial({
      machine,
      steps,
      logger,
      pause,
      getExecutor: () => this.#executor,
      createInitialState,
      hasPeers: () => this.deployment.peers.list().size > 0,
    });
    this.deployment = new MachineDeployment(machine, logger, {
      trial: this.trial,
      reportState: () => this.checks.report(this.applied),
      needsSnapshot: () => this.needsSnapshot(),
      describeUnchecked: () =>
        this.#awaitsComparison
          ? 'the node has not compared its state with those of the other nodes yet'
          : this.checks.describeUnchecked(this.applied),
      isAhead: () => this.enabledMachineVersion < this.machineVersion,
    });
    this.initialArguments = encodeInitialState(machine.initial());
    const { state, memories } = this.initialArguments;
    this.#executor = this.#createExecutor(createBookkeeping(machine.name), createInitialState());
  }

  /** Handlers change the state in place, so no entry is applied while it is being encoded. */
  get applyPausedUntil(): Promise<unknown> | null {
    return this.#steps.busyUntil;
  }

  get state(): unknown {
    return this.#executor.state;
  }

  get bookkeeping(): Readonly<Bookkeeping> {
    return this.#executor.bookkeeping;
  }

  get applied(): Index {
    return this.bookkeeping.index;
  }

  get rev(): number {
    return this.bookkeeping.rev;
  }

  get enabledMachineVersion(): number {
    return this.bookkeeping.version;
  }

  /** True while the state has the shape of an older version than this code. */
  get needsUpgrade(): boolean {
    return this.#machine.upgrade !== undefined && this.enabledMachineVersion < this.machineVersion;
  }

  get sizes(): StateMachineSizes {
    return { sessions: this.bookkeeping.sessions.size, leases: 0 };
  }

  /** Any command may read `context.now` or set a timer, so log time must be current for all. */
  get logTime(): LogTime {
    return {
      now: this.bookkeeping.now,
      entries: this.#clockEntries,
      next: this.#executor.nextDue,
      isTimed,
      setLagSource: this.#setLagSource,
    };
  }

  route(op: string): 'write' | 'read' | null {
    if (WRITES.has(op)) return 'write';
    return op === 'query' ? 'read' : null;
  }

  check(request: Request): ErrorReply | null {
    return validateRequest(this.#createValidationContext(), request);
  }

  isDuplicate(request: Request): boolean {
    return this.#executor.deduplication.hasRun(request);
  }

  apply(entries: readonly Entry[], budget?: ApplyBudget): readonly Applied[] {
    const results: Applied[] = [];
    try {
      for (const entry of entries) {
        const reply = this.#executor.apply(entry);
        if (entry.kind === 'clock') this.#clockEntries += 1;
        this.checks.afterEntry(this.#executor);
        results.push({ index: entry.index, reply, changes: NO_CHANGES });
        if (this.applyPausedUntil !== null || budget?.isTimeUp()) break;
      }
    } finally {
      this.checks.files?.crashMarker.clear();
      this.checks.files?.replayCheck.flush();
    }
    this.#options.onChange?.();
    return results;
  }

  read({ args }: Request): Reply | ErrorReply {
    const { queries = {} } = this.#machine;
    const name = readText(args.get('name'));
    const validation = this.#createValidationContext();
    const rejection = checkQueryVersion(validation, name);
    if (rejection) return rejection;
    // Only clock entries advance log time, so add the time since the last one.
    // The next command sees at least this time.
    const lagMs = this.checks.files ? Math.max(0, Math.floor(this.#lagMs()) - CLOCK_STEP_MS) : 0;
    const context = { now: this.bookkeeping.now + lagMs, version: this.bookkeeping.version };
    try {
      const query = () => queries[name]?.(this.state, decodeInput(args), context);
      return toReply(runHandler(query, true), this.applied);
    } catch (error) {
      const details = describeException(error);
      this.#options.logger.error('handler.failed', {
        handler: `query ${name}`,
        index: this.applied,
        ...details,
      });
      return queryFailed(validation, name, details.reason);
    }
  }

  async copy(write: (bytes: Uint8Array) => Promise<void>): Promise<SnapshotPoint> {
    const { index, term, rev } = this.bookkeeping;
    this.deployment.snapshotProblem = null;
    const parts = await this.#steps.run(this.#encode()).catch((error: unknown) => {
      if (error instanceof UnsupportedValueError) this.deployment.snapshotProblem = error.message;
      throw error;
    });
    for (const part of parts) await write(part);
    return { applied: { index, term }, rev };
  }

  async install(content: AsyncIterable<Uint8Array>): Promise<void> {
    const { pause = async () => {}, onChange } = this.#options;
    this.#isInstalling = true;
    const { bookkeeping, state } = await decodeSnapshot(this.machineName, content, pause);
    const executor = this.#createExecutor(bookkeeping, state);
    for (const _ of executor.load()) await pause();
    this.#executor = executor;
    this.digests.recent = [];
    this.#isInstalling = false;
    onChange?.();
  }

  needsSnapshot(): boolean {
    return !this.#isInstalling && this.checks.failure === null;
  }

  /** True if handlers have run on entries that are new to this node, and no peer has confirmed them. */
  get #awaitsComparison(): boolean {
    const { trust, files } = this.checks;
    // A new node has no earlier state to return to.
    if (trust !== TRUST.recomputed || !this.comparesAtStart || !files || files.isNew) return false;
    return this.deployment.peers.list().size > 0;
  }

  /** Digests the current state, unless that has been done. A mismatch goes to `onFailure`. */
  digestCurrentState(): void {
    if (!this.#isInstalling) this.checks.digest(this.#executor);
  }

  async close(): Promise<void> {
    await this.applyPausedUntil;
    // The results may be those of wrong code, and would then keep the right code from starting.
    if (this.#awaitsComparison) this.checks.files?.replayCheck.discardNewRecords();
    this.checks.files?.replayCheck.close();
    this.checks.files?.crashMarker.close();
  }

  readonly #setLagSource = (lagMs: () => number): void => {
    this.#lagMs = lagMs;
  };

  #createValidationContext(): ValidationContext {
    const { sessionsMax, commonVersion, isMember = () => true } = this.#options;
    const { bookkeeping, deployment } = this;
    const machine = this.#machine;
    return { machine, bookkeeping, sessionsMax, commonVersion, isMember, deployment };
  }

  #createExecutor(bookkeeping: Bookkeeping, state: unknown): Executor {
    const beforeHandler = (handler: string, index: Index) =>
      this.checks.files?.crashMarker.set(handler, index);
    const { logger, soleDirectory } = this.#options;
    const options = { machine: this.#machine, logger, soleDirectory, observer: { beforeHandler } };
    return new Executor(options, bookkeeping, state);
  }

  *#encode(): Generator<undefined, readonly Buffer[]> {
    const executor = this.#executor;
    yield* executor.deduplication.purge();
    const parts = yield* encodeSnapshot(executor);
    this.checks.files?.replayCheck.rotate(executor.bookkeeping.index);
    return parts;
  }
}

function isTimed(): boolean {
  return true;
}
