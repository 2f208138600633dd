import type { JobRecord, JobState, Queue } from '../client/client.ts';
import { BoardJob } from './job.ts';
import { findState } from './statuses.ts';

/** `get` rejects a larger ID, which the board should report as not found. */
const JOB_ID_MAX = 2 ** 48 - 1;

export async function findJob(queue: Queue, id: string): Promise<BoardJob | undefined> {
  if (!/^[1-9]\d*$/.test(id) || Number(id) > JOB_ID_MAX) return undefined;
  const record = await queue.get(Number(id));
  return record && new BoardJob(queue, record);
}

/** As in BullMQ, the range applies to each status and includes `end`, which is -1 for the last job. */
export async function listRecords(
  queue: Queue,
  statuses: readonly string[],
  start: number,
  end: number,
): Promise<JobRecord[]> {
  const range = { offset: start, limit: end < 0 ? undefined : end - start + 1 };
  const readPage = (state: JobState): Promise<JobRecord[]> => {
    const order = { newestFirst: state === 'dead', reverse: state === 'completed' };
    return Array.fromAsync(queue.list({ state, ...order, ...range }));
  };
  const states = statuses.flatMap((status) => findState(status) ?? []);
  const pages = await Promise.all(states.map(readPage));
  // A job that changes its state meanwhile can be on two pages.
  return [...new Map(pages.flat().map((job) => [job.id, job])).values()];
}
