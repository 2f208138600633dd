/** Sends writes to ZooKeeper in its wire protocol. Its reads are not linearizable, so it gets none. */
import type { Socket } from 'node:net';
import type { BenchRequest, OnComplete, Target } from '../lib/cli/bench/target.ts';
import { type BenchWorkload, createValue, keyName } from '../lib/cli/bench/workload.ts';
import { groupByConnection, openConnection, openInSequence } from './connections.ts';

const OPCODE = { create: 1, setData: 5, check: 13, multi: 14, end: -1 } as const;
const ERROR_NO_NODE = -101;
const ANY_VERSION = encodeInt(-1);
/** A session is idle while the other systems are measured. */
export const SESSION_TIMEOUT_MS = 3_600_000;
const ALL_PERMISSIONS = 31;
/** An access control list that allows everything, followed by the flags of a persistent node. */
const CREATE_OPTIONS = Buffer.concat([
  ...[encodeInt(1), encodeInt(ALL_PERMISSIONS), encodeText('world'), encodeText('anyone')],
  encodeInt(0),
]);
/** A request for a new session: protocol version, last zxid, timeout, session ID and password. */
const GREETING = encodePacket([
  ...[encodeInt(0), Buffer.alloc(8), encodeInt(SESSION_TIMEOUT_MS), Buffer.alloc(8)],
  ...[encodeInt(16), Buffer.alloc(17)],
]);

export async function openTarget(
  endpoint: string,
  workload: BenchWorkload,
  onComplete: OnComplete,
): Promise<Target> {
  const value = encodeText(createValue(workload));
  const pending = new Map<number, BenchRequest>();
  let lastXid = 0;
  const encode = (request: BenchRequest, opcode: number, fields: readonly Buffer[]): Buffer => {
    pending.set(++lastXid, request);
    return encodePacket([encodeInt(lastXid), encodeInt(opcode), ...fields]);
  };
  const encodeWrite = (request: BenchRequest): Buffer => {
    const setData = [encodePath(request.key), value, ANY_VERSION];
    if (request.op === 'put') return encode(request, OPCODE.setData, setData);
    return encode(request, OPCODE.multi, [...TXN_START, ...setData, TXN_END]);
  };
  const onReply = (reply: Buffer, socket: Socket): void => {
    const [xid, error] = [reply.readInt32BE(0), reply.readInt32BE(12)];
    const request = pending.get(xid) as BenchRequest;
    pending.delete(xid);
    // A put cannot create a node, so the first put of each key is repeated as a create.
    if (error === ERROR_NO_NODE && request.op === 'put') {
      socket.write(
        encode(request, OPCODE.create, [encodePath(request.key), value, CREATE_OPTIONS]),
      );
    } else onComplete(request.id, error === 0 ? null : `ZOOKEEPER_${error}`);
  };
  const sockets = await openInSequence(workload.connections ?? 1, () =>
    openSession(endpoint, onReply),
  );
  return {
    send: (requests) => {
      for (const [socket, batch] of groupByConnection(requests, sockets)) {
        socket.write(Buffer.concat(batch.map(encodeWrite)));
      }
    },
    close: () => {
      for (const socket of sockets) socket.destroy();
    },
  };
}

function openSession(
  endpoint: string,
  onReply: (reply: Buffer, socket: Socket) => void,
): Promise<Socket> {
  let hasSession = false;
  return openConnection(endpoint, GREETING, (bytes, offset, socket) => {
    if (offset + 4 > bytes.length) return null;
    const end = offset + 4 + bytes.readInt32BE(offset);
    if (end > bytes.length) return null;
    if (hasSession) onReply(bytes.subarray(offset + 4, end), socket);
    else socket.emit('greeted');
    hasSession = true;
    return end;
  });
}

const TXN_START = [
  ...[encodeStepHeader(OPCODE.check), encodePath(keyName(0)), ANY_VERSION],
  encodeStepHeader(OPCODE.setData),
];
const TXN_END = encodeStepHeader(OPCODE.end);

function encodeStepHeader(opcode: number): Buffer {
  const isLast = Buffer.from([opcode === OPCODE.end ? 1 : 0]);
  return Buffer.concat([encodeInt(opcode), isLast, encodeInt(-1)]);
}

/** All keys become children of the root, because a slash would need a parent node. */
function encodePath(key: string): Buffer {
  return encodeText(`/${key.replace('/', '-')}`);
}

function encodeInt(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeInt32BE(value);
  return bytes;
}

function encodeText(text: string): Buffer {
  return encodePacket([Buffer.from(text)]);
}

function encodePacket(fields: readonly Buffer[]): Buffer {
  const length = fields.reduce((sum, field) => sum + field.length, 0);
  return Buffer.concat([encodeInt(length), ...fields]);
}
