import {
  type ArgumentTable,
  findOperation,
  type OperationName,
} from '../../protocol/client/operations.ts';
import { OFFERED_OPERATIONS } from '../operation.ts';
import { COMMON_QUERY } from '../query.ts';
import type { RouteRequest, Services } from './context.ts';
import { JOB_QUERY } from './jobs.ts';
import { describeFields, NAMED_OBJECTS, RESULTS, refer } from './result-schemas.ts';
import { describeArgument, describeArguments, TEXT } from './schemas.ts';
import { WATCH_QUERY } from './watch.ts';

const NAME_PARAMETER = { name: 'name', in: 'path', required: true, schema: TEXT };
const EVENTS = { 'text/event-stream': { schema: TEXT } };

let description: string | undefined;

/** `GET /v1/openapi.json` */
export async function serveOpenApi(_: Services, { call }: RouteRequest): Promise<void> {
  description ??= JSON.stringify(describeApi());
  call.reply(description, 'rejected');
}

export function describeApi(): object {
  const operations = [...OFFERED_OPERATIONS].map(([op, args]) => [
    `/v1/${op}`,
    { post: describeOperation(op, args) },
  ]);
  const schemas = Object.entries(NAMED_OBJECTS).map(([name, it]) => [name, describeFields(it)]);
  return {
    openapi: '3.1.0',
    info: { title: 'raftmq HTTP gateway', version: '1' },
    // The URL is relative to this document, because an application can mount the gateway at any path.
    servers: [{ url: '..' }],
    security: [{ token: [] }],
    paths: { ...Object.fromEntries(operations), ...describeOtherRoutes() },
    components: {
      schemas: Object.fromEntries(schemas),
      securitySchemes: { token: { type: 'http', scheme: 'bearer' } },
      responses: {
        Error: {
          description:
            'With the outcome unknown, the status is 504 and the request may have taken effect.',
          content: describeJson(refer('ErrorReply')),
        },
      },
    },
  };
}

function describeOperation(op: string, args: ArgumentTable): object {
  const result = RESULTS[op as OperationName];
  if (result === undefined) throw new Error(`the result of ${op} has no schema; add it to RESULTS`);
  const headers = op === 'queue.publish' ? [describeHeader('Idempotency-Key')] : [];
  return {
    operationId: op.replace(/\.(\w)/, (_, letter: string) => letter.toUpperCase()),
    summary: `Run the operation ${op}`,
    tags: [findOperation(op, true)?.touches.replace(/^key$/, 'keys')],
    parameters: [...describeQuery(COMMON_QUERY), ...headers],
    requestBody: { required: true, content: describeJson(describeArguments(args)) },
    responses: describeResponses(
      'The result, whose fields docs/api/operations.md explains.',
      describeJson(describeFields({ ok: { type: 'boolean', const: true }, ...result })),
    ),
  };
}

function describeOtherRoutes(): object {
  const publishJob = {
    operationId: 'publishJob',
    summary: 'Publish one job',
    description: 'Needs `publish:QUEUE`, or `manage:QUEUE` with `wait`.',
    tags: ['queues'],
    parameters: [NAME_PARAMETER, describeHeader('Idempotency-Key'), ...describeQuery(JOB_QUERY)],
    requestBody: { required: true, content: describeJson({}) },
    responses: describeResponses(
      'The ID of the job, and whether this request added it. With wait, also its result, or why there is none; the status is 200 in both cases.',
      describeJson(refer('PublishedJob')),
    ),
  };
  const watch = {
    operationId: 'watch',
    summary: 'Watch the keys with a prefix',
    description: 'Needs `read:PREFIX`. Starts now, or after `since` or `Last-Event-ID`.',
    tags: ['keys'],
    parameters: [describeHeader('Last-Event-ID'), ...describeQuery(WATCH_QUERY)],
    responses: describeResponses(
      'Server-sent events, each with a list of Change objects that never splits a transaction. It is empty for the type progress, which only advances the event ID.',
      EVENTS,
    ),
  };
  const subscribe = {
    operationId: 'subscribe',
    summary: 'Subscribe to a channel',
    description: 'Needs `subscribe:CHANNEL`.',
    tags: ['channels'],
    parameters: [NAME_PARAMETER, ...describeQuery(COMMON_QUERY)],
    responses: describeResponses(
      'Server-sent events, each with a message or of the type gap.',
      EVENTS,
    ),
  };
  return {
    '/v1/queues/{name}/jobs': { post: publishJob },
    '/v1/watch': { get: watch },
    '/v1/channels/{name}': { get: subscribe },
  };
}

function describeQuery(table: ArgumentTable): readonly object[] {
  return Object.entries(table).map(([name, argument]) => ({
    name,
    in: 'query',
    schema: describeArgument(name, argument),
  }));
}

function describeJson(schema: object): object {
  return { 'application/json': { schema } };
}

function describeHeader(name: string): object {
  return { name, in: 'header', schema: TEXT };
}

function describeResponses(description: string, content: object): object {
  return { 200: { description, content }, default: { $ref: '#/components/responses/Error' } };
}
