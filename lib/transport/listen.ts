import type { Context, EventOfType, Observer, Socket } from 'zeromq';
import { applyListenHost, replaceHost, validateEndpoint } from '../util/endpoint.ts';
import { TransportError } from '../util/errors.ts';
import { describeDnsServer, lookUpAddresses, parseHostName } from '../util/hosts.ts';
import type { Logger } from '../util/logger.ts';
import { retryOnEintr } from '../util/retry-eintr.ts';
import type { AuthFailureReason } from './auth-metrics.ts';
import type { Authenticator } from './authenticator.ts';
import { createSocket, type SocketType } from './create-socket.ts';
import { ListenError, type NamedEndpoint } from './listen-error.ts';
import type { NodeEndpoints } from './network.ts';
import { PORTS, type Port } from './ports.ts';
import { receiveMessages } from './receive.ts';
import { LISTENER_OPTIONS } from './sockets.ts';

const SLOW_LOOKUP_MS = 2000;

export function namedEndpoint<P extends Port>(
  node: Pick<NodeEndpoints, 'id' | P>,
  port: P,
): NamedEndpoint {
  return { endpoint: node[port], setting: `${port} of node ${node.id}` };
}

/** Returns the address to bind for an advertised endpoint, given the setting `listen.host`. */
export function toBindAddress(advertised: NamedEndpoint, listenHost = ''): NamedEndpoint {
  const endpoint = applyListenHost(advertised.endpoint, listenHost);
  if (endpoint === advertised.endpoint) return advertised;
  return { endpoint, setting: `listen.host and ${advertised.setting}` };
}

/**
 * Returns an error message for an invalid endpoint, or null. ZeroMQ accepts some of them silently.
 */
export function validateNamedEndpoint({ endpoint, setting }: NamedEndpoint): string | null {
  const problem = validateEndpoint(endpoint);
  return problem === null ? null : `${setting}: ${problem}`;
}

/** Returns whether the host of an endpoint is a literal IPv6 address. */
export function isIpv6(endpoint: string): boolean {
  return endpoint.startsWith('tcp://[');
}

/**
 * Binds a socket to one of this node's ports. Returns the socket and a function that closes it,
 * which resolves when ZeroMQ has released the port.
 *
 * @param options socket options in addition to LISTENER_OPTIONS.
 * @throws {ListenError} with the endpoint, the setting and a remedy if the bind fails.
 * @throws {TransportError} if the endpoint is invalid.
 */
export function listenAt<S extends Socket>(
  Type: SocketType<S>,
  context: Context,
  options: Partial<S>,
  self: NodeEndpoints,
  port: Port,
  authenticator: Authenticator | null,
): readonly [socket: S, close: () => Promise<void>] {
  const advertised = namedEndpoint(self, port);
  const problem = validateNamedEndpoint(advertised);
  if (problem !== null) throw new TransportError(problem);
  const address = toBindAddress(advertised, self.listenHost);
  // Both ZAP options are required. Without a domain, libzmq does not consult the ZAP handler.
  // Without `zapEnforceDomain`, it accepts every connection while no handler is running.
  const curveOptions = authenticator?.serverKeyPair && {
    curveServer: true,
    curveSecretKey: authenticator.serverKeyPair.secretKey,
    zapDomain: port,
    zapEnforceDomain: true,
  };
  const socket = createSocket(Type, context, {
    ...LISTENER_OPTIONS,
    ...options,
    ...curveOptions,
  });
  try {
    const hostname = parseHostName(address.endpoint) ?? '';
    const endpoint = replaceHost(address.endpoint, self.addresses?.get(hostname) ?? '');
    socket.ipv6 = isIpv6(endpoint) || hostname === '*';
    // Every other call would throw EBUSY while an asynchronous `bind` is pending.
    socket.bindSync(endpoint);
    const eventsEnded = authenticator?.serverKeyPair
      ? reportFailedHandshakes(socket, port, authenticator)
      : undefined;
    return [socket, () => closeSocket(socket, eventsEnded)];
  } catch (cause) {
    socket.close();
    throw new ListenError(address, cause);
  }
}

/** Resolves the host names that a node binds. ZeroMQ would block the thread until DNS answers. */
export async function resolveListeners(
  self: NodeEndpoints,
  logger: Logger,
): Promise<NodeEndpoints> {
  const addresses = new Map<string, string>();
  for (const port of PORTS) {
    const address = toBindAddress(namedEndpoint(self, port), self.listenHost);
    const name = parseHostName(address.endpoint);
    if (!name || name === '*' || addresses.has(name)) continue;
    const fields = {
      endpoint: address.endpoint,
      reason: `${describeDnsServer()} is slow or silent`,
    };
    const timer = setTimeout(() => logger.warn('listen.waiting', fields), SLOW_LOOKUP_MS);
    const [first = ''] = await lookUpAddresses(name)
      .catch((cause: unknown) => Promise.reject(new ListenError(address, cause)))
      .finally(() => clearTimeout(timer));
    addresses.set(name, first);
  }
  return { ...self, addresses };
}

/** Maps libzmq's handshake error codes to failure reasons. Any other code means `protocol`. */
const REASONS_BY_ERROR_CODE: Readonly<Record<string, AuthFailureReason>> = {
  ERR_ZMTP_MECHANISM_MISMATCH: 'no-key',
  ERR_ZMTP_CRYPTOGRAPHIC: 'other-cluster',
};

/** Reports the handshakes that libzmq rejects before it consults the ConnectionGate. */
async function reportFailedHandshakes(
  socket: Socket,
  port: Port,
  authenticator: Authenticator,
): Promise<void> {
  const events = retryOnEintr(() => socket.events);
  for await (const event of receiveMessages(events, (event) => event)) {
    if (event.type === 'handshake:error:other') authenticator.reportRejection(port, 'broken-off');
    if (event.type !== 'handshake:error:protocol') continue;
    const { error } = event as EventOfType<'handshake:error:protocol'>;
    authenticator.reportRejection(port, REASONS_BY_ERROR_CODE[error.code ?? ''] ?? 'protocol');
  }
}

/**
 * Closes `socket`, and resolves when ZeroMQ has released it and its port is free.
 *
 * @param eventsEnded a promise for the end of the socket's event stream. Pass it if that stream
 * already has a reader, because a second reader is not allowed.
 */
export async function closeSocket(socket: Socket, eventsEnded?: Promise<void>): Promise<void> {
  if (socket.closed) return eventsEnded;
  const end = eventsEnded ?? drainEvents(retryOnEintr(() => socket.events));
  // A closed socket no longer references its context. If the context were garbage collected, the
  // socket's event stream would never end.
  const reference = { context: socket.context };
  CLOSING_CONTEXTS.add(reference);
  socket.close();
  await end;
  CLOSING_CONTEXTS.delete(reference);
}

async function drainEvents(events: Observer): Promise<void> {
  for await (const _ of receiveMessages(events, (event) => event));
}

const CLOSING_CONTEXTS = new Set<{ readonly context: Context }>();
