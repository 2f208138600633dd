import type { BenchRequest, OnComplete, Target } from '../lib/cli/bench/target.ts';
import { type BenchWorkload, createValue, keyName } from '../lib/cli/bench/workload.ts';
import { groupByConnection } from './connections.ts';
import { type Call, Http2Connection } from './http2.ts';

export const PUT = '/etcdserverpb.KV/Put';
export const RANGE = '/etcdserverpb.KV/Range';
const TXN = '/etcdserverpb.KV/Txn';
const PATHS = { put: PUT, get: RANGE, txn: TXN } as const;
/** The start of a `Compare` message that tests a value for equality. */
const COMPARE_VALUE = Buffer.from([0x10, 3]);

/** Each connection is limited by a 64 KiB flow-control window, so the default is several. */
const CONNECTIONS = 4;

/**
 * Opens a target that sends gRPC calls to etcd, with one write per connection for each batch.
 *
 * @param endpoint the leader's URL, with `http` or `https`. Using the leader saves etcd a hop.
 * @throws {Error} if the connection fails.
 */
export async function openTarget(
  endpoint: string,
  workload: BenchWorkload,
  onComplete: OnComplete,
): Promise<Target> {
  const onReply = ({ id, path }: Call, response: Buffer | null): void => {
    onComplete(id, errorCode(path, response));
  };
  const connections = await Promise.all(
    Array.from({ length: workload.connections ?? CONNECTIONS }, () =>
      Http2Connection.open(endpoint, onReply),
    ),
  );
  const value = encodeBytesField(2, createValue(workload));
  const comparison = [
    COMPARE_VALUE,
    encodeBytesField(3, keyName(0)),
    encodeBytesField(7, createValue(workload)),
  ];
  const condition = encodeBytesField(1, Buffer.concat(comparison));
  const toCall = ({ id, op, key }: BenchRequest): Call => {
    let message = encodeBytesField(1, key);
    if (op !== 'get') message = Buffer.concat([message, value]);
    if (op === 'txn') {
      message = Buffer.concat([condition, encodeBytesField(2, encodeBytesField(2, message))]);
    }
    return { id, path: PATHS[op], message };
  };
  return {
    send: (requests) => {
      for (const [connection, batch] of groupByConnection(requests, connections)) {
        connection.send(batch.map(toCall));
      }
    },
    close: () => {
      for (const connection of connections) connection.close();
    },
  };
}

/** Encodes a length-delimited protobuf field. */
export function encodeBytesField(field: number, content: string | Buffer): Buffer {
  const bytes = typeof content === 'string' ? Buffer.from(content) : content;
  return Buffer.concat([Buffer.from([(field << 3) | 2, ...encodeVarint(bytes.length)]), bytes]);
}

export function encodeVarint(value: number): readonly number[] {
  return value < 0x80
    ? [value]
    : [0x80 + (value % 0x80), ...encodeVarint(Math.floor(value / 0x80))];
}

/** Returns an error code, or null. Every response starts with its header, which is field 1. */
function errorCode(path: string, response: Buffer | null): string | null {
  if (response === null) return 'FAILED';
  const headerEnd = 2 + (response[1] ?? 0);
  if (path === TXN && response[headerEnd] !== 0x10) return 'CONDITION_FAILED';
  return path === RANGE && response.length <= headerEnd ? 'NOT_FOUND' : null;
}
