import { Context, type Dealer, type Socket, type SocketOptions, type Subscriber } from 'zeromq';
import { Dial, type DialOptions, HANDSHAKE_TIMEOUT_MS } from '../transport/dial.ts';
import { createSocket } from '../transport/sockets.ts';
import { HostResolver } from '../util/hosts.ts';
import type { ClientDialStrategy } from './auth.ts';
import { warn } from './warning.ts';

/** That of all clients of this thread: the one that zeromq.js brings ends at 1023 sockets. */
let context: Context | null = null;

const HOSTS = new HostResolver(3);

/**
 * The kernel finds nodes that vanish without a word. With heartbeats of ZeroMQ, libzmq 4.3.5 aborts
 * a node that does not read from a client which dies.
 */
const SOCKET_OPTIONS = {
  linger: 0,
  connectTimeout: 2000,
  handshakeInterval: HANDSHAKE_TIMEOUT_MS,
  tcpKeepalive: 1,
  tcpKeepaliveIdle: 15,
  tcpKeepaliveInterval: 5,
  tcpKeepaliveCount: 3,
  tcpMaxRetransmitTimeout: 5000,
} as const;

type DialCallbacks<S> = Pick<DialOptions<S>, 'onStateChange' | 'onMessage' | 'onConnectFailure'>;

/** A connection of a client to a node. @param prepare a socket that is new. */
export function dial<S extends Dealer | Subscriber>(
  strategy: ClientDialStrategy,
  Type: new (options: SocketOptions<Socket>) => S,
  options: Partial<S>,
  callbacks: DialCallbacks<S>,
  prepare = (_: S): void => {},
): Dial<S> {
  const { endpoint } = strategy;
  context ??= new Context({ blocky: false, maxSockets: 65_535 });
  const shared = context;
  // without it a name could stand for an address where nobody binds
  const ipv6 = endpoint.includes('[');
  return new Dial<S>({
    ...callbacks,
    endpoint,
    strategy,
    hosts: HOSTS,
    onError: warn,
    createSocket: () => {
      const socketOptions = { ...SOCKET_OPTIONS, ...strategy.credentials, ...options, ipv6 };
      const socket = createSocket<S>(Type, shared, socketOptions);
      prepare(socket);
      return socket;
    },
  });
}
