import { isUtf8 } from 'node:buffer';
import type { ArgumentTable } from '../../protocol/client/operations.ts';
import { REPEAT_FIELDS } from '../../protocol/client/queue-operations.ts';
import { readBody } from '../body.ts';
import { throwBadRequest } from '../errors.ts';
import { parseBody } from '../json.ts';
import { OFFERED_OPERATIONS, prepareOperation } from '../operation.ts';
import { COMMON_QUERY } from '../query.ts';
import type { RouteRequest, Services } from './context.ts';

const OP = 'queue.publish';
const {
  queue: _queue,
  values: _values,
  repeat: _repeat,
  ...OPTIONS
} = OFFERED_OPERATIONS.get(OP) as ArgumentTable;

/** The options of a publish. A query is flat, so the fields of `repeat` are options of their own. */
export const JOB_QUERY: ArgumentTable = { ...OPTIONS, ...REPEAT_FIELDS, ...COMMON_QUERY };

/** `POST /v1/queues/NAME/jobs` */
export async function serveJob({ client }: Services, request: RouteRequest): Promise<void> {
  const { call, name: queue, query, isTyped } = request;
  const { typed: _, cron, timeZone, every, ...others } = query;
  const repeat = (cron ?? timeZone ?? every) === undefined ? undefined : { cron, timeZone, every };
  const once = findOnceKey(request);
  const body = await readBody(call);
  if (body.length === 0) throwBadRequest('the body is empty; send the value of the job as JSON');
  const fields = { ...others, queue, values: [parseBody(body)], repeat, once };
  const { args, options } = prepareOperation(call.token, OP, fields, isTyped);
  const { ids, added } = await client.request(OP, args, options);
  call.reply(JSON.stringify({ id: (ids as readonly number[])[0], added }), 'unknown');
}

function findOnceKey({ call, query }: RouteRequest): unknown {
  const header = call.responder.request.headers['idempotency-key'];
  if (typeof header !== 'string') return query['once'];
  if ('once' in query)
    throwBadRequest('Idempotency-Key and once are the same option; give only one');
  // Node.js decodes headers as Latin-1, which is what Python sends. curl sends UTF-8.
  const bytes = Buffer.from(header, 'latin1');
  return isUtf8(bytes) ? bytes.toString() : header;
}
