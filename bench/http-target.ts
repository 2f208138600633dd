/** Sends puts and gets over HTTP/1.1. A general client would use more CPU time than the servers. */
import type { Socket } from 'node:net';
import type { OpenTarget } from '../lib/cli/bench/target.ts';
import { type BenchOperation, createValue } from '../lib/cli/bench/workload.ts';
import { openConnection, openInSequence } from './connections.ts';

const toBase64 = (text: string): string => Buffer.from(text).toString('base64');

/** The endpoint of raftmq's gateway has its token as the fragment. Any other endpoint is etcd's. */
export const openTarget: OpenTarget = async (endpoint, workload, onComplete) => {
  const { host, hash } = new URL(endpoint);
  const value = hash ? createValue(workload) : toBase64(createValue(workload));
  const headers = `Host: ${host}\r\n${hash && `Authorization: Bearer ${hash.slice(1)}\r\n`}`;
  const format = ({ op, key }: BenchOperation): string => {
    const path = hash ? `/v1/${op}` : `/v3/kv/${op === 'put' ? op : 'range'}`;
    const body = `{"key":"${hash ? key : toBase64(key)}"${op === 'put' ? `,"value":"${value}"` : ''}}`;
    return `POST ${path} HTTP/1.1\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`;
  };
  const inFlight = new Map<Socket, number>();
  const parse = (bytes: Buffer, offset: number, socket: Socket): number | null => {
    const text = bytes.toString('latin1', offset);
    const [head, length] = /^.*?\r\nContent-Length: (\d+).*?\r\n\r\n/s.exec(text) ?? [];
    if (head === undefined || text.length < head.length + Number(length)) return null;
    const id = inFlight.get(socket);
    if (id === undefined) socket.emit('greeted');
    else {
      idle.push(socket);
      const isValid =
        text.startsWith('HTTP/1.1 200') && (workload.op === 'put' || text.includes(value));
      onComplete(id, isValid ? null : `unexpected reply with status ${text.slice(9, 12)}`);
    }
    return bytes.length;
  };
  const greeting = Buffer.from(format({ op: 'get', key: 'greeting' }));
  const sockets = await openInSequence(workload.connections ?? 1, () =>
    openConnection(endpoint, greeting, parse),
  );
  const idle = [...sockets];
  return {
    send(requests) {
      for (const request of requests) {
        const socket = idle.pop() as Socket;
        inFlight.set(socket, request.id);
        socket.write(format(request));
      }
    },
    close() {
      for (const socket of sockets) socket.destroy();
    },
  };
};
