import type { Client } from '../../client/client.ts';
import type { JobState } from '../../protocol/client/queue-fields.ts';
import { toJson } from '../../protocol/msgpack/to-text.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { plural } from '../../util/plural.ts';
import { formatCounts, formatJob, formatSummary } from '../queues/format.ts';
import { queueExists } from '../queues/queue-name.ts';
import { LISTED_JOBS_MAX } from './syntax.ts';

/** Returns the output of `publish`. */
export async function publishJob(
  client: Client,
  queue: string,
  value: unknown,
): Promise<readonly string[]> {
  const { id } = await client.queue(queue).publish(value);
  return [`ok  job ${id}`];
}

/**
 * Returns the output of `queues`.
 *
 * @throws {ConfigError} if the queue does not exist.
 */
export async function inspectQueues(
  client: Client,
  name?: string,
  state?: JobState,
): Promise<readonly string[]> {
  if (name === undefined) return formatCounts(await client.queues());
  if (!(await queueExists(client, name)))
    throwConfigError(`there is no queue ${toJson(name)}; to list the queues, type queues`);
  const queue = client.queue(name);
  if (state === undefined) return formatSummary(await queue.info());
  const jobs: string[] = [];
  for await (const job of queue.list({ state, limit: LISTED_JOBS_MAX + 1 }))
    jobs.push(`  ${formatJob(job)}`);
  if (jobs.length <= LISTED_JOBS_MAX) return [plural(jobs.length, `${state} job`), ...jobs];
  const head = `the first ${LISTED_JOBS_MAX} ${state} jobs; to list all, use raftmq queues with --state ${state}`;
  return [head, ...jobs.slice(0, LISTED_JOBS_MAX)];
}
