import { once } from 'node:events';
import { existsSync } from 'node:fs';
import which from 'which';
import { connect } from '../../client/client.ts';
import { abortable } from '../../client/common/abort.ts';
import { hasCode } from '../../client/common/error-policy.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { plural } from '../../util/plural.ts';
import { resolveTarget, throwWithAdvice } from '../connection-options.ts';
import { exitCodeOf, reportStartFailure } from '../exit-codes.ts';
import { DUPLICATE_SIGNAL_MS } from '../processes.ts';
import { CommandWorker, STOP_SIGNALS } from '../queues/command-worker.ts';
import { parseName } from '../queues/queue-name.ts';
import { checkKeepsResults } from '../queues/result.ts';
import { Watchdog } from '../supervision/watchdog.ts';
import type { WORK } from '../syntax/queues.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { warn } from '../terminal.ts';

/**
 * `raftmq work`: runs a command for each job of a queue, until a signal stops it.
 *
 *     raftmq work thumbnails --concurrency 4 -- ./resize.sh
 *
 * @returns 0 after a graceful stop, or one of the other codes in the help of `WORK`.
 */
export async function run(args: ParsedArgs<typeof WORK>): Promise<number> {
  const { options } = args;
  const [name, program, ...argv] = args.positionals;
  const queue = parseName('queue', name);
  if (!program) throwConfigError('the command is empty');
  const target = resolveTarget(args);
  // A wrong command must fail before the first job arrives.
  const path = process.env['PATH'] ?? '/usr/bin:/bin';
  if (which.sync(program, { path, nothrow: true }) === null) {
    const code = program.includes('/') && existsSync(program) ? 'EACCES' : 'ENOENT';
    return reportStartFailure(program, { code, message: 'it is not an executable file' });
  }

  await using client = connect(target.options);
  // A worker sits through any outage, but a wrong endpoint should fail the command at once.
  await client.status().catch((reason: unknown) => throwWithAdvice(target, reason));
  // This is only a warning, because the application may configure the queue after the worker has started.
  if (options.result) void checkKeepsResults(client.queue(queue)).catch(() => {});
  await using watchdog = new Watchdog();
  const commands = new CommandWorker(client, queue, { ...options, program, argv, watchdog });
  const { worker } = commands;
  // The library would repeat a fatal error as a warning, and advise its own options for a slow stop.
  worker.signal.addEventListener('abort', () => process.removeAllListeners('warning'));
  const killed = handleStopSignals(commands);
  await once(worker.signal, 'abort');
  await abortable(worker.close(), killed).catch(() => {});
  if (killed.aborted) return exitCodeOf(killed.reason);
  if (commands.startFailure !== null) return reportStartFailure(program, commands.startFailure);
  if (commands.isOutputClosed) {
    warn(
      'raftmq: the output of the commands has been closed; start the worker again with a reader',
    );
    return 1;
  }
  if (!hasCode(worker.signal.reason, 'CLOSED')) throw worker.signal.reason;
  return 0;
}

/** Closes the worker on the first signal. The result aborts with the name of a second signal. */
function handleStopSignals(commands: CommandWorker): AbortSignal {
  const killed = new AbortController();
  let firstAtMs: number | null = null;
  const onSignal = (signal: NodeJS.Signals): void => {
    if (firstAtMs === null) {
      firstAtMs = performance.now();
      commands.close();
      // Node.js undoes the effect of nohup, whose user does not expect this.
      if (signal === 'SIGHUP')
        warn('raftmq: stopping after SIGHUP; to outlast the terminal, use setsid');
      if (commands.runningCount === 0) return;
      const jobs = plural(commands.runningCount, 'running job');
      warn(`raftmq: waiting for ${jobs}; send ${signal} again to stop at once`);
    } else if (performance.now() - firstAtMs > DUPLICATE_SIGNAL_MS) {
      commands.killAll();
      killed.abort(signal);
    }
  };
  for (const signal of STOP_SIGNALS) process.on(signal, () => onSignal(signal));
  return killed.signal;
}
