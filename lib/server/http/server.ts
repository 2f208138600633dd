import { once } from 'node:events';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { bindWithRetry } from '../../transport/bind-retry.ts';
import { ListenError } from '../../transport/listen-error.ts';
import { withoutBrackets } from '../../util/endpoint.ts';
import type { Logger } from '../../util/logger.ts';

/** Handles one request. It may respond asynchronously. */
export type RouteHandler = (request: IncomingMessage, response: ServerResponse) => void;

/** Handlers by route: a path for `GET` and `HEAD`, or a method and a path, such as `POST /session`. */
export type Routes = Readonly<Record<string, RouteHandler>>;

/** Scrapers and load balancers need only a few connections. Those beyond this limit are closed. */
const MAX_CONNECTIONS = 64;
/**
 * A client is disconnected if it takes longer than this to send its request or read the response.
 */
const REQUEST_TIMEOUT_MS = 5_000;

/**
 * Starts an HTTP server, and retries if binding fails for a transient reason.
 *
 * @param address `http://HOST:PORT`
 * @returns A `close` function and the bound address, which differs from `address` for port 0.
 * @throws {TransportError} if the address cannot be bound.
 */
export function openHttp(
  address: string,
  routes: Routes,
  logger: Logger,
  timeoutMs = REQUEST_TIMEOUT_MS,
) {
  return bindWithRetry(() => listen(address, routes, timeoutMs), logger);
}

async function listen(address: string, routes: Routes, timeoutMs: number) {
  // Node.js checks request timeouts only periodically, by default every 30 s.
  const timeouts = { requestTimeout: timeoutMs, connectionsCheckingInterval: timeoutMs / 5 };
  // An `import` would also load the `WebSocket` export, and with it undici: 3 MB and about 100 modules.
  const { createServer } = process.getBuiltinModule('node:http');
  const server = createServer(timeouts, (request, response) => dispatch(request, response, routes));
  server.timeout = timeoutMs;
  server.maxConnections = MAX_CONNECTIONS;
  const { hostname, port } = new URL(address);
  try {
    // Without a host, Node.js listens on all IPv4 and IPv6 addresses.
    server.listen(Number(port || 80), hostname === '*' ? undefined : withoutBrackets(hostname));
    await once(server, 'listening');
  } catch (cause) {
    throw new ListenError({ endpoint: address, setting: '`http` of this node' }, cause);
  }
  const bound = server.address() as AddressInfo;
  return { address: `http://${hostname}:${bound.port}`, close: () => close(server) };
}

function dispatch(request: IncomingMessage, response: ServerResponse, routes: Routes): void {
  // A proxy that replaces the prefix /raftmq with / turns /raftmq/live into //live.
  const url = (request.url ?? '').replace(/^\/+/, '/');
  request.url = url;
  const { method = '' } = request;
  const path = url.split('?')[0] as string;
  const isGet = method === 'GET' || method === 'HEAD';
  const routeKey = isGet ? path : `${method} ${path}`;
  if (Object.hasOwn(routes, routeKey)) return routes[routeKey]?.(request, response);
  const paths = Object.keys(routes).filter((route) => route.startsWith('/'));
  if (isGet || !paths.includes(path)) {
    return sendJson(response, 404, { error: `not found; available paths: ${paths.join(', ')}` });
  }
  response.setHeader('allow', 'GET, HEAD');
  sendJson(response, 405, { error: 'method not allowed; use GET or HEAD' });
}

export function sendJson(response: ServerResponse, code: number, body: object): void {
  send(response, code, 'application/json', `${JSON.stringify(body)}\n`);
}

/** Sends a response that must not be cached. */
export function send(response: ServerResponse, code: number, type: string, body: string): void {
  response.writeHead(code, { 'content-type': type, 'cache-control': 'no-store' });
  response.end(body);
}

async function close(server: Server): Promise<void> {
  const closed = once(server, 'close');
  server.close();
  server.closeAllConnections();
  await closed;
}
