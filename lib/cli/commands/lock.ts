import { type Client, connect, type Lock } from '../../client/client.ts';
import { abortable } from '../../client/common/abort.ts';
import { hasCode } from '../../client/common/error-policy.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { resolveTarget, throwWithAdvice } from '../connection-options.ts';
import { exitCodeOf, reportStartFailure } from '../exit-codes.ts';
import { LockedCommand } from '../lock/locked-command.ts';
import { SignalRelay } from '../lock/signal-relay.ts';
import { describeProcesses, listProcesses } from '../supervision/process-table.ts';
import { type StopOptions, stopRemaining, terminate, waitForExit } from '../supervision/stop.ts';
import { Watchdog } from '../supervision/watchdog.ts';
import type { LOCK } from '../syntax/lock.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { warn } from '../terminal.ts';

type Args = ParsedArgs<typeof LOCK>;

const EXIT_LOCK_LOST = 1;
/** `EX_TEMPFAIL` in sysexits.h. */
const EXIT_NOT_ACQUIRED = 75;

const CONNECT_TIMEOUT_MS = 5000;
/** The time that `docker stop` allows by default. */
const GRACE_MS_DEFAULT = 10_000;
/** A process such as `tee` ends right after its script, and needs no warning. */
const FLUSH_MS = 250;

/**
 * `raftmq lock`: runs a command while holding a distributed lock.
 *
 *     raftmq lock backup --try -- ./backup.sh --full
 *
 * @returns The exit code of the command, or one of those listed in docs/locks.md.
 */
export async function run(args: Args): Promise<number> {
  const [name = '', program = ''] = args.positionals;
  // A word is empty after an unset shell variable.
  if (name === '' || program === '') {
    const missing = name === '' ? 'lock name' : 'command';
    throwConfigError(`the ${missing} is empty; usage: raftmq lock NAME -- COMMAND [ARG...]`);
  }
  const target = resolveTarget(args);
  const client = connect(target.options);
  const relay = new SignalRelay();
  let exitCode: number;
  try {
    const lock = await acquire(client, name, args.options, relay.interrupted);
    relay.interrupted.throwIfAborted();
    exitCode = lock === null ? EXIT_NOT_ACQUIRED : await runLocked(args, lock, relay);
  } catch (reason) {
    if (!relay.interrupted.aborted) throwWithAdvice(target, reason);
    exitCode = exitCodeOf(relay.interrupted.reason);
  } finally {
    await client.close(); // This also releases the lock.
  }
  const signal =
    relay.command === null ? relay.interrupted.reason : (await relay.command.exited).signal;
  if (signal === 'SIGINT') await relay.repeatInterrupt();
  return exitCode;
}

/** Returns the lock, or null after reporting why it was not acquired. */
async function acquire(
  client: Client,
  name: string,
  { try: isTry, timeout: timeoutMs, ttl: ttlMs }: Args['options'],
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
    if (!hasCode(reason, 'TIMEOUT') || timeoutMs === undefined) throw reason;
    warn(`raftmq: ${subject} was not acquired within ${timeoutMs} ms`);
    return null;
  }
}

async function runLocked(
  { positionals: [name, program = '', ...argv], options }: Args,
  lock: Lock,
  relay: SignalRelay,
): Promise<number> {
  const { 'kill-after': killAfterMs, grace: graceMs = GRACE_MS_DEFAULT } = options;
  lock.signal.throwIfAborted();
  const variables = { RAFTMQ_LOCK_KEY: lock.key, RAFTMQ_FENCE: String(lock.fence) };
  await using watchdog = new Watchdog();
  let command: LockedCommand;
  try {
    command = await LockedCommand.start(watchdog, program, argv, variables);
  } catch (reason) {
    return reportStartFailure(program, reason);
  }
  relay.command = command;
  await abortable(command.exited, lock.signal).catch(() => {});
  const isUrgent = (): boolean => lock.signal.aborted;
  if (!isUrgent()) await handleExit(command, relay, { graceMs, killAfterMs, isUrgent });
  // Reading the signal checks the clock, so this also notices a loss while this process was paused.
  const isLost = lock.signal.aborted;
  if (isLost) {
    const { message } = lock.signal.reason as Error;
    warn(`raftmq: the lock ${JSON.stringify(name)} may be lost, sending SIGTERM: ${message}`);
    if (killAfterMs === undefined) command.processes.signal('SIGTERM', listProcesses());
    else await terminate(command.processes, killAfterMs);
  }
  const { code, signal } = await command.exited;
  command.release();
  if (code === 0 && isLost) return EXIT_LOCK_LOST;
  return code ?? exitCodeOf(signal as NodeJS.Signals);
}

/** Stops the remaining processes if the command was killed or signaled to stop. */
async function handleExit(
  command: LockedCommand,
  relay: SignalRelay,
  options: StopOptions,
): Promise<void> {
  const { code, signal: killedBy } = await command.exited;
  const stopSignal = await relay.findStopSignal();
  if (killedBy !== null && killedBy !== stopSignal) command.recordProcesses();
  const signal = killedBy ?? stopSignal;
  const remaining = signal && command.trackRemaining();
  if (remaining) {
    warn(
      `raftmq: the command has exited after ${signal}, but processes that it started are still running; ` +
        `the lock is held until they exit, and they get SIGTERM in ${options.graceMs} ms`,
    );
    await stopRemaining(remaining, options);
  }
  if (code === 0) return;
  const left = await waitForExit({ find: (table) => command.findInSession(table) }, FLUSH_MS);
  if (left.length === 0) return;
  warn(
    `raftmq: releasing the lock although the failed command has left ${describeProcesses(left)} running; ` +
      'make the script wait for its background processes with trap wait EXIT, and start a service with exec',
  );
}
