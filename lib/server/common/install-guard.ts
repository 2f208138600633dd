import {
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
} from '../../protocol/client/request.ts';
import type { Entry } from '../../raft/log/entry.ts';
import type { Index } from '../../raft/types.ts';
import type { ManagedStorage } from '../../storage/space/managed-storage.ts';
import { isNoSpaceError } from '../../storage/space/volume.ts';
import type {
  Applied,
  ApplyBudget,
  NodeStateMachine,
  SnapshotPoint,
  StateMachine,
} from '../../storage/state-machine.ts';
import type { ReadSteps } from '../../storage/state-machine-hooks.ts';
import { describeException } from '../../util/describe-exception.ts';
import { InvariantViolation, UnsupportedValueError } from '../../util/errors.ts';

/** A state machine as the node holds it. */
export type GuardedStateMachine = NodeStateMachine & {
  /** True while a snapshot replaces the state. */
  readonly isInstalling?: boolean;
  /** Why the last `copy` of an application's own state machine failed, or null. */
  readonly copyProblem?: string | null;
};

/** The members that may use the state. */
type StateAccess = Omit<
  StateMachine,
  'machineName' | 'machineVersion' | 'hasSessions' | 'route' | 'close'
>;

/**
 * Wraps a state machine so that nothing can reach it while it installs a snapshot, when its
 * database may be closed or incomplete. The node keeps no other reference to it.
 *
 * Raft keeps running during an install, so the node may be elected, queried or shut down. A stand-in
 * answers in the meantime. It stays in place if the install fails, because the state is then lost.
 */
export function guardInstalls(stateMachine: StateMachine): GuardedStateMachine {
  return new InstallGuard(stateMachine);
}

class InstallGuard implements GuardedStateMachine {
  readonly machineName: string | undefined;
  readonly machineVersion: number | undefined;
  readonly hasSessions: boolean | undefined;
  readonly deployment: NodeStateMachine['deployment'];
  readonly isKeyValueDatabase: boolean | undefined;
  declare readonly mayGrow?: (request: Request) => boolean;
  declare readonly isDuplicate?: (request: Request) => boolean;
  declare readonly copy?: NonNullable<StateMachine['copy']>;
  declare readonly install?: NonNullable<StateMachine['install']>;
  copyProblem: string | null = null;
  readonly #real: NodeStateMachine;
  #current: StateAccess;
  readonly #deferredChecks = new WeakMap<Request, () => ErrorReply | null>();
  #installing: Promise<void> | null = null;
  #isClosing = false;

