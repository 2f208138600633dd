import type { Client, JobRecord } from '../../../client/client.ts';
import { RaftmqError } from '../../../client/error.ts';
import type { JobListing, JobQuery } from '../../../protocol/dashboard-events.ts';
import type { QueueSummary } from '../../../storage/queue-hooks.ts';
import { formatPreview } from './preview.ts';

const MAX_JOBS = 25;
const MAX_PREVIEW_LENGTH = 400;
const OPTIONS = { timeoutMs: 2000, builtIn: true } as const;

type Page = { readonly jobs: readonly JobRecord[]; readonly next: string | null };

/** Reads a queue for its page of the dashboard. The reads are stale, so they need no leader. */
export async function readJobs(
  client: Client,
  { queue, state, after }: JobQuery,
): Promise<JobListing> {
  const read = (op: string, args: object): Promise<unknown> =>
    client.request(op, { queue, read: 'stale', ...args }, OPTIONS);
  let info: (QueueSummary & { readonly found: boolean }) | null = null;
  try {
    info = (await read('queue.info', {})) as QueueSummary & { readonly found: boolean };
    if (!info.found) return { problem: 'This queue does not exist. The first publish creates it.' };
    const page = (await read('queue.jobs', {
      state,
      after: after ?? undefined,
      limit: MAX_JOBS,
    })) as Page;
    const jobs = page.jobs.map((job) => ({
      ...job,
      value: formatPreview(job.value, MAX_PREVIEW_LENGTH),
    }));
    return { info, jobs, next: page.next };
  } catch (error) {
    if (!(error instanceof RaftmqError)) throw error;
    return info
      ? { info, jobs: [], next: null, jobsProblem: error.message }
      : { problem: error.message };
  }
}
