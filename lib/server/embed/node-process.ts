import { type ChildProcess, fork } from 'node:child_process';
import { addAbortListener } from 'node:events';
import type { Duplex } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { environmentWithoutSecret } from '../../auth/secret.ts';
import { leaveLockToChild, releaseLock } from '../../storage/data-dir/lock.ts';
import { type LinkEnds, Pipe } from '../../transport/private/pipe.ts';
import type { LogFields, LogLevel } from '../../util/logger.ts';
import { IGNORED_SIGNALS, withoutPreloads } from '../../util/own-process.ts';
import { deserializeError, type SerializedError } from '../worker/rpc.ts';
import type { OwnNode } from './node-control.ts';
import type { EmbeddedOptions } from './options.ts';

/** A message from the application to the process of its node. */
export type ToNode =
  | {
      readonly kind: 'start';
      readonly options: Omit<EmbeddedOptions, 'logger' | 'signal'>;
      /** The inherited descriptor that holds the lock of the data directory. */
      readonly lock: number;
      readonly link: LinkEnds<number> | undefined;
    }
  | { readonly kind: 'load' }
  | { readonly kind: 'stop'; readonly isRemoved: boolean };

/** A message from the process of a node. `closed` is the last one. */
export type FromNode =
  | { readonly kind: 'loaded' }
  | { readonly kind: 'started'; readonly endpoints: OwnNode['endpoints']; readonly secret: string }
  | { readonly kind: 'membership'; readonly isMember: boolean }
  | {
      readonly kind: 'log';
      readonly level: LogLevel;
      readonly event: string;
      readonly fields: LogFields;
    }
  | { readonly kind: 'closed'; readonly error: SerializedError | null };

/** A graceful shutdown takes far less time, so a process that exceeds this is stuck. */
const STOP_TIMEOUT_MS = 30_000;

/** The positions of the lock and the private link in the child's `stdio`. */
const LOCK_FD = 4;
const LINK_FDS: LinkEnds<number> = { requests: 5, events: 6 };

/**
 * These cannot be set once the process is running. A small young generation frees buffers sooner,
 * and one helper thread leaves the cores to the application. With one arena of glibc's allocator, the
 * node reuses the memory that V8's compiler has freed.
 */
const V8_FLAGS = ['--max-semi-space-size=4', '--v8-pool-size=1'];
const DEFAULT_ENV = { MALLOC_ARENA_MAX: '1' };

/**
 * Runs a node in a child process, and resolves once it is running. After an error, the process has
 * exited.
 *
 * @param entryPoint the module that the process runs.
 * @param lock the lock of the data directory, which passes to the process.
 * @param standby a process to use, which has inherited `lock` already.
 * @throws the errors of `runMember`, and the reason of `signal` if it aborts.
 */
export async function startNodeProcess(
  entryPoint: URL,
  options: EmbeddedOptions,
  lock: number,
  standby?: ChildProcess,
): Promise<OwnNode> {
  const { signal } = options;
  let node: NodeProcess | undefined;
  using _listener = signal && addAbortListener(signal, () => void node?.stop({ isRemoved: false }));
  try {
    do {
      signal?.throwIfAborted();
      node = new NodeProcess((!node && standby) || forkNode(entryPoint, lock, options), options);
    } while (await node.wasSignaledEarly);
  } catch (error) {
    releaseLock(lock);
    throw error;
  }
  leaveLockToChild(lock, node.closed);
  await Promise.race([node.started, node.closed]);
  if (signal?.aborted) await node.closed;
  signal?.throwIfAborted();
  return node;
}

/** The process inherits none of the application's flags, such as loaders, agents or a debugger port. */
export function forkNode(
  entryPoint: URL,
  lock: number,
  { config, shared, owner }: EmbeddedOptions,
): ChildProcess {
  return fork(fileURLToPath(entryPoint), [], {
    ...owner,
    // By the time of a takeover, a deployment may have deleted the application's working directory.
    ...(shared && { cwd: config.data }),
    execArgv: V8_FLAGS,
    env: { ...DEFAULT_ENV, ...withoutPreloads(environmentWithoutSecret()) },
    // Ctrl-C must reach only the application, which may need its node to shut down.
    detached: true,
    serialization: 'advanced',
    stdio: [
      'ignore',
      'ignore',
      'pipe',
      'ipc',
      lock,
      ...(shared ? [] : (['pipe', 'pipe'] as const)),
    ],
  });
}

