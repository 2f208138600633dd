import type { ArgumentTable } from '../../protocol/client/operations.ts';
import { REPEAT_FIELDS } from '../../protocol/client/queue-fields.ts';
import { QUEUE_OPERATIONS } from '../../protocol/client/queue-operations.ts';
import { readBody } from '../body.ts';
import { throwBadRequest } from '../errors.ts';
import { formatResult, parseBody } from '../json.ts';
import { OFFERED_OPERATIONS, type Operation, prepareOperation } from '../operation.ts';
import { COMMON_QUERY } from '../query.ts';
import type { RouteRequest, Services } from './context.ts';
import { applyIdempotencyKey } from './idempotency-key.ts';
import { prepareWait } from './job-results.ts';
import { relay } from './relay.ts';

const OP = 'queue.publish';
const NOT_OPTIONS = ['queue', 'values', 'keys', 'groups', 'repeat'];
const ARGUMENTS = Object.entries(OFFERED_OPERATIONS.get(OP) as ArgumentTable);

/** The options of one job. A query is flat, so the fields of `repeat` are options of their own. */
export const JOB_QUERY: ArgumentTable = {
  ...Object.fromEntries(ARGUMENTS.filter(([name]) => !NOT_OPTIONS.includes(name))),
  ...REPEAT_FIELDS,
  wait: QUEUE_OPERATIONS['queue.result'].args.wait,
  ...COMMON_QUERY,
};

/** `POST /v1/queues/NAME/jobs` */
export async function serveJob(services: Services, request: RouteRequest): Promise<void> {
  const { call, name: queue, query, isTyped } = request;
  const { typed: _, cron, timeZone, every, wait, ...others } = query;
  const repeat = (cron ?? timeZone ?? every) === undefined ? undefined : { cron, timeZone, every };
  const body = await services.parseQueue.admit(call, await readBody(call));
  if (body.length === 0) throwBadRequest('the body is empty; send the value of the job as JSON');
  const fields = applyIdempotencyKey(call, OP, {
    ...others,
    queue,
    values: [parseBody(body)],
    repeat,
  });
  const operation = prepareOperation(call.token, OP, fields, isTyped) as Operation<typeof OP>;
  const waitForJob = wait ? await prepareWait(services.client, call, operation, wait) : null;
  const { ids, added } = await relay(services, call, operation);
  const [id] = ids as readonly [number];
  const outcome = waitForJob && (await waitForJob(id));
  call.reply(formatResult({ id, added, ...outcome }, isTyped), 'unknown');
}
