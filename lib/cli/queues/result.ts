import { shellQuote } from '../../auth/key-file.ts';
import { type Queue, RaftmqError } from '../../client/client.ts';
import { toJson, toText } from '../../protocol/msgpack/to-text.ts';
import { printable } from '../../util/characters.ts';
import type { Target } from '../connection-options.ts';
import { beforeSignalExit } from '../processes.ts';
import { formatInvocation } from '../settings.ts';
import { printLine, warn } from '../terminal.ts';
import { reportRequestFailure } from './failure.ts';

type ResultOptions = { readonly wait?: number | undefined; readonly json?: boolean | undefined };

const STOP_SIGNALS = ['SIGINT', 'SIGTERM'] as const;

/** After these errors, waiting again would give the same answer. */
const FINAL_CODES: readonly string[] = ['JOB_FAILED', 'NO_RESULT', 'BAD_REQUEST'];

/**
 * Waits for a job, prints its result, and returns the exit code.
 *
 * @param job The fields that `--json` prints beside the result or the error.
 */
export async function printResult(
  queue: Queue,
  job: { readonly id: number },
  { wait, json }: ResultOptions,
  target: Target,
): Promise<number> {
  const explainHowToWait = (): void => {
    const command = formatCommand(queue, `--result ${job.id}`);
    warn(`raftmq: job ${job.id} may still run; to wait for it again, run: ${command}`);
  };
  // The caller of a publish has not seen the ID yet.
  using _signals = beforeSignalExit(STOP_SIGNALS, explainHowToWait);
  try {
    const result = await queue.result(job.id, { timeoutMs: wait });
    if (json) printLine(toJson({ ...job, result }));
    else if (result !== undefined) printLine(formatResult(result));
    return 0;
  } catch (reason) {
    if (!(reason instanceof RaftmqError)) throw reason;
    if (json) printLine(toJson({ ...job, ...reason.reply }));
    else reportRequestFailure(reason, false, target);
    if (!FINAL_CODES.includes(reason.code)) explainHowToWait();
    return 1;
  }
}

/** Returns whether the queue keeps results, and explains how to change that if it does not. */
export async function checkKeepsResults(queue: Queue): Promise<boolean> {
  if ((await queue.info()).keepCompleted) return true;
  const command = formatCommand(queue, '--keep-completed 1000');
  warn(
    `raftmq: the queue ${toJson(queue.name)} keeps no completed jobs, so it has no results; to keep them, run: ${command}`,
  );
  return false;
}

function formatCommand({ name }: Queue, options: string): string {
  return formatInvocation(`queues ${printable(shellQuote(name))} ${options}`);
}

/** A string keeps its lines and tabs. Other control characters are escaped, because a worker chose them. */
function formatResult(result: unknown): string {
  return typeof result === 'string'
    ? result.replace(/[^\n\t]+/g, (part) => printable(part))
    : toText(result);
}