class NodeProcess implements OwnNode {
  endpoints = { client: '', events: '' };
  secret = '';
  readonly link: OwnNode['link'];
  readonly started: Promise<void>;
  /** Settles once the process has exited and all its messages have arrived. */
  readonly closed: Promise<void>;
  /** Resolves to true if one of `IGNORED_SIGNALS` has ended the process before it could ignore them. */
  readonly wasSignaledEarly: Promise<boolean>;
  readonly #child: ChildProcess;
  #isMember = true;
  /** How the node ended, once that is known. */
  #result: { readonly error: Error | null } | null = null;

  constructor(child: ChildProcess, { logger, signal: _, ...options }: EmbeddedOptions) {
    this.#child = child;
    // A process that could not be spawned may have no `stdio`.
    const [requests, events] = (child.stdio?.slice(LINK_FDS.requests) ?? []) as Duplex[];
    this.link = requests && events && { requests: new Pipe(requests), events: new Pipe(events) };
    this.started = new Promise((resolve) => {
      child.on('message', (message: FromNode) => {
        if (message.kind === 'log') logger[message.level](message.event, message.fields);
        else this.#onMessage(message, resolve);
      });
    });
    child.on('error', (cause) => {
      const message = `cannot run node ${options.id} in a child process: ${cause.message}`;
      this.#result ??= { error: new Error(message, { cause }) };
    });
    this.closed = new Promise((resolve, reject) => {
      child.on('close', (code, signal) => {
        const { error } = this.#result ?? { error: this.#describeCrash(options.id, code, signal) };
        if (error) reject(error);
        else resolve();
      });
    });
    this.wasSignaledEarly = new Promise((resolve) => {
      const check = (): void => resolve(IGNORED_SIGNALS.some((name) => name === child.signalCode));
      child.once('message', check);
      this.closed.then(check, check);
    });
    child.stderr?.on('data', (output: Buffer) => process.stderr.write(output));
    this.#send({ kind: 'start', options, lock: LOCK_FD, link: this.link && LINK_FDS });
  }

  isMember(): boolean {
    return this.#isMember;
  }

  async stop({ isRemoved }: { readonly isRemoved: boolean }): Promise<void> {
    this.#send({ kind: 'stop', isRemoved });
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), STOP_TIMEOUT_MS);
    await this.closed.catch(() => {}); // The caller awaits `closed` for the error.
    clearTimeout(timer);
  }

  #onMessage(message: Exclude<FromNode, { kind: 'log' }>, onStarted: () => void): void {
    if (message.kind === 'started') {
      this.endpoints = message.endpoints;
      this.secret = message.secret;
      onStarted();
    } else if (message.kind === 'membership') {
      this.#isMember = message.isMember;
    } else if (message.kind === 'closed') {
      this.#result = { error: message.error && deserializeError(message.error) };
    }
  }

  #send(message: ToNode): void {
    // Sending fails only if the process has exited, which `closed` reports.
    if (this.#child.connected) this.#child.send(message, () => {});
  }

  #describeCrash(id: number, code: number | null, signal: NodeJS.Signals | null): Error {
    const { pid, killed } = this.#child;
    const cause = killed
      ? `did not stop within ${STOP_TIMEOUT_MS} ms and was killed; check the disk`
      : signal === 'SIGKILL'
        ? 'was killed with SIGKILL; check whether the host ran out of memory'
        : `ended with ${signal ?? `exit code ${code}`}; standard error may have the cause`;
    return new Error(
      `the process of node ${id} (pid ${pid}) ${cause}. No acknowledged write is lost, and ` +
        'startNode can start the node again',
    );
  }
}
