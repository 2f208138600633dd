/** The changes to a queue that can take several requests. */

import type { JobState } from '../../../protocol/client/queue-fields.ts';
import {
  JOBS_PER_OPERATION_MAX,
  QUEUE_OPERATIONS,
  REMOVE_IDS_MAX,
} from '../../../protocol/client/queue-operations.ts';
import { plural } from '../../../util/plural.ts';
import { checkArgument, checkOptions } from '../../calls/validate.ts';
import { RaftmqError } from '../../common/error.ts';
import { isOptionsObject } from '../../common/options.ts';
import type { Arguments, RequestOptions, Result } from '../../common/request.ts';
import type { Queues } from './queues.ts';

/** The field of each reply that counts the changed jobs. */
const COUNT_FIELDS = {
  'queue.retry': 'retried',
  'queue.promote': 'promoted',
  'queue.remove': 'removed',
  'queue.purge': 'purged',
} as const;

const JOB_ID = QUEUE_OPERATIONS['queue.get'].args.job;

type BulkOperation = keyof typeof COUNT_FIELDS;
type Send = (args: Arguments, isLast?: boolean) => Promise<Result>;
/** A plan can return another, whose requests the later calls for the queue need not wait for. */
// biome-ignore lint/suspicious/noConfusingVoidType: most plans return nothing
type Plan = (send: Send) => Promise<Plan | void>;

/** Sends the requests of `plan` within one deadline and as one call, and returns the number of changed jobs. */
export async function runInPages(
  queues: Queues,
  op: BulkOperation,
  queue: string,
  options: RequestOptions,
  plan: Plan,
): Promise<number> {
  const deadline = queues.deadline(op, options);
  let count = 0;
  const counting =
    (send: (args: Arguments, options: RequestOptions, isLast: boolean) => Promise<Result>): Send =>
    async (args, isLast = false) => {
      const result = await send({ queue, ...args }, deadline.requestOptions(), isLast);
      count += Number(result[COUNT_FIELDS[op]]);
      return result;
    };
  try {
    const rest = await queues.inOrder(op, { queue }, (send) => plan(counting(send)));
    await rest?.(counting((args, limits) => queues.call(op, args, limits)));
  } catch (reason) {
    if (count === 0 || !(reason instanceof RaftmqError)) throw reason;
    // The outcome `rejected` would claim that the call had no effect.
    const message = `${reason.reply.message}; it had ${COUNT_FIELDS[op]} ${plural(count, 'job')} before that`;
    throw new RaftmqError(reason.op, { ...reason.reply, message, outcome: 'unknown' });
  }
  return count;
}

/** Checks all IDs before the first request is sent. */
export function byIds(op: BulkOperation, ids: readonly number[]): Plan {
  const argument = QUEUE_OPERATIONS['queue.remove'].args.ids;
  if (!Array.isArray(ids)) checkArgument(op, 'ids', ids, argument);
  const size = op === 'queue.retry' ? JOBS_PER_OPERATION_MAX : REMOVE_IDS_MAX;
  const copy = [...ids];
  for (const [i, id] of copy.entries()) checkArgument(op, `ids[${i}]`, id, JOB_ID);
  return async (send) => {
    for (let at = 0; at < copy.length; at += size)
      await send({ ids: copy.slice(at, at + size) }, at + size >= copy.length);
  };
}

function byPages(args: Arguments): Plan {
  return async (send) => {
    for (let from: unknown = 0; from !== null;) from = (await send({ ...args, from }))['next'];
  };
}

/** The purge of a state stops after as many jobs as there were at first, so that fast producers cannot keep it going. */
export async function purgeJobs(
  queues: Queues,
  queue: string,
  args: { readonly state?: JobState; readonly group?: string; readonly keepRepeating: boolean },
  options: RequestOptions,
): Promise<{ readonly purged: number; readonly repeating?: number }> {
  let repeating = 0;
  let after: unknown;
  const sendPage = async (send: Send): Promise<Result> => {
    const page = await send(after ? { ...args, after } : args);
    repeating += Number(page['repeating'] ?? 0);
    after = page['next'];
    return page;
  };
  const awaitEnd: Plan = async (send) => {
    while (after) await sendPage(send);
  };
  const purged = await runInPages(queues, 'queue.purge', queue, options, async (send) => {
    for (let left = Number.POSITIVE_INFINITY; left > 0;) {
      const { purged, remaining = 0, background } = await sendPage(send);
      // The purge has taken effect, and spares the jobs that are published from now on.
      if (background) return awaitEnd;
      left = Math.min(left - Number(purged), Number(remaining));
    }
    return undefined;
  });
  return repeating > 0 ? { purged, repeating } : { purged };
}

/** Retries the given dead letters, those of a group, or all of them. */
export async function retryDeadLetters(
  queues: Queues,
  queue: string,
  ids: readonly number[] | { readonly group: string } | undefined,
  options: RequestOptions,
): Promise<{ readonly retried: number; readonly superseded?: number }> {
  const op = 'queue.retry';
  if (isOptionsObject(ids)) {
    checkOptions(op, ids, ['group']);
    checkArgument(op, 'group', ids['group'], QUEUE_OPERATIONS[op].args.group);
  }
  const plan =
    ids === undefined || isOptionsObject(ids) ? byPages({ ...ids }) : byIds(op, ids as number[]);
  let superseded = 0;
  const retried = await runInPages(queues, op, queue, options, (send) =>
    plan(async (args, isLast) => {
      const result = await send(args, isLast);
      superseded += Number(result['superseded'] ?? 0);
      return result;
    }),
  );
  return superseded > 0 ? { retried, superseded } : { retried };
}
