import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { ExecutionContext } from 'ava';

export const PROXY_CREDENTIALS = { username: 'operator', password: 'secret' };

/**
 * Starts a reverse proxy with basic authentication, and returns its origin. Like nginx with
 * `location PREFIX { proxy_pass TARGET/; }`, it replaces the prefix with a slash.
 */
export async function startProxy(t: ExecutionContext, prefix: string, target: string) {
  const expected = `Basic ${btoa(`${PROXY_CREDENTIALS.username}:${PROXY_CREDENTIALS.password}`)}`;
  const server = createServer((incoming, response) => {
    const { method, url = '', headers } = incoming;
    if (!url.startsWith(prefix)) return void response.writeHead(404).end();
    if (headers.authorization !== expected) {
      return void response.writeHead(401, { 'www-authenticate': 'Basic realm="ops"' }).end();
    }
    const path = `/${url.slice(prefix.length)}`;
    const options = { method, path, headers: { ...headers, via: '1.1 proxy' }, agent: false };
    const upstream = request(target, options, (reply) => {
      reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers));
    });
    upstream.on('error', () => response.destroy());
    response.on('close', () => upstream.destroy());
    incoming.pipe(upstream);
  });
  t.teardown(() => server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
