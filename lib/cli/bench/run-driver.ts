import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { BenchError } from './errors.ts';
import { DRAIN_TIMEOUT_MS, type DriverJob, type DriverMessage, type DriverReport } from './job.ts';

const DRIVER_MAIN = fileURLToPath(new URL('./driver-main.js', import.meta.url));
/** Allows a driver to start, connect and report even on a heavily loaded host. */
const STARTUP_ALLOWANCE_MS = 60_000;
/** Even a slow cluster writes 1,000 keys per second. */
const PRELOAD_MS_PER_KEY = 1;

/**
 * Runs a job in a new driver process. Aborting `signal` kills the process.
 *
 * @throws {BenchError} if the driver cannot reach the cluster, or exits without a report.
 */
export async function runDriver(job: DriverJob, signal: AbortSignal): Promise<DriverReport> {
  const child = fork(DRIVER_MAIN, {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    signal,
    timeout: hangTimeoutMs(job),
    killSignal: 'SIGKILL',
  });
  // The last message can arrive after 'exit', but not after 'disconnect', so wait for both.
  const events = [once(child, 'exit'), once(child, 'disconnect')] as const;
  const exited = Promise.all(events).then(([[code, exitSignal]]) => {
    throw new BenchError(
      `the load driver exited without a report (${exitSignal ?? `exit code ${code}`})`,
    );
  });
  exited.catch(() => {}); // An exit after the report is not an error.
  child.send(job);
  const [message] = (await Promise.race([once(child, 'message'), exited])) as [DriverMessage];
  if ('error' in message) throw new BenchError(message.error);
  return message.report;
}

function hangTimeoutMs({ timing, workload }: DriverJob): number {
  const workMs = timing ? timing.warmUpMs + timing.measureMs : workload.keys * PRELOAD_MS_PER_KEY;
  return workMs + DRAIN_TIMEOUT_MS + STARTUP_ALLOWANCE_MS;
}
