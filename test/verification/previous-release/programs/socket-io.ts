/** Two Socket.IO servers with a namespace for each tenant. */
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { connect } from 'raftmq';
import { startNode } from 'raftmq/node';
import { createAdapter } from 'raftmq/socket.io';
import { Server } from 'socket.io';
import { io as dial, type Socket } from 'socket.io-client';
import { check, createDirectory, LIMIT_MS, listen, times, until } from './support.ts';

const data = createDirectory();
const node = await startNode({ data });
const tenants = times(5, (i) => `/tenant-${i}`);

async function startReplica() {
  const client = connect({ data, timeoutMs: LIMIT_MS });
  const server = createServer();
  const io = new Server(server, { adapter: createAdapter(client) });
  io.of(/^\/tenant-\d+$/);
  return { client, io, url: await listen(server) };
}

async function openBrowser(url: string): Promise<Socket> {
  const socket = dial(url, { transports: ['websocket'], forceNew: true, reconnection: false });
  socket.on('name', (reply: (name: unknown) => void) => reply(socket.id));
  await until(() => socket.connected);
  return socket;
}

async function countSockets(io: Server, namespace: string): Promise<number> {
  return (await io.of(namespace).timeout(LIMIT_MS).fetchSockets()).length;
}

const [first, second] = [await startReplica(), await startReplica()];

await check('broadcasts and acknowledgements reach the browsers of both servers', async () => {
  const browsers = await Promise.all([openBrowser(first.url), openBrowser(second.url)]);
  await until(async () => (await countSockets(first.io, '/')) === 2);
  const seen: number[] = [];
  browsers[1].on('count', (i: number) => seen.push(i));
  for (const i of times(20, Number)) first.io.emit('count', i);
  const names = await first.io.timeout(LIMIT_MS).emitWithAck('name');
  assert.deepEqual(names.sort(), browsers.map(({ id }) => id).sort());
  assert.deepEqual(seen, times(20, Number));
});

await check('a request does not wait for a server that lacks its namespace', async () => {
  await Promise.all(tenants.map((tenant) => openBrowser(first.url + tenant)));
  for (const tenant of tenants) assert.equal(await countSockets(first.io, tenant), 1);
});

await check('a namespace that a server creates later is found', async () => {
  await Promise.all(tenants.map((tenant) => openBrowser(second.url + tenant)));
  for (const tenant of tenants) {
    await until(async () => (await countSockets(first.io, tenant)) === 2);
  }
});

await check('requests complete after the other server has closed', async () => {
  await second.io.close();
  await second.client.close();
  await until(async () => (await first.io.of('/').adapter.serverCount()) === 1);
  assert.equal(await countSockets(first.io, '/'), 1);
});

await first.io.close();
await first.client.close();
await node.stop();
// The timer of an acknowledgement that is complete can keep the process alive until its timeout.
process.exit(0);
