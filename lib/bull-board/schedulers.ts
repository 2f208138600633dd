/** Presents repeating jobs as the job schedulers of BullMQ. The ID of a scheduler is the job's key. */
import type {
  AppJobScheduler,
  JobSchedulerRepeatOptions,
  JobSchedulerUpdateResult,
} from '@bull-board/api/typings/app';
import type { JobRecord, Queue, RepeatOptions } from '../client/client.ts';
import { toJson } from '../protocol/msgpack/to-text.ts';
import { rethrow, throwConflict, throwUnsupported } from './errors.ts';
import { addJob, type BoardJob, findReadyTime, toBoardJson, toTelemetry } from './job.ts';

export type Scheduler = Omit<AppJobScheduler, 'queueName'>;

export async function listSchedulers(queue: Queue): Promise<Scheduler[]> {
  const schedulers: Scheduler[] = [];
  for await (const job of queue.list({ repeating: true })) {
    const { key = '', repeat, value, priority, maxAttempts } = { ...job, ...job.replacement };
    schedulers.push({
      id: key,
      name: key,
      pattern: repeat?.cron,
      tz: repeat?.timeZone,
      every: repeat?.everyMs,
      next: findReadyTime(job),
      nextRunJobId: `${job.id}`,
      template: {
        data: toBoardJson(value),
        opts: { attempts: maxAttempts, priority, telemetry: toTelemetry(job) },
      },
    });
  }
  return schedulers;
}

export async function removeScheduler(queue: Queue, key: string): Promise<boolean> {
  const job = await findRepeating(queue, key);
  return job !== null && (await queue.remove({ key })).removed > 0;
}

/** As in BullMQ, this replaces a scheduler that has the same ID. It never replaces a plain job. */
export async function createScheduler(
  queue: Queue,
  key: string,
  value: unknown,
  schedule: JobSchedulerRepeatOptions,
): Promise<'created'> {
  const repeat = toRepeat(schedule);
  const job = await findRepeating(queue, key);
  const options = { key, repeat, group: job?.group, replace: job !== null };
  const { id, added } = await queue.publish(value, options).catch(rethrow);
  if (job === null && !added) {
    throwConflict(
      `no scheduler was created, because job ${id} has the key ${toJson(key)}; wait until it has finished, or use another ID`,
    );
  }
  return 'created';
}

export async function updateScheduler(
  queue: Queue,
  key: string,
  schedule: JobSchedulerRepeatOptions,
): Promise<JobSchedulerUpdateResult> {
  const repeat = toRepeat(schedule);
  const [job, info] = await Promise.all([findRepeating(queue, key), queue.info()]);
  if (job === null) return 'not-found';
  // A job that has the limit of its queue must keep following that setting.
  const maxAttempts = job.maxAttempts === info.maxAttempts ? undefined : job.maxAttempts;
  const { value, group, priority } = job;
  // Bull Board's own result for an invalid schedule would blame the pattern, even for a wrong time zone.
  await queue.publish(value, { key, repeat, group, priority, maxAttempts }).catch(rethrow);
  return 'updated';
}

/** Publishes a copy, as the recipe `runNow` does, so that the ticks stay as they are. */
export async function runScheduler(queue: Queue, key: string): Promise<BoardJob | 'not-found'> {
  const job = await findRepeating(queue, key);
  if (job === null) return 'not-found';
  const { value, group, priority, maxAttempts } = job;
  return await addJob(queue, value, { key: `${key}/now`, group, priority, maxAttempts });
}

function toRepeat({
  pattern,
  tz,
  every,
  limit,
  endDate,
}: JobSchedulerRepeatOptions): RepeatOptions {
  if ((limit ?? endDate) !== undefined)
    throwUnsupported('an end date or a number of runs for a schedule', 'leave both fields empty');
  return pattern ? { cron: pattern, timeZone: tz } : { everyMs: Number(every) };
}

/** A job that was replaced during its run is returned with its new value. */
async function findRepeating(queue: Queue, key: string): Promise<JobRecord | null> {
  const job = await queue.get({ key });
  return job?.repeat || job?.replacement?.repeat ? { ...job, ...job.replacement } : null;
}
