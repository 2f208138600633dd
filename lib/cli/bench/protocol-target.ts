import { Dealer } from 'zeromq';
import { BATCH_MAX } from '../../client/requests/batches.ts';
import { packFrames } from '../../protocol/client/multi-request.ts';
import {
  decodeReplies,
  type ErrorReply,
  encodeRequest,
  type Reply,
} from '../../protocol/client/request.ts';
import { pack } from '../../protocol/msgpack/encode.ts';
import { Raw } from '../../protocol/msgpack/raw.ts';
import { receiveMessages } from '../../transport/receive.ts';
import { findSocketCredentials } from './credentials.ts';
import { BenchError } from './errors.ts';
import type { BenchRequest, OnComplete, Target } from './target.ts';
import { type BenchWorkload, createValue } from './workload.ts';

const CONNECT_TIMEOUT_MS = 5_000;

/**
 * Opens a target that uses the raw client protocol over one DEALER socket. It batches like the
 * client library, but omits its promises, timeouts and retries, which would compete with the nodes
 * for CPU.
 *
 * @param endpoint the client endpoint of the leader.
 * @throws {BenchError} if the connection times out.
 */
export async function openProtocolTarget(
  endpoint: string,
  workload: BenchWorkload,
  onComplete: OnComplete,
): Promise<Target> {
  const socket = await openDealer(endpoint, workload);
  void receive(socket, onComplete);
  const value = new Raw(pack(createValue(workload)));
  const sendBatch = async (requests: readonly BenchRequest[]): Promise<void> => {
    const frames = requests.map(({ id, op, key }) =>
      encodeRequest(id, op, op === 'put' ? { key, value } : { key }),
    );
    try {
      await socket.send(packFrames(frames));
    } catch {
      // The connection is down. ZeroMQ sends messages atomically, so none of the requests was sent.
      for (const { id } of requests) onComplete(id, 'NOT_CONNECTED');
    }
  };
  return {
    send: (requests) => {
      const batchSize = workload.op === 'put' ? requests.length : BATCH_MAX;
      for (let i = 0; i < requests.length; i += batchSize) {
        void sendBatch(requests.slice(i, i + batchSize));
      }
    },
    close: () => socket.close(),
  };
}

/**
 * Opens a socket for a closed loop, and waits for its handshake.
 *
 * @throws {BenchError} if the connection times out.
 */
export function openDealer(endpoint: string, workload: BenchWorkload): Promise<Dealer> {
  const socket = new Dealer();
  socket.linger = 0;
  socket.sendTimeout = 0;
  socket.immediate = true;
  socket.sendHighWaterMark = 0; // The closed loop already limits the requests in flight.
  socket.receiveHighWaterMark = 0;
  Object.assign(socket, findSocketCredentials(workload));
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      socket.close();
      reject(new BenchError(`cannot connect to ${endpoint} within ${CONNECT_TIMEOUT_MS / 1000} s`));
    }, CONNECT_TIMEOUT_MS);
    socket.events.on('handshake', () => {
      clearTimeout(timer);
      resolve(socket);
    });
    socket.connect(endpoint); // Connect last, because earlier events would be missed.
  });
}

async function receive(socket: Dealer, onComplete: OnComplete): Promise<void> {
  for await (const frames of receiveMessages(socket, (message: Buffer[]) => message)) {
    for (const decoded of frames.flatMap(decodeReplies)) {
      if (typeof decoded === 'string' || decoded.id === null) onComplete(-1, 'UNREADABLE');
      else onComplete(decoded.id, errorCode(decoded.reply));
    }
  }
}

/** Returns the error code of a reply, or null. Keys are preloaded, so a missing key is an error. */
function errorCode(reply: Reply | ErrorReply): string | null {
  if (!reply.ok) return reply.code;
  return 'found' in reply && reply['found'] !== true ? 'NOT_FOUND' : null;
}
