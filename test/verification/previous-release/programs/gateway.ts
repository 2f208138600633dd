/** Callers of the HTTP gateway, which runs in the application's own server. */
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { connect } from 'raftmq';
import { createHttpHandler } from 'raftmq/http';
import { startNode } from 'raftmq/node';
import { check, createDirectory, LIMIT_MS, listen, startCommand, until } from './support.ts';

const tokens = join(createDirectory(), 'tokens.json');
const grants = ['write:shop/', 'publish:emails', 'work:emails'].flatMap((it) => ['--allow', it]);
const added = startCommand('tokens', 'add', 'shop', '--tokens', tokens, ...grants);
assert.equal(await added.ended, 0);
const authorization = `Bearer ${added.output.trim()}`;

const data = createDirectory();
const node = await startNode({ data });
const client = connect({ data, timeoutMs: LIMIT_MS });
await client.put('shop/open', true);
const gateway = createHttpHandler(client, { tokens });
const server = createServer(gateway);
const url = `${await listen(server)}/v1`;

function post(path: string, body: unknown, headers: object = {}): Promise<Response> {
  const request = { method: 'POST', body: JSON.stringify(body) };
  return fetch(`${url}/${path}`, { ...request, headers: { authorization, ...headers } });
}

async function call<Reply>(path: string, body: unknown, headers?: object): Promise<Reply> {
  const response = await post(path, body, headers);
  const text = await response.text();
  assert.ok(response.ok, text);
  return JSON.parse(text);
}

await check('a job is published once, taken and acknowledged', async () => {
  const once = { 'idempotency-key': 'welcome-7' };
  const { id } = await call<{ id: number }>('queues/emails/jobs', 'ada', once);
  assert.deepEqual(await call('queues/emails/jobs', 'ada', once), { id, added: false });
  const { lease } = await call<{ lease: string }>('lease.grant', { ttl: LIMIT_MS });
  const take = { queue: 'emails', lease, serial: 1 };
  const taken = await call<{ claim: unknown; jobs: { value: unknown }[] }>('queue.take', take);
  assert.equal(taken.jobs[0]?.value, 'ada');
  await call('queue.ack', { queue: 'emails', claim: taken.claim, ids: [id] });
  assert.equal((await client.queue('emails').info())?.acknowledged, 1);
});

await check('a watch streams the changes of its prefix', async () => {
  const stream = await fetch(`${url}/watch?prefix=shop/&since=0`, { headers: { authorization } });
  await client.put('private/salary', 1);
  await call('put', { key: 'shop/limit', value: 100 });
  let text = '';
  for await (const chunk of stream.body ?? []) {
    text += Buffer.from(chunk).toString();
    if (text.includes('"key":"shop/limit","value":100')) break;
  }
  assert.deepEqual(text.match(/(?<="key":")[^"]+/g), ['shop/open', 'shop/limit']);
});

await check('the only token has just its grants, until it is removed', async () => {
  assert.equal((await post('get', { key: 'private/salary' })).status, 403);
  assert.equal((await post('queues/invoices/jobs', 1)).status, 403);
  assert.equal(await startCommand('tokens', 'remove', 'shop', '--tokens', tokens).ended, 0);
  await until(async () => (await post('get', { key: 'shop/open' })).status === 401);
});

await gateway.close();
server.close().closeAllConnections();
await client.close();
await node.stop();
