/** The addresses of the dashboard's pages. A page passes its query string on to `/look`. */

/** Asks for a page of the jobs in one state, of the `repeating` ones, or of the `groups`. */
export type JobQuery = {
  readonly queue: string;
  /** A group also has the state `all`. */
  readonly state: string;
  /** The `next` of the previous page. */
  readonly after: string | null;
  /** The ID or key of a job to look up instead. */
  readonly job: string | null;
  readonly group: string | null;
  /** The start of the names of the groups. */
  readonly prefix: string;
};

/** Asks for a page of the queues whose names have a prefix. */
export type QueueQuery = Pick<JobQuery, 'prefix' | 'after'>;

export function parseJobQuery(params: URLSearchParams): JobQuery | null {
  const [queue, group] = [params.get('queue'), params.get('group') || null];
  if (queue === null) return null;
  const state = params.get('state') ?? (group === null ? 'ready' : 'all');
  const [job, prefix] = [params.get('job') || null, params.get('prefix') ?? ''];
  return { queue, state, after: params.get('after'), job, group, prefix };
}

export function parseQueueQuery(params: URLSearchParams): QueueQuery | null {
  const prefix = params.get('queues');
  return prefix === null || params.has('queue') ? null : { prefix, after: params.get('after') };
}
