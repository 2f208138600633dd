/** A Socket.IO server with one browser, whose parent sends it the name of a command and gets the result. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { mock } from 'node:test';
import { pathToFileURL } from 'node:url';
import { Server } from 'socket.io';
import { io as connectSocket } from 'socket.io-client';

export type ServerSpec = {
  readonly name: string;
  readonly endpoints?: readonly string[];
  /** The options of `startNode`, for a server without `endpoints`. */
  readonly node?: object;
};
export type Command = keyof typeof COMMANDS;

const { name, endpoints, node }: ServerSpec = JSON.parse(process.argv[2] as string);
const load = (path: string) => import(pathToFileURL(`dist/${path}.js`).href);
process.on('disconnect', () => process.exit());

const client = endpoints
  ? (await load('lib/client/client')).connect({ endpoints })
  : (await (await load('streams/index')).startNode(node)).client;
const errors: string[] = [];
const onError = ({ message }: Error): unknown => errors.push(message);
const adapter = (await load('lib/socket-io/index')).createAdapter(client, { onError });
const http = createServer().listen(0, '127.0.0.1');
const io = new Server(http, { adapter });
io.on('connection', (socket) => (socket.data = name));
io.on('name', (reply) => reply(name));
await once(http, 'listening');
const url = `http://127.0.0.1:${(http.address() as AddressInfo).port}`;
const browser = connectSocket(url, { transports: ['websocket'] });
browser.on('name', (reply) => reply(name)).once('connect', () => process.send?.('ready'));

const fetchNames = async (timeoutMs = 5000) =>
  (await io.timeout(timeoutMs).fetchSockets()).map(({ data }) => data);
const COMMANDS = {
  count: () => io.sockets.adapter.serverCount(),
  errors: async () => errors,
  fetch: async () => (await fetchNames()).sort().join(''),
  fetchWithLongTimeout: async () => (await fetchNames(25_000)).sort().join(''),
  /** Returns the names that each kind of request has collected. */
  async requestAll() {
    const lists = await Promise.all([
      fetchNames(),
      io.timeout(5000).emitWithAck('name'),
      io.serverSideEmitWithAck('name').then((others) => [name, ...others]),
    ]);
    return lists.map((names) => names.sort().join('')).join();
  },
  fetchUnderFakeTimers() {
    mock.timers.enable();
    return io.of('/new').fetchSockets();
  },
};
process.on('message', async (command: Command) =>
  process.send?.(await COMMANDS[command]().catch(String)),
);
