import type { Client } from '../../../client/client.ts';
import { RaftmqError } from '../../../client/common/error.ts';
import type { QueueSummary, WireGroup, WireRecord } from '../../../protocol/client/queue-fields.ts';
import { QUEUE_OPERATIONS } from '../../../protocol/client/queue-operations.ts';
import type {
  GroupDetails,
  GroupRow,
  JobListing,
  QueueResults,
} from '../../../protocol/dashboard-events.ts';
import type { JobQuery, QueueQuery } from '../../../protocol/dashboard-query.ts';
import { explainGroup } from '../../../protocol/group-waits.ts';
import { formatPreview } from './preview.ts';

const MAX_JOBS = 25;
const MAX_NAMES = 50;
const MAX_PREVIEW_LENGTH = 400;
const OPTIONS = { timeoutMs: 2000, builtIn: true } as const;

type Page = { readonly jobs: readonly WireRecord[]; readonly next: string | null };
type GroupPage = { readonly groups: readonly GroupRow[]; readonly next: string | null };
type Read = (op: string, args: object) => Promise<unknown>;

/** Finds a page of queues by the start of their names. */
export async function findQueues(
  client: Client,
  { prefix, after }: QueueQuery,
): Promise<QueueResults> {
  try {
    const args = { from: after ?? prefix, limit: MAX_NAMES + 1, read: 'stale' };
    const { queues } = await client.request('queue.list', args, OPTIONS);
    const rows = (queues as readonly QueueSummary[]).filter(({ queue }) =>
      queue.startsWith(prefix),
    );
    return { rows: rows.slice(0, MAX_NAMES), next: rows[MAX_NAMES]?.queue ?? null };
  } catch (error) {
    if (!(error instanceof RaftmqError)) throw error;
    return { problem: error.message };
  }
}

/** Reads a queue for its page of the dashboard. The reads are stale, so they need no leader. */
export async function readJobs(
  client: Client,
  { queue, state, after, job: wanted, group, prefix }: JobQuery,
): Promise<JobListing> {
  const read: Read = (op, args) => client.request(op, { queue, read: 'stale', ...args }, OPTIONS);
  let info: (QueueSummary & { readonly found: boolean }) | null = null;
  try {
    info = (await read('queue.info', {})) as QueueSummary & { readonly found: boolean };
    if (!info.found) return { problem: 'This queue does not exist. The first publish creates it.' };
    if (state === 'groups' && wanted === null) {
      const args = { prefix, from: after ?? undefined, limit: MAX_NAMES };
      const { groups, next } = (await read('queue.groups', args)) as GroupPage;
      return { info, jobs: [], groups, next };
    }
    const reverse = state === 'completed' || state === 'dead' || undefined;
    const byState = state === 'repeating' ? { repeating: true } : { state, reverse };
    const page =
      wanted === null
        ? ((await read('queue.jobs', {
            ...(group === null ? byState : { group, ...(state !== 'all' && { state }) }),
            after: after ?? undefined,
            limit: MAX_JOBS,
          })) as Page)
        : { jobs: await findJobs(read, wanted), next: null };
    const counts = group && (await readGroup(read, info, group).catch(ignoreOlderCluster));
    const jobs = page.jobs.map(({ replacement, result, progress, ...job }) => ({
      ...withPreview(job),
      ...(result !== undefined && { result: formatPreview(result, MAX_PREVIEW_LENGTH) }),
      ...(progress !== undefined && { progress: formatPreview(progress, MAX_PREVIEW_LENGTH) }),
      ...(replacement && { replacement: withPreview(replacement) }),
    }));
    return { info, jobs, next: page.next, ...(counts && { group: counts }) };
  } catch (error) {
    if (!(error instanceof RaftmqError)) throw error;
    return info
      ? { info, jobs: [], next: null, jobsProblem: error.message }
      : { problem: error.message };
  }
}

async function readGroup(read: Read, queue: QueueSummary, group: string): Promise<GroupDetails> {
  const counts = (await read('queue.info', { group })) as WireGroup;
  const [first] = ((await read('queue.jobs', { group, limit: 1 })) as Page).jobs;
  return { ...counts, waits: explainGroup(counts, queue, first) };
}

/** A cluster that has not been upgraded has no counts of groups. */
function ignoreOlderCluster(error: unknown): null {
  if (error instanceof RaftmqError && error.reply.requiresVersion !== undefined) return null;
  throw error;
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
  const byKey = await get({ key: text });
  return [byId, byKey?.id === byId?.id ? null : byKey].filter((job) => job !== null);
}
