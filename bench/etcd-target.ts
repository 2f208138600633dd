import type { OnComplete, Target } from '../lib/cli/bench/target.ts';
import { type BenchWorkload, createValue } from '../lib/cli/bench/workload.ts';
import { type Call, Http2Connection } from './http2.ts';

const PUT = '/etcdserverpb.KV/Put';
const RANGE = '/etcdserverpb.KV/Range';

/** Each connection is limited by a 64 KiB flow-control window, so the load uses several. */
const CONNECTIONS = 4;

/**
 * Opens a target that sends gRPC calls to etcd, with one write per connection for each batch.
 *
 * @param endpoint the leader's URL, `http://HOST:PORT`. Using the leader saves etcd a hop.
 * @throws {Error} if the connection fails.
 */
export async function openTarget(
  endpoint: string,
  workload: BenchWorkload,
  onComplete: OnComplete,
): Promise<Target> {
  const { hostname, port } = new URL(endpoint);
  const onReply = ({ id, path }: Call, response: Buffer | null): void => {
    onComplete(id, errorCode(path, response));
  };
  const connections = await Promise.all(
    Array.from({ length: CONNECTIONS }, () =>
      Http2Connection.open(hostname, Number(port), onReply),
    ),
  );
  const value = encodeBytesField(2, createValue(workload));
  return {
    send: (requests) => {
      const batches: Call[][] = connections.map(() => []);
      for (const { id, op, key } of requests) {
        const path = op === 'put' ? PUT : RANGE;
        const name = encodeBytesField(1, key);
        const message = op === 'put' ? Buffer.concat([name, value]) : name;
        batches[id % connections.length]?.push({ id, path, message });
      }
      for (const [i, connection] of connections.entries()) connection.send(batches[i] ?? []);
    },
    close: () => {
      for (const connection of connections) connection.close();
    },
  };
}

/** Encodes a length-delimited protobuf field. */
function encodeBytesField(field: number, content: string): Buffer {
  const bytes = Buffer.from(content);
  const length: number[] = [];
  for (let rest = bytes.length; ; rest >>>= 7) {
    length.push(rest > 0x7f ? (rest & 0x7f) | 0x80 : rest);
    if (rest <= 0x7f) break;
  }
  return Buffer.concat([Buffer.from([(field << 3) | 2, ...length]), bytes]);
}

/** Returns an error code, or null. A range response with only its header (field 1) found no key. */
function errorCode(path: string, response: Buffer | null): string | null {
  if (response === null) return 'FAILED';
  const headerEnd = 2 + (response[1] ?? 0);
  return path === RANGE && response.length <= headerEnd ? 'NOT_FOUND' : null;
}
