/**
 * Sends load to an open raftmq cluster over plain TCP, in ZeroMQ's wire protocol (ZMTP 3.0). The other systems are
 * driven in the same way, and hundreds of ZeroMQ sockets would take CPU time from the nodes.
 */
import type { Socket } from 'node:net';
import type { OnComplete, Target } from '../lib/cli/bench/target.ts';
import type { BenchWorkload } from '../lib/cli/bench/workload.ts';
import { groupByConnection, openConnection, openInSequence } from './connections.ts';
import { createEncoder, reportReplies } from './raftmq-frames.ts';

const FLAG_MORE = 1;
const FLAG_LONG = 2;
const FLAG_COMMAND = 4;
const GREETING_BYTES = 64;
const GREETING_START = 0xff;

export async function openTarget(
  endpoint: string,
  workload: BenchWorkload,
  onComplete: OnComplete,
): Promise<Target> {
  const sockets = await openInSequence(workload.connections ?? 1, () =>
    openConnection(endpoint, encodeGreeting(), (bytes, offset, socket) =>
      parseFrame(bytes, offset, socket, onComplete),
    ),
  );
  const encode = createEncoder(workload);
  return {
    send: (requests) => {
      for (const [socket, batch] of groupByConnection(requests, sockets)) {
        const frames = batch.flatMap((request, i) =>
          encodeFrame(i < batch.length - 1 ? FLAG_MORE : 0, encode(request)),
        );
        socket.write(Buffer.concat(frames));
      }
    },
    close: () => {
      for (const socket of sockets) socket.destroy();
    },
  };
}

/** Encodes the greeting of a DEALER socket without authentication, and its READY command. */
function encodeGreeting(): Buffer {
  const greeting = Buffer.alloc(GREETING_BYTES);
  greeting[0] = GREETING_START;
  greeting.write('\x7f\x03\x00NULL', 9, 'latin1');
  const ready = Buffer.from('\x05READY\x0bSocket-Type\0\0\0\x06DEALER', 'latin1');
  return Buffer.concat([greeting, ...encodeFrame(FLAG_COMMAND, ready)]);
}

function encodeFrame(flags: number, body: Buffer): Buffer[] {
  if (body.length < 256) return [Buffer.from([flags, body.length]), body];
  const header = Buffer.from([flags | FLAG_LONG, 0, 0, 0, 0, 0, 0, 0, 0]);
  header.writeUInt32BE(body.length, 5);
  return [header, body];
}

function parseFrame(
  bytes: Buffer,
  offset: number,
  socket: Socket,
  onComplete: OnComplete,
): number | null {
  const flags = bytes[offset] as number;
  // No frame has all flags set, so this is the server's greeting.
  if (flags === GREETING_START) {
    return offset + GREETING_BYTES <= bytes.length ? offset + GREETING_BYTES : null;
  }
  const start = offset + (flags & FLAG_LONG ? 9 : 2);
  if (start > bytes.length) return null;
  const end =
    start + (flags & FLAG_LONG ? bytes.readUInt32BE(start - 4) : (bytes[start - 1] as number));
  if (end > bytes.length) return null;
  if (flags & FLAG_COMMAND) socket.emit('greeted');
  else reportReplies(bytes.subarray(start, end), onComplete);
  return end;
}