  constructor(real: NodeStateMachine) {
    this.#real = this.#current = real;
    this.machineName = real.machineName;
    this.machineVersion = real.machineVersion;
    this.hasSessions = real.hasSessions;
    this.deployment = real.deployment;
    this.isKeyValueDatabase = real.isKeyValueDatabase;
    // The absence of these methods has a meaning.
    if (real.mayGrow) this.mayGrow = (request) => this.#current.mayGrow?.(request) ?? true;
    if (real.isDuplicate)
      this.isDuplicate = (request) => this.#current.isDuplicate?.(request) ?? true;
    if (real.copy) this.copy = (write) => this.#copy(write);
    if (real.install) this.install = (content) => (this.#installing = this.#install(content));
  }

  get isInstalling(): boolean {
    return this.#current !== this.#real;
  }

  get applied(): Index {
    return this.#current.applied;
  }

  get rev(): number {
    return this.#current.rev;
  }

  get enabledMachineVersion(): StateMachine['enabledMachineVersion'] {
    return this.#current.enabledMachineVersion;
  }

  get applyPausedUntil(): StateMachine['applyPausedUntil'] {
    return this.#current.applyPausedUntil;
  }

  get logTime(): StateMachine['logTime'] {
    return this.#current.logTime;
  }

  get digests(): StateMachine['digests'] {
    return this.#current.digests;
  }

  get sizes(): StateMachine['sizes'] {
    return this.#current.sizes;
  }

  get keys(): StateMachine['keys'] {
    return this.#current.keys;
  }

  get managedStorage(): StateMachine['managedStorage'] {
    return this.#current.managedStorage;
  }

  get parsingVersion(): NodeStateMachine['parsingVersion'] {
    return this.isInstalling ? undefined : this.#real.parsingVersion;
  }

  get queues(): NodeStateMachine['queues'] {
    return this.isInstalling ? undefined : this.#real.queues;
  }

  route(op: string): 'write' | 'read' | null {
    return this.#real.route(op);
  }

  check(request: Request, version?: number): ErrorReply | null {
    if (!this.isInstalling || this.route(request.op) !== 'read') {
      return this.#current.check(request, version);
    }
    // A read waits for the install anyway, so it is checked when it is served.
    this.#deferredChecks.set(request, () => this.#current.check(request, version));
    return null;
  }

  apply(entries: readonly Entry[], budget?: ApplyBudget): readonly Applied[] {
    return this.#current.apply(entries, budget);
  }

  measureExpires(request: Request): number | null {
    if (!this.isKeyValueDatabase || this.isInstalling) return null;
    return this.#real.measureExpires?.(request) ?? null;
  }

  completeReply(request: Request, reply: Reply | ErrorReply): Reply | ErrorReply {
    if (!this.isKeyValueDatabase || this.isInstalling) return reply;
    return this.#real.completeReply?.(request, reply) ?? reply;
  }

  read(request: Request): Reply | ErrorReply {
    return this.#deferredChecks.get(request)?.() ?? this.#current.read(request);
  }

  readInSteps(request: Request): ReadSteps | null {
    if (this.#deferredChecks.get(request)?.()) return null;
    const steps = this.#current.readInSteps?.(request);
    return steps ? this.#stepBetweenInstalls(steps) : null;
  }

  /** Aborts an install in progress, and closes the state machine once that has ended. */
  async close(): Promise<void> {
    this.#isClosing = true;
    // The caller of `install` handles its error.
    if (this.#installing) await this.#installing.catch(() => {});
    await this.#real.close();
  }

  *#stepBetweenInstalls(steps: ReadSteps): ReadSteps {
    try {
      for (; ; yield) {
        const step = this.isInstalling ? null : steps.next();
        if (step?.done) return step.value;
      }
    } finally {
      if (!this.isInstalling) steps.return(undefined);
    }
  }

  /** The log still holds the state, so an exception of the application must not stop every node. */
  async #copy(write: (bytes: Uint8Array) => Promise<void>): Promise<SnapshotPoint> {
    if (this.isInstalling || this.isKeyValueDatabase || this.deployment)
      return this.#current.copy?.(write) ?? throwInstalling();
    let hasWriteFailed = false;
    const writeAndNote = (bytes: Uint8Array): Promise<void> =>
      write(bytes).catch((error: unknown) => {
        hasWriteFailed = true;
        throw error;
      });
    this.copyProblem = null;
    try {
      return await (this.#real.copy?.(writeAndNote) ?? throwInstalling());
    } catch (cause) {
      if (hasWriteFailed || isNoSpaceError(cause)) throw cause;
      this.copyProblem = `copy() of the state machine threw: ${describeException(cause).reason}; the log grows until it succeeds`;
      throw new UnsupportedValueError(this.copyProblem, { cause });
    }
  }

  async #install(content: AsyncIterable<Uint8Array>): Promise<void> {
    if (this.isInstalling) throwInstalling();
    this.#throwIfClosing();
    this.#current = createStandIn(this.#real);
    await this.#real.install?.(this.#untilClosing(content));
    this.#current = this.#real;
  }

  async *#untilClosing(content: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const bytes of content) {
      this.#throwIfClosing();
      yield bytes;
    }
  }

  #throwIfClosing(): void {
    if (this.#isClosing) {
      throw new InvariantViolation('the state machine was closed while it installed a snapshot');
    }
  }
}

/** Returns an object that reports the progress so far, has nothing to expire, and rejects requests. */
function createStandIn(real: StateMachine): StateAccess {
  const { applied, rev, enabledMachineVersion, logTime, digests, sizes, keys, managedStorage } =
    real;
  return {
    applied,
    rev,
    enabledMachineVersion,
    applyPausedUntil: null,
    logTime: logTime && {
      now: logTime.now,
      entries: logTime.entries,
      next: null,
      isTimed: () => true,
      readsClock: (request: Request) => logTime.readsClock?.(request) === true,
    },
    digests: digests && { recent: [], differing: [...digests.differing], compare: () => null },
    sizes: sizes && { sessions: sizes.sessions, leases: sizes.leases },
    keys: keys && { rev, find: throwInstalling },
    managedStorage: managedStorage && createStorageStandIn(managedStorage),
    check: () => INSTALLING,
    read: () => INSTALLING,
    readInSteps: () => null,
    mayGrow: () => true,
    isDuplicate: () => true,
    apply: throwInstalling,
    copy: throwInstalling,
    install: throwInstalling,
    // A new member of `StateMachine` does not compile until it has a stand-in.
  } satisfies Record<keyof StateAccess, unknown>;
}

function createStorageStandIn(storage: ManagedStorage): ManagedStorage {
  return {
    usage: null,
    storedBytes: storage.storedBytes,
    accounting: null,
    // The limit is a setting, which outlives the database file.
    limitHistory: (bytes) => storage.limitHistory(bytes),
    flush: async () => {},
    defragment: async () => false,
  };
}

export const INSTALLING = errorReply(
  'NOT_READY',
  'this node is installing a snapshot; retry shortly, or on another node',
);

/** Stands in for the calls that the applier, the read queue and the snapshotter hold back. */
function throwInstalling(): never {
  throw new InvariantViolation('cannot use the state machine while it installs a snapshot');
}
