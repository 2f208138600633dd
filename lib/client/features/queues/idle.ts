import type { QueueSummary } from '../../../protocol/client/queue-fields.ts';
import { plural } from '../../../util/plural.ts';
import { checkArgument, checkOptions, REQUEST_OPTIONS } from '../../calls/validate.ts';
import { abortable } from '../../common/abort.ts';
import type { RequestOptions } from '../../common/request.ts';
import { sleep } from '../../time/clock.ts';
import { retry } from '../../time/retry.ts';
import { runWait } from '../leases/wait-options.ts';
import type { Queues } from './queues.ts';

/** The interval is a share of the time so far, so a short wait ends promptly and a long one is cheap. */
const POLL = { share: 0.1, minMs: 2, maxMs: 1000 };
/** A call without a timeout says what it is waiting for after this time without progress. */
const STUCK_MS = 10_000;

const OPTIONS = ['retries', ...REQUEST_OPTIONS];

/** Resolves when a queue has no job that is ready, running or waiting for a retry. It outlasts outages. */
export async function waitUntilIdle(
  queues: Queues,
  queue: string,
  idleOptions: RequestOptions & { readonly retries?: boolean | undefined },
): Promise<void> {
  queues.checkOpen('idle');
  checkOptions('idle', idleOptions, OPTIONS);
  const { retries, ...options } = idleOptions;
  checkArgument('idle', 'retries', retries ?? true, { type: 'boolean' });
  const warnIfStuck = watchProgress(queues, queue);
  let last: QueueSummary | null = null;
  const isIdle = (summary: QueueSummary): boolean => {
    last = retries === false ? { ...summary, retrying: 0 } : summary;
    if (!options.timeoutMs) warnIfStuck(last);
    return countUnfinished(last) === 0 && !last.overdue;
  };
  const describeTimeout = (): string =>
    `the queue ${queue} was not idle within ${options.timeoutMs} ms; ${explain(last)}`;
  const spec = { op: 'idle', describeTimeout, closed: queues.closed };
  await runWait(queues.environment, spec, options, (signal) =>
    abortable(poll(queues, queue, signal, isIdle), signal),
  );
}

/**
 * A handler may publish without waiting, so its acknowledgement can overtake the new job. The queue
 * is therefore idle only if a second read, after this client's writes, shows that no job ran since.
 */
async function poll(
  queues: Queues,
  queue: string,
  signal: AbortSignal,
  judge: (summary: QueueSummary) => boolean,
): Promise<void> {
  const { clock, stalls } = queues.environment;
  const stall = stalls.track('idle', `waiting for the queue ${queue} to be idle`);
  const startMs = clock.now();
  let acknowledgedWhenIdle: number | null = null;
  for (;;) {
    // The read itself waits for the application's calls, but not for the steps of an acknowledgement.
    await queues.environment.client.drainAcks?.();
    signal.throwIfAborted();
    const read = () => queues.infoReads.read(queue);
    const summary = (await retry(clock, { stall, signal }, read)) as QueueSummary;
    const isIdle = judge(summary);
    if (isIdle && summary.acknowledged === acknowledgedWhenIdle) return;
    acknowledgedWhenIdle = isIdle ? summary.acknowledged : null;
    const intervalMs = Math.max(POLL.minMs, (clock.now() - startMs) * POLL.share);
    if (!isIdle) await sleep(clock, Math.min(intervalMs, POLL.maxMs), signal);
  }
}

function countUnfinished({ ready, running, retrying = 0 }: QueueSummary): number {
  return ready + running + retrying;
}

/** Returns a function that takes each reading. A client warns once for each queue. */
function watchProgress(queues: Queues, queue: string): (summary: QueueSummary) => void {
  const { clock, stalls } = queues.environment;
  let progress = { counts: '', atMs: 0 };
  return (summary) => {
    const { ready, running, acknowledged, dead } = summary;
    const counts = [ready, running, acknowledged, dead].join();
    if (counts !== progress.counts) progress = { counts, atMs: clock.now() };
    const isStuck = countUnfinished(summary) > 0 && clock.now() - progress.atMs >= STUCK_MS;
    if (!isStuck || queues.reportedAsStuck.has(queue)) return;
    queues.reportedAsStuck.add(queue);
    stalls.warn(
      `idle() has seen no progress in the queue ${queue} for ${STUCK_MS / 1000} s: ${explain(summary)}; pass timeoutMs to set a deadline, and do not await idle() in a handler`,
    );
  };
}

function explain(summary: QueueSummary | null): string {
  if (summary === null) return 'its counts could not be read in that time';
  const { ready, running, paused, limitedBy, held, retrying } = summary;
  if (retrying && ready + running === 0)
    return `it has ${plural(retrying, 'job')} waiting for a retry, which { retries: false } ignores`;
  const counts = `it has ${ready} ready and ${running} running jobs`;
  if (paused && ready > 0) return `${counts}, and is paused`;
  if (limitedBy) return `${counts}, and has reached its ${limitedBy}`;
  if (held && held === ready)
    return `${counts}, and the ready ones wait for a turn in their groups`;
  return ready > 0 && running === 0 ? `${counts}, so check that it has a worker` : counts;
}
