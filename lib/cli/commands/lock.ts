import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import { type Client, connect, type Lock, RaftmqError } from '../../client/client.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import type { ParsedArgs } from '../arguments.ts';
import { resolveCredentials, resolveEndpoints } from '../connection-options.ts';
import { LOCK_OPTIONS } from '../lock-options.ts';
import { type OptionValues, parseOptionValues } from '../options.ts';
import { warn } from '../terminal.ts';

type LockOptions = OptionValues<typeof LOCK_OPTIONS>;
type Job = { readonly name: string; readonly program: string; readonly argv: readonly string[] };

/** `EX_TEMPFAIL` in sysexits.h. */
const EXIT_NOT_ACQUIRED = 75;
/** The exit codes that shells use. */
const EXIT_CANNOT_EXECUTE = 126;
const EXIT_NOT_FOUND = 127;
const EXIT_SIGNAL_BASE = 128;

const CONNECT_TIMEOUT_MS = 5000;
const FORWARDED_SIGNALS = ['SIGHUP', 'SIGINT', 'SIGQUIT', 'SIGTERM', 'SIGUSR1', 'SIGUSR2'] as const;

/**
 * `raftmq lock`: runs a command while holding a distributed lock.
 *
 *     raftmq lock backup --try -- ./backup.sh --full
 *
 * @returns The exit code of the command, or one of those listed in docs/locks.md.
 */
export async function run(args: ParsedArgs): Promise<number> {
  const options = parseOptionValues(args.options, LOCK_OPTIONS);
  const job = parseJob(args);
  const endpoints = resolveEndpoints(args, 'client');
  const client = connect({ endpoints, ...resolveCredentials(args) });
  const relay = new SignalRelay();
  try {
    const lock = await acquire(client, job.name, options, relay.interrupted);
    relay.interrupted.throwIfAborted();
    return lock === null ? EXIT_NOT_ACQUIRED : await runJob(job, lock, options, relay);
  } catch (reason) {
    if (!relay.interrupted.aborted) throw reason;
    return exitCodeOf(relay.interrupted.reason);
  } finally {
    await client.close(); // This also releases the lock.
  }
}

/** @throws {ConfigError} if the name or the command is missing. */
function parseJob({ positionals }: ParsedArgs): Job {
  const [name = '', program = '', ...argv] = positionals;
  if (name !== '' && program !== '') return { name, program, argv };
  const missing = name === '' ? 'lock name' : 'command';
  return throwConfigError(`the ${missing} is missing; use: raftmq lock NAME -- COMMAND [ARG...]`);
}

/** Returns the lock, or null after reporting why it was not acquired. */
async function acquire(
  client: Client,
  name: string,
  { try: isTry, timeout: timeoutMs, ttl: ttlMs }: LockOptions,
  signal: AbortSignal,
): Promise<Lock | null> {
  const subject = `the lock ${JSON.stringify(name)}`;
  const startMs = performance.now();
  // A waiter sits through any outage, so a wrong endpoint would otherwise hang a job silently.
  await client.status({ signal, timeoutMs: timeoutMs && Math.min(timeoutMs, CONNECT_TIMEOUT_MS) });
  const remainingMs =
    timeoutMs && Math.max(1, Math.round(timeoutMs - (performance.now() - startMs)));
  const options = { ttlMs, timeoutMs: remainingMs, signal };
  try {
    const lock = await (isTry ? client.tryLock(name, options) : client.lock(name, options));
    if (lock === null) warn(`raftmq: ${subject} is held by another process`);
    return lock;
  } catch (reason) {
    const isTimeout = reason instanceof RaftmqError && reason.code === 'TIMEOUT';
    if (!isTimeout || timeoutMs === undefined) throw reason;
    warn(`raftmq: ${subject} was not acquired within ${timeoutMs} ms`);
    return null;
  }
}

async function runJob(
  job: Job,
  lock: Lock,
  options: LockOptions,
  relay: SignalRelay,
): Promise<number> {
  lock.signal.throwIfAborted();
  const env = { ...process.env, RAFTMQ_FENCE: String(lock.fence), RAFTMQ_LOCK_KEY: lock.key };
  let killTimer: NodeJS.Timeout | undefined;
  const terminate = (): void => {
    const { message } = lock.signal.reason as Error;
    warn(`raftmq: the lock ${JSON.stringify(job.name)} may be lost, sending SIGTERM: ${message}`);
    relay.child?.kill('SIGTERM');
    const killAfterMs = options['kill-after'];
    if (killAfterMs) killTimer = setTimeout(() => relay.child?.kill('SIGKILL'), killAfterMs);
  };
  lock.signal.addEventListener('abort', terminate);
  try {
    relay.child = spawn(job.program, job.argv, { stdio: 'inherit', env });
    await once(relay.child, 'spawn');
    // A signal that cannot be delivered, as to a command run by sudo, must not end the hold early.
    relay.child.on('error', ({ message }) => warn(`raftmq: cannot signal the command: ${message}`));
    return await waitForExit(relay.child);
  } catch (reason) {
    const { code, message } = reason as NodeJS.ErrnoException;
    const cause = code === 'ENOENT' ? 'command not found' : message;
    warn(`raftmq: cannot run ${JSON.stringify(job.program)}: ${cause}`);
    return code === 'ENOENT' ? EXIT_NOT_FOUND : EXIT_CANNOT_EXECUTE;
  } finally {
    lock.signal.removeEventListener('abort', terminate);
    clearTimeout(killTimer);
  }
}

function waitForExit(child: ChildProcess): Promise<number> {
  return new Promise((resolve) => {
    child.once('exit', (code, signal) => resolve(code ?? exitCodeOf(signal as NodeJS.Signals)));
  });
}

function exitCodeOf(signal: NodeJS.Signals): number {
  return EXIT_SIGNAL_BASE + constants.signals[signal];
}

/** Forwards signals to the command. Before the command starts, a signal ends the wait instead. */
class SignalRelay {
  child: ChildProcess | null = null;
  readonly #interruption = new AbortController();

  constructor() {
    for (const signal of FORWARDED_SIGNALS) {
      process.on(signal, () => {
        if (this.child === null) this.#interruption.abort(signal);
        else this.child.kill(signal);
      });
    }
  }

  /** Aborts with the name of a signal that arrived during the wait. */
  get interrupted(): AbortSignal {
    return this.#interruption.signal;
  }
}
