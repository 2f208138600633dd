import type { IncomingMessage } from 'node:http';
import { type ArgumentTable, findOperation } from '../../protocol/client/operations.ts';
import { quote } from '../../protocol/quote.ts';
import { suggestion } from '../../util/suggest.ts';
import { TOKEN_PREFIX } from '../access/token-file.ts';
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

/** Returns the path and query. RFC 9112 requires a server to accept a whole URL as the target too. */
export function readTarget({ url = '' }: IncomingMessage): string {
  return url[0] === '/' ? url : url.replace(/^https?:\/\/[^/?]*/i, '');
}

/** Returns false for a request that may be meant for a route of the application, also under `/v1/`. */
export function isForGateway(request: IncomingMessage): boolean {
  const target = readTarget(request);
  if (!target.startsWith('/v1/')) return false;
  // The holder of a token gets an explanation for a misspelled route.
  if (request.headers.authorization?.includes(` ${TOKEN_PREFIX}`)) return true;
  const [path = ''] = target.split('?', 1);
  return ROUTES.some((candidate) => allows(candidate, request.method) && candidate.path.test(path));
}

function allows(candidate: Route, method: string | undefined): boolean {
  return method === candidate.method || (method === 'HEAD' && candidate.method === 'GET');
}

/** Serves a call until its response is written. It throws the error to send otherwise. */
export function route(services: Services, call: Call): Promise<void> {
  const { request, response } = call.responder;
  const { method } = request;
  const url = readTarget(request);
  const [path = ''] = url.split('?', 1);
  for (const candidate of ROUTES) {
    const match = candidate.path.exec(path);
    if (match === null) continue;
    if (!allows(candidate, method)) {
      response.setHeader('Allow', candidate.method === 'GET' ? 'GET, HEAD' : 'POST');
      const hint =
        candidate.serve === serveChannel ? '; to send a message, use POST /v1/channel.send' : '';
      const message = `this route requires ${candidate.method}, not ${method}${hint}`;
      throw rejection('BAD_REQUEST', message, 405);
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
