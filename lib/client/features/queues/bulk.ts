/** The changes to a queue that can take several requests. */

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

/** The fields of each reply that count jobs. The first is for the changed ones, and the second is absent if it is 0. */
const COUNT_FIELDS = {
  'queue.retry': ['retried', 'superseded'],
  'queue.promote': ['promoted'],
  'queue.remove': ['removed'],
  'queue.purge': ['purged', 'repeating'],
} as const;

const JOB_ID = QUEUE_OPERATIONS['queue.get'].args.job;

type BulkOperation = keyof typeof COUNT_FIELDS;
type Send = (args: Arguments, isLast?: boolean) => Promise<Result>;
/** A plan can return another, whose requests the later calls for the queue need not wait for. */
// biome-ignore lint/suspicious/noConfusingVoidType: most plans return nothing
type Plan = (send: Send) => Promise<Plan | void>;

/** Sends the requests of `plan` within one deadline and as one call, and returns the sums of their counts. */
export async function runInPages<Op extends BulkOperation>(
  queues: Queues,
  op: Op,
  queue: string,
  options: RequestOptions,
  plan: Plan,
): Promise<Record<(typeof COUNT_FIELDS)[Op][0], number>> {
  const deadline = queues.calls.deadline(op, options);
  const [verb] = COUNT_FIELDS[op];
  const sums: Record<string, number> = { [verb]: 0 };
  const counting =
    (send: (args: Arguments, options: RequestOptions, isLast: boolean) => Promise<Result>): Send =>
    async (args, isLast = false) => {
      const result = await send({ queue, ...args }, deadline.requestOptions(), isLast);
      for (const name of COUNT_FIELDS[op])
        if (result[name]) sums[name] = (sums[name] ?? 0) + Number(result[name]);
      return result;
    };
  try {
    const rest = await queues.inOrder(op, { queue }, (send) => plan(counting(send)));
    await rest?.(counting((args, limits) => queues.calls.call(op, args, limits)));
  } catch (reason) {
    const count = sums[verb];
    if (!count || !(reason instanceof RaftmqError)) throw reason;
    // The outcome `rejected` would claim that the call had no effect.
    const message = `${reason.reply.message}; it had ${verb} ${plural(count, 'job')} before that`;
    throw new RaftmqError(reason.op, { ...reason.reply, message, outcome: 'unknown' });
  }
  return sums;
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

/** The purge of a state stops after as many jobs as there were at first, so that fast producers cannot keep it going. */
export function planPurge(args: Arguments): Plan {
  let after: unknown;
  const sendPage = async (send: Send): Promise<Result> => {
    const page = await send(after ? { ...args, after } : args);
    after = page['next'];
    return page;
  };
  const awaitEnd: Plan = async (send) => {
    while (after) await sendPage(send);
  };
  return async (send) => {
    for (let left = Number.POSITIVE_INFINITY; left > 0;) {
      const { purged, remaining = 0, background } = await sendPage(send);
      // The purge has taken effect, and spares the jobs that are published from now on.
      if (background) return awaitEnd;
      left = Math.min(left - Number(purged), Number(remaining));
    }
    return undefined;
  };
}

/** Retries the given dead letters, those of a group, or all of them. */
export function planRetry(ids: readonly number[] | { readonly group: string } | undefined): Plan {
  const op = 'queue.retry';
  if (isOptionsObject(ids)) {
    checkOptions(op, ids, ['group']);
    checkArgument(op, 'group', ids['group'], QUEUE_OPERATIONS[op].args.group);
  } else if (ids !== undefined) return byIds(op, ids as number[]);
  const args = { ...ids };
  return async (send) => {
    for (let from: unknown = 0; from !== null;) from = (await send({ ...args, from }))['next'];
  };
}
