import { once } from 'node:events';
import { createServer, get, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import test from 'ava';
import type { RaftContext } from '../../../lib/server/context.ts';
import { DashboardServer } from '../../../lib/server/http/dashboard/server.ts';
import { startLocalNode } from '../../verification/fuzz/targets/network/local-node.ts';

/** More than the number of browsers that a node serves at a time. */
const BROWSERS = 30;

test('a browser that disconnects before its request is handled does not keep a slot', async (t) => {
  const node = await startLocalNode('async');
  const context = {
    identity: { node: 1, cluster: node.config.cluster },
    endpoints: node.config.nodes[0],
    dashboardAuth: { http: node.http, secret: Buffer.alloc(32) },
    reporter: { members: [] },
  };
  const page = new DashboardServer(context as unknown as RaftContext, node.config, null);
  const server = createServer().listen(0, '127.0.0.1');
  t.teardown(async () => {
    await page.close();
    server.close().closeAllConnections();
    await node.stop();
  });
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/live`;
  for (let i = 0; i < BROWSERS; i += 1) {
    const browser = get(url).on('error', () => undefined);
    const [request, response] = (await once(server, 'request')) as [
      IncomingMessage,
      ServerResponse,
    ];
    browser.destroy();
    await once(response, 'close');
    await page.handle(request, response);
  }
  server.on('request', (request, response) => page.handle(request, response));
  const response = await fetch(url);
  await response.body?.cancel();
  t.is(response.status, 200);
});
