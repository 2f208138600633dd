import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect, type Lock, RaftmqError } from '../../client/client.ts';
import { abortable } from '../../client/common/abort.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import type { ParsedArgs } from '../arguments.ts';
import { resolveTarget, throwWithAdvice } from '../connection-options.ts';
import { exitCodeOf, reportStartFailure } from '../exit-codes.ts';
import { Job } from '../lock/job.ts';
import { LOCK_OPTIONS } from '../lock/options.ts';
import { SignalRelay } from '../lock/signal-relay.ts';
import { waitForSteps } from '../lock/wait-for-steps.ts';
import { type OptionValues, parseOptionValues } from '../options.ts';
import { warn } from '../terminal.ts';

type LockOptions = OptionValues<typeof LOCK_OPTIONS>;
type JobSpec = {
  readonly name: string;
  readonly program: string;
  readonly argv: readonly string[];
};

const EXIT_LOCK_LOST = 1;
/** `EX_TEMPFAIL` in sysexits.h. */
const EXIT_NOT_ACQUIRED = 75;

const CONNECT_TIMEOUT_MS = 5000;
const EXIT_POLL_MS = 50;

/**
 * `raftmq lock`: runs a command while holding a distributed lock.
 *
 *     raftmq lock backup --try -- ./backup.sh --full
 *
 * @returns The exit code of the command, or one of those listed in docs/locks.md.
 */
export async function run(args: ParsedArgs): Promise<number> {
  const options = parseOptionValues(args.options, LOCK_OPTIONS);
  const spec = parseJob(args);
  const target = resolveTarget(args);
  const client = connect(target.options);
  const relay = new SignalRelay();
  let exitCode: number;
  try {
    const lock = await acquire(client, spec.name, options, relay.interrupted);
    relay.interrupted.throwIfAborted();
    exitCode = lock === null ? EXIT_NOT_ACQUIRED : await runJob(spec, lock, options, relay);
  } catch (reason) {
    if (!relay.interrupted.aborted) throwWithAdvice(target, reason);
    exitCode = exitCodeOf(relay.interrupted.reason);
  } finally {
    await client.close(); // This also releases the lock.
  }
  const signal = relay.job === null ? relay.interrupted.reason : (await relay.job.exited).signal;
  if (signal === 'SIGINT') await relay.repeatInterrupt();
  return exitCode;
}

/** @throws {ConfigError} if the name or the command is missing. */
function parseJob({ positionals }: ParsedArgs): JobSpec {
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
  { name, program, argv }: JobSpec,
  lock: Lock,
  { 'kill-after': killAfterMs, grace: graceMs }: LockOptions,
  relay: SignalRelay,
): Promise<number> {
  lock.signal.throwIfAborted();
  const variables = { RAFTMQ_LOCK_KEY: lock.key, RAFTMQ_FENCE: String(lock.fence) };
  let job: Job;
  try {
    job = await Job.start(program, argv, variables);
  } catch (reason) {
    return reportStartFailure(program, reason);
  }
  relay.job = job;
  await abortable(job.exited, lock.signal).catch(() => {});
  if (!lock.signal.aborted) await waitForSteps(job, relay, lock.signal, graceMs);
  // Reading the signal checks the clock, so this also notices a loss while this process was paused.
  const isLost = lock.signal.aborted;
  if (isLost) {
    const { message } = lock.signal.reason as Error;
    warn(`raftmq: the lock ${JSON.stringify(name)} may be lost, sending SIGTERM: ${message}`);
    await terminate(job, killAfterMs);
  }
  const { code, signal } = await job.exited;
  if (code === 0 && isLost) return EXIT_LOCK_LOST;
  return code ?? exitCodeOf(signal as NodeJS.Signals);
}

async function terminate(job: Job, killAfterMs: number | undefined): Promise<void> {
  job.signalAll('SIGTERM');
  if (killAfterMs === undefined) return;
  const deadlineMs = performance.now() + killAfterMs;
  await Promise.race([job.exited, sleep(killAfterMs)]);
  while (performance.now() < deadlineMs && job.isRunning) await sleep(EXIT_POLL_MS);
  job.signalAll('SIGKILL');
}
