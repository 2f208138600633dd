import type { ExecutionContext } from 'ava';
import type { Dealer, Request } from 'zeromq';
import { ClientAuth } from '../../../lib/client/platform/auth.ts';
import { unpackMap } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';

export type Reply = Record<string, unknown>;

export function openSocket(
  t: ExecutionContext,
  Type: typeof Dealer | typeof Request,
  endpoint: string,
  keyFile: string | null = null,
) {
  const { credentials } = new ClientAuth({ keys: keyFile }).strategyFor(endpoint);
  const socket = new Type({ linger: 0, receiveTimeout: 60_000, ...credentials });
  socket.connect(endpoint);
  t.teardown(() => socket.close());
  const unread: Buffer[] = [];
  const send = (...requests: object[]) => socket.send(requests.map((request) => pack(request)));
  const receive = async (): Promise<Reply> => {
    if (unread.length === 0) unread.push(...(await socket.receive()));
    return unpackMap(unread.shift() as Buffer) as Reply;
  };
  return { send, receive, call: (request: object) => send(request).then(receive) };
}

/** Parks takes on the node of `socket`. The reply to the status shows that they have arrived. */
export async function park(socket: ReturnType<typeof openSocket>, queue: string, leases: number[]) {
  // A node that has not applied a lease yet would log its take, and park it again behind the others.
  await socket.call({ id: 0, op: 'get', key: 'mark' });
  const takes = leases.map((lease, i) => ({ id: i + 1, op: 'queue.take', queue, lease }));
  await socket.send(...takes.map((take) => ({ ...take, wait: 60_000 })));
  const { id } = await socket.call({ id: 0, op: 'status' });
  if (id !== 0) throw new Error(`take ${id} did not wait`);
}
