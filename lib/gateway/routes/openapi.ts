import { type ArgumentTable, findOperation } from '../../protocol/client/operations.ts';
import { OFFERED_OPERATIONS } from '../operation.ts';
import { COMMON_QUERY } from '../query.ts';
import type { RouteRequest, Services } from './context.ts';
import { JOB_QUERY } from './jobs.ts';
import { describeArgument, describeArguments } from './schemas.ts';
import { WATCH_QUERY } from './watch.ts';

const TEXT = { type: 'string' };
const NAME_PARAMETER = { name: 'name', in: 'path', required: true, schema: TEXT };
const EVENTS = { 'text/event-stream': { schema: TEXT } };

let description: string | undefined;

/** `GET /v1/openapi.json` */
export async function serveOpenApi(_: Services, { call }: RouteRequest): Promise<void> {
  description ??= JSON.stringify(describeApi());
  call.reply(description, 'rejected');
}

function describeApi(): object {
  const operations = [...OFFERED_OPERATIONS].map(([op, args]) => [
    `/v1/${op}`,
    { post: describeOperation(op, args) },
  ]);
  const outcome = { ...TEXT, enum: ['rejected', 'unknown'] };
  return {
    openapi: '3.1.0',
    info: { title: 'raftmq HTTP gateway', version: '1' },
    // The URL is relative to this document, because an application can mount the gateway at any path.
    servers: [{ url: '..' }],
    security: [{ token: [] }],
    paths: { ...Object.fromEntries(operations), ...describeOtherRoutes() },
    components: {
      securitySchemes: { token: { type: 'http', scheme: 'bearer' } },
      responses: {
        Error: {
          description:
            'With the outcome unknown, the status is 504 and the request may have taken effect.',
          content: describeReply({ ok: { const: false }, code: TEXT, message: TEXT, outcome }),
        },
      },
    },
  };
}

function describeOperation(op: string, args: ArgumentTable): object {
  return {
    operationId: op.replace(/\.(\w)/, (_, letter: string) => letter.toUpperCase()),
    summary: `Run the operation ${op}`,
    tags: [findOperation(op, true)?.touches.replace(/^key$/, 'keys')],
    parameters: describeQuery(COMMON_QUERY),
    requestBody: {
      required: true,
      content: { 'application/json': { schema: describeArguments(args) } },
    },
    responses: describeResponses(
      'The result, whose fields docs/protocol.md lists.',
      describeReply({ ok: { const: true } }),
    ),
  };
}

function describeOtherRoutes(): object {
  const describeHeader = (name: string): object => ({ name, in: 'header', schema: TEXT });
  const publishJob = {
    operationId: 'publishJob',
    summary: 'Publish one job',
    tags: ['queues'],
    parameters: [NAME_PARAMETER, describeHeader('Idempotency-Key'), ...describeQuery(JOB_QUERY)],
    requestBody: { required: true, content: { 'application/json': { schema: {} } } },
    responses: describeResponses(
      'The ID of the job, and whether this request added it.',
      describeReply({ id: { type: 'integer', format: 'int64' }, added: { type: 'boolean' } }),
    ),
  };
  const watch = {
    operationId: 'watch',
    summary: 'Watch the keys with a prefix',
    tags: ['keys'],
    parameters: [describeHeader('Last-Event-ID'), ...describeQuery(WATCH_QUERY)],
    responses: describeResponses('Server-sent events, each with a list of changes.', EVENTS),
  };
  const subscribe = {
    operationId: 'subscribe',
    summary: 'Subscribe to a channel',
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

function describeReply(properties: object): object {
  const schema = {
    type: 'object',
    properties,
    required: Object.keys(properties),
    additionalProperties: true,
  };
  return { 'application/json': { schema } };
}

function describeResponses(description: string, content: object): object {
  return { 200: { description, content }, default: { $ref: '#/components/responses/Error' } };
}
