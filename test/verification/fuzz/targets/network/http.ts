import { deepStrictEqual, match } from 'node:assert/strict';
import { connect } from 'node:net';
import type { Prng } from '../../../../../lib/sim/prng.ts';
import type { FuzzTarget } from '../../target.ts';
import { startLocalNode } from './local-node.ts';

const METHODS = ['GET', 'GET', 'GET', 'POST', 'POST', 'HEAD', 'PUT', 'OPTIONS'];
const PATHS = [
  ...['/', '/health', '/status', '/metrics', '/livez', '/readyz', '/live', '/session', '/look'],
  ...['/lib/page/main.js', '/lib/../x', '/lib/%', '//', '*', '__proto__', 'constructor'],
];
const QUERIES = ['', '', '?', '?verbose&exclude=loop', '?prefix=%ff&key=%', '?key=', '??=&&#'];
const HEADERS = [
  ...['Authorization: Bearer e30.AAAAAAAAAAAAAAAAAAAAAA', 'Authorization: Bearer é.é'],
  ...['Authorization:', 'If-None-Match: *', 'Sec-Fetch-Site: cross-site', 'Host: [:'],
  ...['Content-Length: 99999999999', 'Transfer-Encoding: chunked', 'Expect: 100-continue'],
];

function generate(random: Prng): Buffer {
  const line = `${random.pick(METHODS)} ${random.pick(PATHS)}${random.pick(QUERIES)} HTTP/1.1`;
  const lines = [line, ...random.some(HEADERS, 2), 'Host: localhost', '', ''];
  return Buffer.from(lines.join('\r\n'));
}

/** Sends `request`, closes the sending side, and returns what the server sent before it closed. */
function exchange(port: number, request: Buffer): Promise<string> {
  return new Promise((resolve) => {
    let response = '';
    connect(port, '127.0.0.1')
      .setEncoding('latin1')
      .on('data', (text: string) => {
        response += text;
      })
      // The server may reset the connection of a malformed request.
      .on('error', () => undefined)
      .on('close', () => resolve(response))
      .end(request);
  });
}

export const http: FuzzTarget = {
  name: 'node-http',
  quickInputs: 150,
  // Each input uses a connection, and closed connections hold their ports for a while.
  fullInputs: 5000,
  stateful: true,
  async start() {
    const node = await startLocalNode('async');
    return {
      samples: [Buffer.from('GET /readyz?verbose HTTP/1.1\r\nHost: localhost\r\n\r\n')],
      generate,
      async check(input) {
        match(await exchange(node.httpPort, input), /^$|^HTTP\/1\.1 (?!500)\d{3} /);
        deepStrictEqual(node.errors, []);
      },
      async close() {
        try {
          deepStrictEqual((await fetch(`${node.http}/health`)).status, 200);
          await node.assertServes();
        } finally {
          await node.stop();
        }
      },
    };
  },
};
