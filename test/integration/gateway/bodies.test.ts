import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http, { type IncomingMessage, type ServerResponse } from 'node:http';
import http2 from 'node:http2';
import https from 'node:https';
import type { AddressInfo, Server } from 'node:net';
import type { Readable, Writable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { BODY_BYTES_MAX } from '../../../lib/gateway/limits.ts';
import { createCertificate, HAS_OPENSSL } from '../../support/certificate.ts';
import { testIf } from '../../support/prerequisite.ts';
import { eventually } from '../../support/wait.ts';
import { startGateway } from './fixture.ts';

/** These sizes surround those of a TLS record (16 KiB) and of one read from a socket (64 KiB). */
const SIZES = [1000, 16_384, 17_000, 30_000, 60_000, 65_536, 70_000, 100_000, BODY_BYTES_MAX];
const PATH = '/v1/put';
const HOST = '127.0.0.1';

type Listener = (request: IncomingMessage, response: ServerResponse) => void;
type Upload = { readonly request: Writable; readonly response: Promise<Readable> };
/** Starts a server, and returns a function that begins a request to it. */
type Serve = (
  t: ExecutionContext,
  listener: Listener,
) => Promise<(headers: Record<string, string>) => Upload>;

async function listen(t: ExecutionContext, server: Server): Promise<number> {
  t.teardown(() => void server.close());
  await once(server.listen(0, HOST), 'listening');
  return (server.address() as AddressInfo).port;
}

function toUpload(request: http.ClientRequest): Upload {
  return { request, response: once(request, 'response').then(([response]) => response) };
}

const servePlain: Serve = async (t, listener) => {
  const port = await listen(t, http.createServer(listener));
  return (headers) =>
    toUpload(http.request({ host: HOST, port, path: PATH, method: 'POST', headers }));
};

const serveTls: Serve = async (t, listener) => {
  const files = createCertificate(t);
  const [cert, key] = [readFileSync(files.cert), readFileSync(files.key)];
  const port = await listen(t, https.createServer({ cert, key }, listener));
  return (headers) =>
    toUpload(https.request({ host: HOST, port, path: PATH, method: 'POST', headers, ca: cert }));
};

const serveHttp2: Serve = async (t, listener) => {
  const port = await listen(t, http2.createServer(listener as never));
  const session = http2.connect(`http://${HOST}:${port}`);
  t.teardown(() => session.destroy());
  return (headers) => {
    const request = session.request({ ':method': 'POST', ':path': PATH, ...headers });
    return { request, response: Promise.resolve(request) };
  };
};

/** Waits like a middleware that looks up a session, until the server has buffered the body or much of it. */
function waitForBuffer(request: IncomingMessage | http2.Http2ServerRequest): Promise<boolean> {
  const buffer = 'stream' in request ? request.stream : request;
  const bytes = Math.min(Number(request.headers['content-length']), 60_000);
  return eventually(() => buffer.readableLength >= bytes);
}

/** Writes each part after a pause, so that it gets a TCP segment of its own. */
async function writeInParts(request: Writable, body: string, count: number): Promise<void> {
  const size = Math.ceil(body.length / count);
  for (let start = 0; start < body.length; start += size) {
    if (start > 0) await sleep(5);
    request.write(body.slice(start, start + size));
  }
  request.end();
}

async function checkBodies(t: ExecutionContext, serve: Serve, isMounted: boolean): Promise<void> {
  const { gateway, client, root } = await startGateway(t);
  const begin = await serve(t, async (request, response) => {
    if (isMounted) await waitForBuffer(request);
    gateway.handle(request, response);
  });
  for (const size of SIZES) {
    for (const parts of [1, 3]) {
      const key = `${size} bytes in ${parts} parts`;
      // A value has a lower limit than a body, so whitespace fills the rest.
      const value = ''.padEnd(Math.min(size - 100, 200_000), '0123456789abcdefg');
      const { request, response } = begin({
        authorization: `Bearer ${root.token}`,
        'content-length': `${size}`,
      });
      await writeInParts(request, JSON.stringify({ key, value }).padStart(size), parts);
      t.regex(await text(await response), /"rev":/, key);
      t.true((await client.get(key))?.value === value, key);
    }
  }
}

for (const [protocol, serve, define] of [
  ['HTTP', servePlain, test],
  ['TLS', serveTls, testIf(HAS_OPENSSL, 'openssl')],
  ['HTTP/2', serveHttp2, test],
] as const) {
  define(`bodies up to the limit arrive whole over ${protocol}`, (t) =>
    checkBodies(t, serve, false),
  );
  define(
    `bodies up to the limit arrive whole over ${protocol}, behind a middleware that waits`,
    (t) => checkBodies(t, serve, true),
  );
}

testIf(HAS_OPENSSL, 'openssl')(
  'a large reply over TLS ends only once it has drained, so the next request is not reset',
  async (t) => {
    const { gateway, client, root } = await startGateway(t);
    const value = 'x'.repeat(200_000);
    await client.put('large', value);
    const neededDrain: boolean[] = [];
    const begin = await serveTls(t, (request, response) => {
      request.url = '/v1/get';
      response.on('prefinish', () => neededDrain.push(request.socket.writableNeedDrain));
      gateway.handle(request, response);
    });
    const { request, response } = begin({ authorization: `Bearer ${root.token}` });
    request.end(JSON.stringify({ key: 'large' }));
    const reply = await text(await response);
    t.true(JSON.parse(reply).value === value && reply.endsWith('}\n'));
    t.deepEqual(neededDrain, [false]);
  },
);
