import {
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
} from '../protocol/client/request.ts';
import { readString } from '../protocol/msgpack/scan.ts';
import type { Entry } from '../raft/log/entry.ts';
import type { Index } from '../raft/types.ts';
import type {
  Applied,
  ApplyBudget,
  LogTime,
  SnapshotPoint,
  StateDigest,
  StateMachine,
  StateMachineSizes,
} from '../storage/state-machine.ts';
import { describeException } from '../util/describe-exception.ts';
import type { Logger } from '../util/logger.ts';
import { decodeExact, encodeExact } from './codec/values.ts';
import type { AnyMachine } from './definition.ts';
import { MachineDigests } from './digests.ts';
import { Executor, runHandler } from './executor.ts';
import { decodeInput, toReply } from './messages.ts';
import { type Bookkeeping, createBookkeeping } from './replicated.ts';
import { decodeSnapshot, encodeSnapshot } from './snapshot.ts';
import { validateRequest } from './validate.ts';

export type AdapterOptions = {
  readonly logger: Logger;
  readonly sessionsMax: number;
  /** Returns the highest version that every member is known to run. */
  readonly commonVersion: () => number;
  /** Lets the event loop run during long work. If omitted, such work is done in one go. */
  readonly pause?: () => Promise<void>;
  /** Called after entries have been applied or a snapshot has been installed. */
  readonly onChange?: () => void;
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
  /** The result of `initial`, encoded. The first leader puts it in the log. */
  readonly initialState: readonly Buffer[];
  /** Handlers change the state in place, so no entry is applied while it is being encoded. */
  applyPausedUntil: Promise<unknown> | null = null;
  readonly #machine: AnyMachine;
  readonly #options: AdapterOptions;
  #executor: Executor;
  #clockEntries = 0;

  /** @throws {UnsupportedValueError} if the initial state cannot be restored exactly. */
  constructor(machine: AnyMachine, options: AdapterOptions) {
    this.#machine = machine;
    this.#options = options;
    this.machineName = machine.name;
    this.machineVersion = machine.version ?? 1;
    this.digests = new MachineDigests(options.onDigest && SMALL_STATE_TOKENS);
    this.initialState = encodeExact(machine.initial(), 'state');
    const bookkeeping = createBookkeeping(machine.name);
    this.#executor = new Executor(
      machine,
      options.logger,
      bookkeeping,
      decodeExact(this.initialState),
    );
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
    };
  }

  route(op: string): 'write' | 'read' | null {
    if (WRITES.has(op)) return 'write';
    return op === 'query' ? 'read' : null;
  }

  check(request: Request): ErrorReply | null {
    const { sessionsMax, commonVersion } = this.#options;
    return validateRequest(
      { machine: this.#machine, bookkeeping: this.bookkeeping, sessionsMax, commonVersion },
      request,
    );
  }

  isDuplicate(request: Request): boolean {
    return this.#executor.deduplication.hasRun(request);
  }

  apply(entries: readonly Entry[], budget?: ApplyBudget): readonly Applied[] {
    const results: Applied[] = [];
    for (const entry of entries) {
      const { index } = entry;
      results.push({ index, reply: this.#executor.apply(entry), changes: NO_CHANGES });
      if (entry.kind === 'clock') this.#clockEntries += 1;
      if (this.bookkeeping.version > 0 && this.digests.isDue(index)) this.#digest(index);
      if (this.applyPausedUntil !== null || budget?.isTimeUp()) break;
    }
    this.#options.onChange?.();
    return results;
  }

  read({ args }: Request): Reply | ErrorReply {
    const { queries = {} } = this.#machine;
    const nameArg = args.get('name');
    const name = (nameArg && readString(nameArg)) ?? '';
    try {
      const outcome = runHandler(() => queries[name]?.(this.state, decodeInput(args)));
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
    for (const part of await this.#runSteps(this.#encode())) await write(part);
    return { applied: { index, term }, rev };
  }

  async install(content: AsyncIterable<Uint8Array>): Promise<void> {
    const { logger, pause = async () => {}, onChange } = this.#options;
    const { bookkeeping, state } = await decodeSnapshot(this.machineName, content, pause);
    const executor = new Executor(this.#machine, logger, bookkeeping, state);
    for (const _ of executor.load()) await pause();
    this.#executor = executor;
    onChange?.();
  }

  async close(): Promise<void> {
    await this.applyPausedUntil;
  }

  *#encode(): Generator<undefined, readonly Buffer[]> {
    yield* this.#executor.deduplication.purge();
    return yield* encodeSnapshot(this.#executor);
  }

  #digest(index: Index): void {
    const { logger, onDigest } = this.#options;
    const steps = this.digests.record(this.state, this.bookkeeping);
    this.#runSteps(steps).then(onDigest, (error: unknown) => {
      logger.error('state.unsupported', { index, reason: describeException(error).reason });
    });
  }

  /** Runs the first step at once. If there are more, it pauses `apply` until they are done. */
  async #runSteps<T>(steps: Generator<undefined, T>): Promise<T> {
    const { pause } = this.#options;
    let step = steps.next();
    while (!step.done && !pause) step = steps.next();
    if (step.done) return step.value;
    const finish = async (): Promise<T> => {
      for (;;) {
        await pause?.();
        const { done, value } = steps.next();
        if (done) return value;
      }
    };
    const finished = finish();
    const resumed = Promise.allSettled([this.applyPausedUntil, finished]).then(() => {
      if (this.applyPausedUntil === resumed) this.applyPausedUntil = null;
    });
    this.applyPausedUntil = resumed;
    return await finished;
  }
}

function isTimed(): boolean {
  return true;
}
