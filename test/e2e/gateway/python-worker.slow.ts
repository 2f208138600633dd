/** Runs the example worker against a server that fails as a proxy can. */

import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { ExecutionContext } from 'ava';
import { startProcess } from '../../integration/cli/process.ts';
import { testIf } from '../../support/prerequisite.ts';
import { eventually } from '../../support/wait.ts';

const test = testIf(!spawnSync('python3', ['--version']).error, 'python3');

/** The worker renews sooner than usual, and no request times out, so only the test ends one. */
async function startWorker(t: ExecutionContext) {
  const pending: ServerResponse[] = [];
  const server = createServer((request, response) => {
    request.resume().on('end', () => pending.push(response));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const program = readFileSync('examples/python/http_worker.py', 'utf8')
    .replace('TTL_MS / 3000', '0.1')
    .replace('timeout=15', 'timeout=None');
  const worker = startProcess(t, 'env', [
    'TOKEN=t',
    'no_proxy=*',
    'python3',
    '-c',
    program,
    url,
    'q',
  ]);
  const receive = async (op: string) => {
    const find = () => pending.findIndex(({ req }) => req.url === `/v1/${op}`);
    await eventually(() => find() >= 0, `the worker sent no ${op}`);
    return pending.splice(find(), 1)[0] as ServerResponse;
  };
  const answer = async (op: string, status: number, body: unknown = {}) =>
    void (await receive(op)).writeHead(status).end(JSON.stringify(body));
  await answer('lease.grant', 200, { lease: 'l' });
  return { worker, receive, answer };
}

test('the Python worker repeats a renewal that hangs or fails, and reports the failure', async (t) => {
  const { worker, receive, answer } = await startWorker(t);
  let stderr = '';
  worker.child.stderr.on('data', (text) => (stderr += text));
  await receive('lease.keep');
  for (const status of [500, 401]) {
    await answer('lease.keep', status, status);
    await eventually(() => stderr.includes(`lease.keep failed: ${status}`));
  }
  await receive('lease.keep');
  await answer('queue.take', 401, 401);
  t.is((await worker.finish()).code, 1);
  t.regex(stderr, /queue.take failed: 401/);
});

test('the Python worker settles its job after SIGTERM although requests fail', async (t) => {
  const { worker, receive, answer } = await startWorker(t);
  const take = await receive('queue.take');
  worker.signal('SIGTERM');
  take.writeHead(502).end();
  await answer('queue.take', 200, { claim: 1, jobs: [{ id: 1, value: { to: 'ada' } }] });
  for (const status of [500, 429, 200]) await answer('queue.ack', status);
  await answer('lease.revoke', 200);
  t.like(await worker.finish(), { code: 0, stdout: 'sending to ada\n' });
});
