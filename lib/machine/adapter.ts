import { Readable } from 'node:stream';
import {
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
} from '../protocol/client/request.ts';
import { readString } from '../protocol/msgpack/scan.ts';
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
import type { StateDigest, StateMachineSizes } from '../storage/state-machine-hooks.ts';
import { describeException } from '../util/describe-exception.ts';
import { UnsupportedValueError } from '../util/errors.ts';
import type { Logger } from '../util/logger.ts';
import { ExactEncoder } from './codec/encoder.ts';
import { decodeExact } from './codec/values.ts';
import type { AnyMachine } from './definition.ts';
import { MachineDeployment } from './deployment.ts';
import { type MachineDigest, MachineDigests } from './digests.ts';
import { Executor, runHandler, runUpgrade } from './executor.ts';
import { encodeInitialState, type InitialArguments } from './initial-state.ts';
import { type LocalFiles, replayError } from './local-files.ts';
import { decodeInput, toReply } from './messages.ts';
import { type Bookkeeping, createBookkeeping } from './replicated.ts';
import { decodeSnapshot, encodeSnapshot } from './snapshot.ts';
import { StepRunner } from './step-runner.ts';
import { validateRequest } from './validate.ts';

export type AdapterOptions = {
  readonly logger: Logger;
  readonly sessionsMax: number;
  /** Returns the highest version that every member is known to run. */
  readonly commonVersion: () => number;
  /** If omitted, every peer counts as a member. */
  readonly isMember?: (node: NodeId) => boolean;
  /** Lets the event loop run during long work. If omitted, such work is done in one go. */
  readonly pause?: () => Promise<void>;
  /** Called after entries have been applied or a snapshot has been installed. */
  readonly onChange?: () => void;
  /** Called if the node must stop for a reason that `apply` could not throw. */
  readonly onFailure?: (error: Error) => void;
  /** If given, a small state is digested after every entry, and this receives each digest. */
  readonly onDigest?: ((digest: StateDigest) => void) | undefined;
};

const WRITES: ReadonlySet<string> = new Set([
  'call',
  'machine.enable',
  'session.open',
  'session.keep',
  'session.close',
]);
const NO_CHANGES = [] as const;
const SMALL_STATE_TOKENS = 2048;

/** Implements the low-level `StateMachine` interface for a machine from `defineMachine`. */
export class MachineAdapter implements StateMachine {
  readonly machineName: string;
  readonly machineVersion: number;
  readonly hasSessions = true;
  readonly digests: MachineDigests;
  readonly deployment: MachineDeployment;
  /** The result of `initial`, encoded. The first leader puts it in the log. */
  readonly initialArguments: InitialArguments;
  /** A real node sets these before the first entry. */
  files: LocalFiles | null = null;
  readonly #machine: AnyMachine;
  readonly #options: AdapterOptions;
  readonly #steps: StepRunner;
  #executor: Executor;
  #clockEntries = 0;
  #lagMs = (): number => 0;
  #isInstalling = false;
  #failure: Error | null = null;

