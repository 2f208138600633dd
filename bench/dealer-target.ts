/**
 * Sends the load of zmtp-target.ts to a cluster with a secret. CURVE needs a ZeroMQ socket for each
 * connection, which takes more CPU time from the nodes than a TCP socket does.
 */
import type { Dealer } from 'zeromq';
import { openDealer } from '../lib/cli/bench/protocol-target.ts';
import type { OnComplete, Target } from '../lib/cli/bench/target.ts';
import type { BenchWorkload } from '../lib/cli/bench/workload.ts';
import { receiveMessages } from '../lib/transport/receive.ts';
import { groupByConnection, openInSequence } from './connections.ts';
import { createEncoder, reportReplies } from './raftmq-frames.ts';

export async function openTarget(
  endpoint: string,
  workload: BenchWorkload,
  onComplete: OnComplete,
): Promise<Target> {
  const open = (): Promise<Dealer> => openDealer(endpoint, workload);
  const sockets = await openInSequence(workload.connections ?? 1, open);
  for (const socket of sockets) void receive(socket, onComplete);
  const encode = createEncoder(workload);
  return {
    send: (requests) => {
      for (const [socket, batch] of groupByConnection(requests, sockets)) {
        socket.send(batch.map(encode)).catch(() => {
          for (const { id } of batch) onComplete(id, 'NOT_CONNECTED');
        });
      }
    },
    close: () => {
      for (const socket of sockets) socket.close();
    },
  };
}

async function receive(socket: Dealer, onComplete: OnComplete): Promise<void> {
  for await (const frames of receiveMessages(socket, (message: Buffer[]) => message)) {
    for (const frame of frames) reportReplies(frame, onComplete);
  }
}
