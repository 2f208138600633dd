import { type ArgumentTable, findOperation } from '../../protocol/client/operations.ts';
import { quote } from '../../protocol/quote.ts';
import { suggestion } from '../../util/suggest.ts';
import type { Call } from '../call.ts';
import { rejection } from '../errors.ts';
import { OFFERED_OPERATIONS } from '../operation.ts';
import { COMMON_QUERY, decodeUrlPart, parseQuery } from '../query.ts';
import { serveChannel } from './channel.ts';
import type { RouteRequest, Services } from './context.ts';
import { JOB_QUERY, serveJob } from './jobs.ts';
import { serveOpenApi } from './openapi.ts';
import { serveOperation } from './operations.ts';
import { serveWatch, WATCH_QUERY } from './watch.ts';

type Route = {
  readonly method: 'GET' | 'POST';
  readonly path: RegExp;
  readonly query: ArgumentTable;
  readonly serve: (services: Services, request: RouteRequest) => Promise<void>;
};

const OPERATION_NAMES = [...OFFERED_OPERATIONS.keys()];
const OPERATION_PATH = new RegExp(`^/v1/(${OPERATION_NAMES.join('|').replaceAll('.', '\\.')})$`);

const ROUTES: readonly Route[] = [
  { method: 'POST', path: OPERATION_PATH, query: COMMON_QUERY, serve: serveOperation },
  { method: 'POST', path: /^\/v1\/queues\/(.+)\/jobs$/, query: JOB_QUERY, serve: serveJob },
  { method: 'GET', path: /^\/v1\/watch$/, query: WATCH_QUERY, serve: serveWatch },
  { method: 'GET', path: /^\/v1\/channels\/(.+)$/, query: COMMON_QUERY, serve: serveChannel },
  { method: 'GET', path: /^\/v1\/openapi\.json$/, query: COMMON_QUERY, serve: serveOpenApi },
];

/** Serves a call until its response is written. It throws the error to send otherwise. */
export function route(services: Services, call: Call): Promise<void> {
  const { request, response } = call.responder;
  const { url = '', method } = request;
  const [path = ''] = url.split('?', 1);
  for (const candidate of ROUTES) {
    const match = candidate.path.exec(path);
    if (match === null) continue;
    if (method !== candidate.method) {
      response.setHeader('Allow', candidate.method);
      const hint =
        candidate.serve === serveChannel ? '; to send a message, use POST /v1/channel.send' : '';
      throw rejection(
        'BAD_REQUEST',
        `this route requires ${candidate.method}, not ${method}${hint}`,
        405,
      );
    }
    const query = parseQuery(url.slice(path.length + 1), candidate.query);
    const name = decodeUrlPart(match[1] ?? '');
    return candidate.serve(services, { call, name, query, isTyped: query['typed'] === true });
  }
  throw rejection('UNKNOWN_OP', describeUnknownPath(path));
}

function describeUnknownPath(path: string): string {
  const op = path.slice('/v1/'.length);
  if (findOperation(op, true)?.needs === null) {
    return `the gateway does not offer ${op}; use the raftmq command or a ZeroMQ client`;
  }
  const paths = OPERATION_NAMES.map((name) => `/v1/${name}`);
  return `unknown route ${quote(path)}; ${suggestion(path, paths, 'GET /v1/openapi.json lists the routes')}`;
}
