import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { bindWithRetry } from '../../transport/bind-retry.ts';
import { ListenError } from '../../transport/listen.ts';
import type { Logger } from '../../util/logger.ts';

/** Answers one request, at once or later. */
export type HttpHandler = (request: IncomingMessage, response: ServerResponse) => void;

/**
 * What is answered where: by path for `GET` and `HEAD`, and after the method for others (`POST /session`). A path
 * that ends in `/` stands for all below it, but the root for itself alone.
 * Parts of a node that have something to show give tables of their own.
 */
export type Routes = Readonly<Record<string, HttpHandler>>;

/** A scraper and a load balancer need a handful; more are turned away by closing them. */
const MAX_CONNECTIONS = 64;
/** A client that has not sent its request by then is closed, and so is one that does not read the answer. */
const REQUEST_TIMEOUT_MS = 5_000;

/**
 * Opens the HTTP endpoint of a node. What is in the way and may pass is waited for (own-ports.ts).
 *
 * @param address `http://HOST:PORT`
 * @returns also the address it listens on: of interest if port 0 was asked for.
 * @throws {TransportError} if it cannot be bound.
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
  // how long a request takes is only looked at now and then, every 30 s unless that is said
  const timeouts = { requestTimeout: timeoutMs, connectionsCheckingInterval: timeoutMs / 5 };
  const server = createServer(timeouts, (request, response) => {
    dispatch(request, response, routes);
  });
  server.timeout = timeoutMs;
  server.maxConnections = MAX_CONNECTIONS;
  const { hostname, port } = new URL(address);
  server.listen(Number(port || 80), hostname.replace(/^\[(.*)\]$/, '$1'));
  try {
    await once(server, 'listening');
  } catch (cause) {
    throw new ListenError({ endpoint: address, setting: '`http` of this node' }, cause);
  }
  const bound = server.address() as AddressInfo;
  return { address: `http://${hostname}:${bound.port}`, close: () => close(server) };
}

function dispatch(request: IncomingMessage, response: ServerResponse, routes: Routes): void {
  const { method = '', url = '' } = request;
  const path = url.split('?')[0] as string;
  const isGet = method === 'GET' || method === 'HEAD';
  const routeKey = isGet ? path : `${method} ${path}`;
  const paths = Object.keys(routes).filter((route) => route.startsWith('/'));
  const prefixRoute = paths.find((route) => /^.+\/$/.test(route) && routeKey.startsWith(route));
  const route = Object.hasOwn(routes, routeKey) ? routeKey : prefixRoute;
  if (route !== undefined) return routes[route]?.(request, response);
  if (isGet || !paths.includes(path)) {
    return sendJson(response, 404, { error: `not found; available paths: ${paths.join(', ')}` });
  }
  response.setHeader('allow', 'GET, HEAD');
  sendJson(response, 405, { error: 'method not allowed; use GET or HEAD' });
}

export function sendJson(response: ServerResponse, code: number, body: object): void {
  send(response, code, 'application/json', `${JSON.stringify(body)}\n`);
}

/** Sends what is true now, and may be another thing when it is asked for again. */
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
