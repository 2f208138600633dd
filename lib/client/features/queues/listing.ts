import type { WireRecord } from '../../../protocol/client/queue-fields.ts';
import { JOBS_PER_OPERATION_MAX } from '../../../protocol/client/queue-operations.ts';
import { readPages } from '../../calls/pages.ts';
import { checkArgument, checkOptions, REQUEST_OPTIONS } from '../../calls/validate.ts';
import { isOptionsObject } from '../../common/options.ts';
import type { Arguments } from '../../common/request.ts';
import type { Queues } from './queues.ts';
import { toJobRecord } from './records.ts';
import type { GroupSummary, JobRecord } from './types.ts';

const OPTIONS = [
  'state',
  'repeating',
  'group',
  'reverse',
  'newestFirst',
  'offset',
  'limit',
  'read',
  ...REQUEST_OPTIONS,
];
const LIMIT = { type: 'uint', min: 1, max: Number.MAX_SAFE_INTEGER } as const;

/** Rejects a group that is undefined by mistake, which would select the whole queue. */
export function checkGroup(op: string, options: object): void {
  if (isOptionsObject(options) && 'group' in options)
    checkArgument(op, 'group', options['group'], { type: 'key' });
}

export async function* listGroups(
  queues: Queues,
  queue: string,
  options: Arguments,
): AsyncGenerator<GroupSummary, void, undefined> {
  type Page = { readonly groups: GroupSummary[]; readonly next: string | null };
  const op = 'queue.groups';
  checkOptions(op, options, ['prefix', 'read', ...REQUEST_OPTIONS]);
  const read = (from: string) => queues.calls.call(op, { queue, from }, options) as Promise<Page>;
  for await (const { groups } of readPages('', read, ({ next }) => next)) yield* groups;
}

/** Implements `Queue.list`. Only the first request has the offset, and the others continue from its cursor. */
export async function* listJobs<Value>(
  queues: Queues,
  queue: string,
  options: Arguments,
): AsyncGenerator<JobRecord<Value>, void, undefined> {
  type Page = { readonly jobs: WireRecord<Value>[]; readonly next: string | null };
  const op = 'queue.jobs';
  checkOptions(op, options, OPTIONS);
  const { state, repeating, group, reverse, newestFirst, offset, limit, ...others } = options;
  if (limit != null) checkArgument(op, 'limit', limit, LIMIT);
  const selectors = {
    ...(repeating != null && repeating !== false && { repeating }),
    ...(group != null && { group }),
  };
  const wanted =
    Object.keys(selectors).length === 0 || state != null ? { ...selectors, state } : selectors;
  let remaining = Number(limit ?? Number.POSITIVE_INFINITY);
  const read = async (after: string | undefined): Promise<Page> => {
    const paging: Arguments = {
      after,
      reverse,
      newestFirst,
      offset: after === undefined ? offset : undefined,
      limit: limit == null ? undefined : Math.min(remaining, JOBS_PER_OPERATION_MAX),
    };
    const args = { queue, ...wanted };
    const page = (await queues.calls.call(op, args, { ...others, ...paging })) as Page;
    remaining -= page.jobs.length;
    return page;
  };
  const pages = readPages<string | undefined, Page>(undefined, read, ({ next }) =>
    remaining > 0 ? next : null,
  );
  for await (const page of pages) yield* page.jobs.map(toJobRecord);
}
