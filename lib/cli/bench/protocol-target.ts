import { Dealer } from 'zeromq';
import { Access } from '../../client/access.ts';
import { BATCH_MAX } from '../../client/connection.ts';
import { decodeReplies, encodeRequest, type Refusal, type Reply } from '../../wire/client.ts';
import { pack } from '../../wire/pack.ts';
import { packed } from '../../wire/packed.ts';
import { Raw } from '../../wire/raw.ts';
import type { Settle, Target } from './closed-loop.ts';
import { BenchFault } from './work-directory.ts';
import { type Ask, makeValue, type Workload } from './workload.ts';

const CONNECT_MS = 5_000;

/**
 * One DEALER and the plain client protocol: what any program with ZeroMQ and msgpack can do. The
 * client library is left out, because its promises, deadlines and retries cost time on the cores that
 * the nodes need too; its batches are the same.
 *
 * @param endpoint of the leader, where the client library would go as well.
 * @throws {BenchFault} if nobody listens there.
 */
export async function openRaftmq(
  endpoint: string,
  workload: Workload,
  settle: Settle,
): Promise<Target> {
  const socket = new Dealer();
  socket.linger = 0;
  socket.sendTimeout = 0;
  socket.immediate = true;
  socket.sendHighWaterMark = 0; // what is on its way is bounded by the loop
  socket.receiveHighWaterMark = 0;
  if (workload.keyFile)
    Object.assign(socket, new Access({ file: workload.keyFile }).to(endpoint).credentials);
  await connect(socket, endpoint);
  void receive(socket, settle);
  const value = new Raw(pack(makeValue(workload)));
  return {
    send: (asks) => {
      const step = workload.op === 'put' ? asks.length : BATCH_MAX;
      for (let i = 0; i < asks.length; i += step) {
        void send(socket, asks.slice(i, i + step), value, settle);
      }
    },
    close: () => socket.close(),
  };
}

function connect(socket: Dealer, endpoint: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      socket.close();
      reject(new BenchFault(`no node answers at ${endpoint}`));
    }, CONNECT_MS);
    socket.events.on('handshake', () => {
      clearTimeout(timer);
      resolve();
    });
    socket.connect(endpoint); // last, because events are only seen from the first listener on
  });
}

async function send(
  socket: Dealer,
  asks: readonly Ask[],
  value: Raw,
  settle: Settle,
): Promise<void> {
  const frames = asks.map(({ id, op, key }) =>
    encodeRequest(id, op, op === 'put' ? { key, value } : { key }),
  );
  try {
    await socket.send(packed(frames));
  } catch {
    // The connection is gone. A message is taken whole or not at all, so none of these was sent.
    for (const { id } of asks) settle(id, 'NOT_CONNECTED');
  }
}

async function receive(socket: Dealer, settle: Settle): Promise<void> {
  for await (const frames of socket) {
    for (const decoded of frames.flatMap(decodeReplies)) {
      if (typeof decoded === 'string' || decoded.id === null) settle(-1, 'UNREADABLE');
      else settle(decoded.id, failureOf(decoded.reply));
    }
  }
}

/** Every key that is read was written before. */
function failureOf(reply: Reply | Refusal): string | null {
  if (!reply.ok) return reply.code;
  return 'found' in reply && reply['found'] !== true ? 'NOT_FOUND' : null;
}
