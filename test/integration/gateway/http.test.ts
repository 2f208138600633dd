import { text } from 'node:stream/consumers';
import test from 'ava';
import { clientErrorReply } from '../../../lib/client/common/error.ts';
import { HttpError } from '../../../lib/gateway/errors.ts';
import { createHttpHandler } from '../../../lib/gateway/index.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { HttpCaller } from '../../support/http-caller.ts';
import { formatHead, listen, sendRaw, startGateway } from './fixture.ts';

test("the middleware serves HEAD and absolute targets, and passes on the application's routes", async (t) => {
  const { client, file, root } = await startGateway(t);
  const handler = createHttpHandler(client, { tokens: file, logger: SILENT });
  t.teardown(handler.close);
  const port = await listen(t, (request, response) =>
    handler(request, response, () => response.end('application')),
  );
  const [caller, user] = [new HttpCaller(port, root.token), new HttpCaller(port, 'session')];
  for (const path of ['users', 'changes', 'queues/q/jobs'])
    t.is(await text(await user.open(path)), 'application');
  t.is((await user.call('get', { key: 'a' })).status, 401);
  t.regex((await caller.call('gett', {})).json.message, /did you mean/);
  for (const target of [
    '/v1/openapi.json',
    '/v1/channels/c',
    `http://127.0.0.1:${port}/v1/watch?prefix=a`,
  ]) {
    const connection = sendRaw(t, port, formatHead(root, `HEAD ${target}`, 'Connection: close'));
    await connection.closed;
    t.regex(connection.received, /^HTTP\/1.1 200 .*Content-Type.*\r\n\r\n$/s);
  }
});

test('only the log gets the address of a node', (t) => {
  for (const code of ['UNREACHABLE', 'CONNECTION_LOST', 'TIMEOUT'] as const) {
    const { message, reply } = new HttpError(
      clientErrorReply(code, 'tcp://[::1]:7201, tcp://node-2:7202: no reply'),
    );
    t.regex(message, /node-2/);
    t.notRegex(reply.message, /720|::1|node-2/);
  }
});
