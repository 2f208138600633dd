import type { Client } from '../../../client/client.ts';
import { RaftmqError } from '../../../client/common/error.ts';
import type { QueueSummary, WireRecord } from '../../../protocol/client/queue-fields.ts';
import { QUEUE_OPERATIONS } from '../../../protocol/client/queue-operations.ts';
import type { JobListing, JobQuery } from '../../../protocol/dashboard-events.ts';
import { formatPreview } from './preview.ts';

const MAX_JOBS = 25;
const MAX_PREVIEW_LENGTH = 400;
const OPTIONS = { timeoutMs: 2000, builtIn: true } as const;

type Page = { readonly jobs: readonly WireRecord[]; readonly next: string | null };
type Read = (op: string, args: object) => Promise<unknown>;

/** Reads a queue for its page of the dashboard. The reads are stale, so they need no leader. */
export async function readJobs(
  client: Client,
  { queue, state, after, job: wanted, group }: JobQuery,
): Promise<JobListing> {
  const read: Read = (op, args) => client.request(op, { queue, read: 'stale', ...args }, OPTIONS);
  let info: (QueueSummary & { readonly found: boolean }) | null = null;
  try {
    info = (await read('queue.info', {})) as QueueSummary & { readonly found: boolean };
    if (!info.found) return { problem: 'This queue does not exist. The first publish creates it.' };
    // The version that counts repeating jobs can also list the newest dead letters first.
    const reverse =
      state === 'completed' || (state === 'dead' && info.repeating !== undefined) || undefined;
    const byState = state === 'repeating' ? { repeating: true } : { state, reverse };
    const page =
      wanted === null
        ? ((await read('queue.jobs', {
            ...(group === null ? byState : { group }),
            after: after ?? undefined,
            limit: MAX_JOBS,
          })) as Page)
        : { jobs: await findJobs(read, wanted), next: null };
    const jobs = page.jobs.map(({ replacement, result, progress, ...job }) => ({
      ...withPreview(job),
      ...(result !== undefined && { result: formatPreview(result, MAX_PREVIEW_LENGTH) }),
      ...(progress !== undefined && { progress: formatPreview(progress, MAX_PREVIEW_LENGTH) }),
      ...(replacement && { replacement: withPreview(replacement) }),
    }));
    return { info, jobs, next: page.next };
  } catch (error) {
    if (!(error instanceof RaftmqError)) throw error;
    return info
      ? { info, jobs: [], next: null, jobsProblem: error.message }
      : { problem: error.message };
  }
}

function withPreview<Fields extends { readonly value: unknown }>(
  fields: Fields,
): Fields & { readonly value: string } {
  return { ...fields, value: formatPreview(fields.value, MAX_PREVIEW_LENGTH) };
}

/** A key may consist of digits, so one text can find two jobs. */
async function findJobs(read: Read, text: string): Promise<readonly WireRecord[]> {
  const get = async (args: object): Promise<WireRecord | null> =>
    ((await read('queue.get', args)) as { readonly job: WireRecord | null }).job;
  const isId =
    /^[1-9]\d*$/.test(text) && Number(text) <= QUEUE_OPERATIONS['queue.get'].args.job.max;
  const byId = isId ? await get({ job: Number(text) }) : null;
  const byKey = await get({ key: text }).catch((error: unknown) => {
    // A cluster that has not been upgraded has no keys.
    if (error instanceof RaftmqError && error.reply.requiresVersion !== undefined) return null;
    throw error;
  });
  return [byId, byKey?.id === byId?.id ? null : byKey].filter((job) => job !== null);
}
