import { type ClientHttp2Stream, connect } from 'node:http2';
import { encodeMessage, type Locks, openEtcdLocks } from '../etcd-locks.ts';
import { PUT, RANGE } from '../etcd-target.ts';

type Watch = AsyncIterable<unknown> & { readonly ready: Promise<unknown>; close(): unknown };

/** The part of raftmq's client that has a counterpart in etcd. */
export type CommonClient = Locks & {
  put(key: string, value: string | Buffer, options?: { timeoutMs: number }): Promise<unknown>;
  get(key: string): Promise<unknown>;
  watch(options: { key: string }): Watch;
  close(): unknown;
};

const HEADERS = { ':method': 'POST', 'content-type': 'application/grpc', te: 'trailers' };

/** Unlike `Http2Connection`, this client has streams and TLS. The members sign their own certificates. */
export function connectEtcd(url: string): CommonClient {
  const session = connect(url, { rejectUnauthorized: false, maxSessionMemory: 1000 });
  const open = (path: string, message: Buffer): ClientHttp2Stream => {
    const stream = session.request({ ...HEADERS, ':path': path });
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(message.length, 1);
    stream.write(Buffer.concat([prefix, message]));
    return stream;
  };
  const call = async (path: string, message: Buffer): Promise<void> => {
    const response = await open(path, message).end().toArray();
    if (response.length === 0) throw new Error(`etcd rejected a call of ${path}`);
  };
  return {
    ...openEtcdLocks(call),
    put: (key, value) => call(PUT, encodeMessage(key, value)),
    get: (key) => call(RANGE, encodeMessage(key)),
    watch({ key }) {
      const stream = open('/etcdserverpb.Watch/Watch', encodeMessage(encodeMessage(key)));
      const items = stream[Symbol.asyncIterator]();
      return {
        ready: items.next(),
        [Symbol.asyncIterator]: () => items,
        close: () => stream.destroy(),
      };
    },
    close: () => session.destroy(),
  };
}
