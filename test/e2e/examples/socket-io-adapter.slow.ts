import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { Server } from 'socket.io';
import { io as connectSocket } from 'socket.io-client';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { TIMEOUT_MS } from '../socket-io/replica.ts';
import { importExample, listen, planReplicas, REPLICA_IDS } from './replicas.ts';

const { createAdapter } = await importExample('socket-io-adapter.mjs');

const ROOMS = ['red', 'blue'];

type StartNode = Awaited<ReturnType<typeof planReplicas>>;
type Replica = Awaited<ReturnType<typeof startReplica>>;

/** Connects a browser that records the events `say` and `tick`, and answers `ask` with its name. */
async function connectBrowser(url: string, name: string, room: string) {
  const socket = connectSocket(url, { auth: { name, room }, forceNew: true, reconnection: false });
  const browser = { name, room, socket, said: [] as unknown[], ticks: [] as number[] };
  socket.on('say', (value) => browser.said.push(value));
  socket.on('tick', (n) => browser.ticks.push(n));
  socket.on('ask', (reply) => reply(name));
  await eventually(() => socket.connected);
  return browser;
}

/** Starts a node and a Socket.IO server, with one browser in each room. */
async function startReplica(t: ExecutionContext, startNode: StartNode, id: number) {
  const node = await startNode(id);
  const http = createServer();
  // A restart may lose messages, which the adapter reports.
  const onError = (error: unknown): void =>
    (/missed \d+ message/.test(`${error}`) ? t.log : t.fail)(`replica ${id}: ${error}`);
  const io = new Server(http, { adapter: createAdapter(node.client, { onError }) });
  io.on('connection', (socket) => {
    socket.data = { name: socket.handshake.auth['name'] };
    void socket.join(socket.handshake.auth['room']);
  });
  const url = await listen(http);
  const browsers = await Promise.all(ROOMS.map((room) => connectBrowser(url, room + id, room)));
  let stopped: Promise<void> | undefined;
  const stop = (): Promise<void> => {
    for (const { socket } of browsers) socket.close();
    stopped ??= io.close().then(() => node.stop());
    return stopped;
  };
  t.teardown(stop);
  return { io, browsers, stop };
}

/** Checks `fetchSockets`, acknowledgements and a broadcast to a room, from each replica. */
async function checkReplicas(t: ExecutionContext, replicas: readonly Replica[]): Promise<void> {
  const counts = () => Promise.all(replicas.map(({ io }) => io.sockets.adapter.serverCount()));
  await eventually(async () => (await counts()).every((count) => count === replicas.length));
  const browsers = replicas.flatMap((replica) => replica.browsers);
  const red = browsers.filter(({ room }) => room === 'red');
  const redNames = red.map(({ name }) => name).sort();
  for (const { io } of replicas) {
    const room = io.to('red').timeout(TIMEOUT_MS);
    t.deepEqual((await room.fetchSockets()).map(({ data }) => data.name).sort(), redNames);
    t.deepEqual((await room.emitWithAck('ask')).sort(), redNames);
    const message = { bytes: Buffer.from([1, 2, 3]) };
    io.to('red').emit('say', message);
    io.emit('say', 'end');
    await eventually(() => browsers.every(({ said }) => said.includes('end')));
    for (const { room, said } of browsers)
      t.deepEqual(said.splice(0), room === 'red' ? [message, 'end'] : ['end']);
  }
}

/** Runs `action` while `sender` broadcasts numbers, and checks that none is repeated or reordered. */
async function whileTicking(
  t: ExecutionContext,
  [sender, receiver]: readonly [Replica, Replica],
  action: () => Promise<void>,
): Promise<void> {
  const { ticks } = receiver.browsers[0] as Replica['browsers'][0];
  ticks.length = 0;
  let [sent, isDone] = [0, false];
  const done = action().finally(() => (isDone = true));
  for (; !isDone; await sleep(5)) sender.io.emit('tick', ++sent);
  await done;
  sender.io.emit('tick', ++sent);
  await eventually(() => ticks.includes(sent));
  t.deepEqual(
    ticks,
    [...new Set(ticks)].sort((a, b) => a - b),
  );
  t.log(`${ticks.length} of ${sent} broadcasts arrived`);
}

test.serial(
  'rooms, acknowledgements and fetchSockets work through a rolling restart',
  async (t) => {
    const startNode = await planReplicas(t);
    const replicas = await Promise.all(REPLICA_IDS.map((id) => startReplica(t, startNode, id)));
    await checkReplicas(t, replicas);
    for (const [i, id] of REPLICA_IDS.entries()) {
      const others = replicas.toSpliced(i, 1) as [Replica, Replica];
      await whileTicking(t, others, async () => {
        await replicas[i]?.stop();
        await checkReplicas(t, others);
        replicas[i] = await startReplica(t, startNode, id);
        await checkReplicas(t, replicas);
      });
    }
  },
);

test.serial(
  'namespaces of any name are separate, and survive a listener that throws',
  async (t) => {
    const client = (await startInProcessCluster(t, 1)).client();
    const seen: unknown[] = [];
    const adapter = createAdapter(client, { onError: (error: Error) => seen.push(error.message) });
    const [sender, receiver] = [1, 2].map(() => new Server({ adapter })) as [Server, Server];
    t.teardown(() =>
      Promise.all([sender, receiver].map((io) => io.attach(createServer()).close())),
    );
    const name = `/${'x'.repeat(300)}\n`;
    receiver.on('note', () => seen.push('wrong namespace'));
    receiver.of(name).on('note', (text) => {
      if (text === 'bad') throw new Error('thrown');
      seen.push(text);
    });
    await eventually(async () => (await sender.of(name).adapter.serverCount()) === 2);
    for (const text of ['bad', 'good']) sender.of(name).serverSideEmit('note', text);
    await eventually(() => seen.includes('good'));
    t.deepEqual(seen, ['thrown', 'good']);
  },
);