  /** @throws {UnsupportedValueError} if the initial state cannot be restored exactly. */
  constructor(machine: AnyMachine, options: AdapterOptions) {
    this.#machine = machine;
    this.#options = options;
    this.machineName = machine.name;
    this.machineVersion = machine.version ?? 1;
    this.digests = new MachineDigests(options.onDigest && SMALL_STATE_TOKENS);
    this.deployment = new MachineDeployment(machine, options.logger, () => this.needsSnapshot());
    this.#steps = new StepRunner(options);
    this.initialArguments = encodeInitialState(machine.initial());
    const { state, memories } = this.initialArguments;
    this.#executor = this.#createExecutor(
      createBookkeeping(machine.name),
      decodeExact(state, memories),
    );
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
    const { sessionsMax, commonVersion, isMember = () => true } = this.#options;
    const findMemberWithout = (name: string) => this.deployment.findMemberWithout(name, isMember);
    const { machine, bookkeeping } = this.#executor;
    return validateRequest(
      { machine, bookkeeping, sessionsMax, commonVersion, findMemberWithout },
      request,
    );
  }

  isDuplicate(request: Request): boolean {
    return this.#executor.deduplication.hasRun(request);
  }

  apply(entries: readonly Entry[], budget?: ApplyBudget): readonly Applied[] {
    const results: Applied[] = [];
    try {
      for (const entry of entries) {
        results.push({ index: entry.index, reply: this.#applyEntry(entry), changes: NO_CHANGES });
        if (this.applyPausedUntil !== null || budget?.isTimeUp()) break;
      }
    } finally {
      this.files?.crashMarker.clear();
      this.files?.replayCheck.flush();
    }
    this.#options.onChange?.();
    return results;
  }

  read({ args }: Request): Reply | ErrorReply {
    const { queries = {} } = this.#machine;
    const nameArg = args.get('name');
    const name = (nameArg && readString(nameArg)) ?? '';
    // Only clock entries advance log time, so add the time since the last one.
    // The next command sees at least this time.
    const lagMs = this.files ? Math.max(0, Math.floor(this.#lagMs()) - CLOCK_STEP_MS) : 0;
    const context = { now: this.bookkeeping.now + lagMs, version: this.bookkeeping.version };
    try {
      const outcome = runHandler(() => queries[name]?.(this.state, decodeInput(args), context));
      return toReply(outcome, this.applied);
    } catch (error) {
      const details = describeException(error);
      this.#options.logger.error('handler.failed', {
        handler: `query ${name}`,
        index: this.applied,
        ...details,
      });
      return {
        ...errorReply('FAILED', `query ${name} failed: ${details.reason}`),
        outcome: 'rejected',
      };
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
    this.#isInstalling = false;
    onChange?.();
  }

  /** A snapshot in the middle of a replay would keep a state that has not been checked yet. */
  needsSnapshot(): boolean {
    const isReplaying = this.files?.replayCheck.isReplaying(this.applied) ?? false;
    const isUnchecked =
      isReplaying ||
      (this.applied === this.files?.replayCheck.lastStateIndex && this.applyPausedUntil !== null);
    return !isUnchecked && !this.#isInstalling && this.#failure === null;
  }

  /**
   * Returns a copy of the state as `upgrade` would convert it to `version`. Returns null if the state
   * cannot be copied, because it holds an unsupported value. The upgrade may be what removes it.
   *
   * @throws any exception of `upgrade`, and an `UnsupportedValueError` if its result cannot be stored.
   */
  async previewUpgrade(version: number): Promise<{ readonly state: unknown } | null> {
    const { pause = async () => {} } = this.#options;
    const parts = await this.#steps.run(encodeSnapshot(this.#executor)).catch((error: unknown) => {
      if (error instanceof UnsupportedValueError) return null;
      throw error;
    });
    if (parts === null) return null;
    const copy = await decodeSnapshot(this.machineName, Readable.from(parts), pause);
    let { state } = copy;
    for (let to = copy.bookkeeping.version + 1; to <= version; to += 1) {
      state = runUpgrade(this.#machine, state, to);
    }
    const encoder = new ExactEncoder(state, 'state', { isState: true });
    for (; !encoder.isDone; await pause()) encoder.nextTokens();
    return { state };
  }

  /** Digests the current state, unless that has been done. A mismatch goes to `onFailure`. */
  digestCurrentState(): void {
    const { index, version } = this.bookkeeping;
    if (version === 0 || this.#isInstalling || this.digests.recent.at(-1)?.index === index) return;
    const { logger, onDigest } = this.#options;
    this.#steps.run(this.#digest()).then(onDigest, (error: unknown) => {
      logger.error('state.unsupported', { index, reason: describeException(error).reason });
    });
  }

  async close(): Promise<void> {
    await this.applyPausedUntil;
    this.files?.replayCheck.close();
    this.files?.crashMarker.close();
  }

  readonly #setLagSource = (lagMs: () => number): void => {
    this.#lagMs = lagMs;
  };

  #createExecutor(bookkeeping: Bookkeeping, state: unknown): Executor {
    const beforeHandler = (handler: string, index: Index) =>
      this.files?.crashMarker.set(handler, index);
    const options = {
      machine: this.#machine,
      logger: this.#options.logger,
      observer: { beforeHandler },
    };
    return new Executor(options, bookkeeping, state);
  }

  #applyEntry(entry: Entry): Reply | ErrorReply | null {
    const { index } = entry;
    const { files } = this;
    const executor = this.#executor;
    const reply = executor.apply(entry);
    if (entry.kind === 'clock') this.#clockEntries += 1;
    if (files && !files.replayCheck.checkResults(index, executor.entrySum)) {
      const difference = `the result of ${executor.lastHandler ?? 'onTimer'} at entry ${index}`;
      throw replayError(files, this.machineName, difference);
    }
    if (this.digests.isDue(index) || index === files?.replayCheck.lastStateIndex) {
      files?.crashMarker.clear();
      this.digestCurrentState();
    }
    if (this.#failure) throw this.#failure;
    return reply;
  }

  *#encode(): Generator<undefined, readonly Buffer[]> {
    const executor = this.#executor;
    yield* executor.deduplication.purge();
    const parts = yield* encodeSnapshot(executor);
    this.files?.replayCheck.rotate(executor.bookkeeping.index);
    return parts;
  }

  *#digest(): Generator<undefined, MachineDigest> {
    const digest = yield* this.digests.record(this.state, this.bookkeeping);
    const { files } = this;
    if (files && !files.replayCheck.checkState(digest.index, digest.stateSum)) {
      this.#failure = replayError(files, this.machineName, `the state after entry ${digest.index}`);
      this.#options.onFailure?.(this.#failure);
    }
    files?.replayCheck.flush();
    return digest;
  }
}

function isTimed(): boolean {
  return true;
}
