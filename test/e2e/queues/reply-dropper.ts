import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { ExecutionContext } from 'ava';

/** Starts a proxy in front of a node's client port that can discard the node's replies. */
export async function startReplyDropper(t: ExecutionContext, endpoint: string) {
  const sockets = new Set<Socket>();
  let [target, isDropping] = [endpoint, false];
  const server = createServer((client) => {
    const node = connect(Number(new URL(target).port), '127.0.0.1');
    client.pipe(node);
    node.on('data', (bytes) => isDropping || client.write(bytes));
    for (const socket of [client, node]) {
      sockets.add(socket);
      // A killed node resets its connections, and `close` follows the error.
      socket.on('error', () => {});
      socket.on('close', () => [client.destroy(), node.destroy(), sockets.delete(socket)]);
    }
  });
  const disconnect = (): void => {
    for (const socket of sockets) socket.destroy();
  };
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => {
    server.close();
    disconnect();
  });
  return {
    endpoint: `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`,
    dropReplies(): void {
      isDropping = true;
    },
    /** Closes all connections. New ones go to `next`, and get their replies. */
    switchTo(next: string): void {
      disconnect();
      [target, isDropping] = [next, false];
    },
  };
}
