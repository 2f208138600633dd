import type { Dealer, Subscriber } from 'zeromq';
import {
  Dial,
  type DialOptions,
  type DialStrategy,
  HANDSHAKE_TIMEOUT_MS,
} from '../../transport/dial.ts';
import { HostResolver } from '../../util/hosts.ts';
import { warn } from '../common/warning.ts';
import { openSocket } from './open-socket.ts';

const HOST_RESOLVER = new HostResolver();

/**
 * Dead nodes are detected with TCP keepalive. ZeroMQ heartbeats are not used, because they make
 * libzmq 4.3.5 abort a node when a client dies while the node is not reading from it.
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

/** An endpoint, and the CURVE options for its next socket. Those are empty for plaintext. */
export type DialTarget = DialStrategy & {
  readonly endpoint: string;
  readonly credentials: Partial<
    Record<'curveServerKey' | 'curvePublicKey' | 'curveSecretKey', string>
  >;
};

type DialCallbacks<S> = Pick<
  DialOptions<S>,
  'onStateChange' | 'onMessage' | 'onConnectFailure' | 'addressCheckMs'
>;

/**
 * Opens a self-reconnecting client connection to a node.
 * @param prepare Configures each new socket before it connects.
 */
export function dial<S extends Dealer | Subscriber>(
  strategy: DialTarget,
  type: 'Dealer' | 'Subscriber',
  options: Partial<S>,
  callbacks: DialCallbacks<S>,
  prepare = (_: S): void => {},
): Dial<S> {
  const { endpoint } = strategy;
  return new Dial<S>({
    ...callbacks,
    endpoint,
    strategy,
    hosts: HOST_RESOLVER,
    onError: warn,
    createSocket: () => {
      const common = { ...SOCKET_OPTIONS, ...strategy.credentials, ipv6: endpoint.includes('[') };
      const socket = openSocket<S>(type, { ...common, ...options });
      prepare(socket);
      return socket;
    },
  });
}
