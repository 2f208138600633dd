import { BenchError } from '../lib/cli/bench/errors.ts';
import { Http2Connection } from './http2.ts';

export type EtcdCalls = { call(path: string, message: Buffer): Promise<void>; close(): void };

/** Opens a connection for gRPC calls whose responses matter only as a sign of success. */
export async function connectEtcdCalls(endpoint: string): Promise<EtcdCalls> {
  const waiting = new Map<number, (response: Buffer | null) => void>();
  const connection = await Http2Connection.open(endpoint, ({ id }, response) =>
    waiting.get(id)?.(response),
  );
  let nextId = 0;
  const call = async (path: string, message: Buffer): Promise<void> => {
    const id = nextId++;
    const response = await new Promise<Buffer | null>((resolve) => {
      waiting.set(id, resolve);
      connection.send([{ id, path, message }]);
    });
    waiting.delete(id);
    if (response === null) throw new BenchError(`etcd rejected a call of ${path}`);
  };
  return { call, close: () => connection.close() };
}
