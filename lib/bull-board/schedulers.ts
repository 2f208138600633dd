/** Presents repeating jobs as the job schedulers of BullMQ. The ID of a scheduler is the job's key. */
import type {
  AppJobScheduler,
  JobSchedulerRepeatOptions,
  JobSchedulerUpdateResult,
} from '@bull-board/api/typings/app';
import type { JobRecord, Queue } from '../client/client.ts';
import { throwUnsupported } from './errors.ts';
import { addJob, type BoardJob, findReadyTime, toGroupOption, toPlainJson } from './job.ts';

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
        data: toPlainJson(value),
        opts: { attempts: maxAttempts, group: toGroupOption(job), priority },
      },
    });
  }
  return schedulers;
}

export async function removeScheduler(queue: Queue, key: string): Promise<boolean> {
  const job = await findRepeating(queue, key);
  return job !== null && (await queue.remove({ key })).removed > 0;
}

/** A job has no name apart from its key, so the scheduler's ID is also its name. */
export async function createScheduler(
  queue: Queue,
  key: string,
  value: unknown,
  schedule: JobSchedulerRepeatOptions,
): Promise<'created'> {
  await queue.publish(value, { key, repeat: toRepeat(schedule), replace: true });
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
  if (job.group !== undefined)
    throwUnsupported(
      'editing the schedule of a job in a group',
      'remove the job, and publish it again',
    );
  // A job that has the limit of its queue must keep following that setting.
  const maxAttempts = job.maxAttempts === info.maxAttempts ? undefined : job.maxAttempts;
  const { value, priority } = job;
  await queue.publish(value, { key, repeat, replace: true, priority, maxAttempts });
  return 'updated';
}

/** Publishes a copy, as the recipe `runNow` does, so that the ticks stay as they are. */
export async function runScheduler(queue: Queue, key: string): Promise<BoardJob | 'not-found'> {
  const job = await findRepeating(queue, key);
  if (job === null) return 'not-found';
  const { value, group, priority, maxAttempts } = job;
  return await addJob(queue, value, { key: `${key}/now`, group, priority, maxAttempts });
}

function toRepeat({ pattern, tz, every, limit, endDate }: JobSchedulerRepeatOptions) {
  if ((limit ?? endDate) !== undefined)
    throwUnsupported('an end date or a number of runs for a schedule', 'leave both fields empty');
  return pattern ? { cron: pattern, timeZone: tz } : { everyMs: Number(every) };
}

/** A job that was replaced during its run is returned with its new value. */
async function findRepeating(queue: Queue, key: string): Promise<JobRecord | null> {
  const job = await queue.get({ key });
  return job?.repeat || job?.replacement?.repeat ? { ...job, ...job.replacement } : null;
}
