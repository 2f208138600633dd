import type { Context, EventOfType, Observer, Socket } from 'zeromq';
import { validateEndpoint } from '../util/endpoint.ts';
import { TransportError } from '../util/errors.ts';
import { retryOnEintr } from '../util/retry-eintr.ts';
import type { AuthFailureReason } from './auth-metrics.ts';
import type { Authenticator } from './authenticator.ts';
import type { NodeEndpoints } from './network.ts';
import type { Port } from './ports.ts';
import { receiveMessages } from './receive.ts';
import { createSocket, LISTENER_OPTIONS, type SocketType } from './sockets.ts';

/** An endpoint and the setting that it comes from, for messages. */
export type NamedEndpoint = { readonly endpoint: string; readonly setting: string };

/** Where a node has one of its ports. */
export function namedEndpoint<P extends Port>(
  node: Pick<NodeEndpoints, 'id' | P>,
  port: P,
): NamedEndpoint {
  return { endpoint: node[port], setting: `${port} of node ${node.id}` };
}

/** The system does not let us listen at `place`. */
export class ListenError extends TransportError {
  readonly address: NamedEndpoint;

  constructor(address: NamedEndpoint, cause: unknown) {
    const detail = describeBindError(address, cause as NodeJS.ErrnoException);
    super(`cannot listen on ${address.endpoint} (${address.setting}): ${detail}`, { cause });
    this.address = address;
  }
}

/** A sentence about an endpoint that is none, or null: ZeroMQ takes nonsense without a word. */
export function validateNamedEndpoint({ endpoint, setting }: NamedEndpoint): string | null {
  const problem = validateEndpoint(endpoint);
  return problem === null ? null : `${setting}: ${problem}`;
}

/** IPv6 is for addresses only: a name is looked up as IPv4, wherever it stands. */
export function isIpv6(endpoint: string): boolean {
  return endpoint.startsWith('tcp://[');
}

/**
 * A socket that listens at one of the ports of this node, and what closes it: that resolves when ZeroMQ's own thread
 * has let go of it.
 *
 * @param own options that it has besides those of all that listen.
 * @throws {ListenError} naming endpoint, setting and remedy; {TransportError} if the endpoint is none.
 */
export function listenAt<S extends Socket>(
  Type: SocketType<S>,
  context: Context,
  options: Partial<S>,
  self: NodeEndpoints,
  port: Port,
  authenticator: Authenticator | null,
): readonly [socket: S, close: () => Promise<void>] {
  const address = namedEndpoint(self, port);
  const problem = validateNamedEndpoint(address);
  if (problem !== null) throw new TransportError(problem);
  // With keys the port is for those that have one. Both settings of ZAP are needed: without a domain nobody is asked,
  // and without `enforce` everybody may in when nobody is there to ask.
  const curveOptions = authenticator?.serverKeyPair && {
    curveServer: true,
    curveSecretKey: authenticator.serverKeyPair.secretKey,
    zapDomain: port,
    zapEnforceDomain: true,
  };
  const socket = createSocket(Type, context, {
    ...LISTENER_OPTIONS,
    ipv6: isIpv6(address.endpoint),
    ...options,
    ...curveOptions,
  });
  try {
    // at once: while `bind` waits, every other call throws EBUSY
    socket.bindSync(address.endpoint);
    const ended = authenticator?.serverKeyPair
      ? reportFailedHandshakes(socket, port, authenticator)
      : undefined;
    return [socket, () => closeSocket(socket, ended)];
  } catch (cause) {
    socket.close();
    throw new ListenError(address, cause);
  }
}

/** What libzmq calls it when somebody comes without a key, or with one that is for another cluster. */
const REASONS: Readonly<Record<string, AuthFailureReason>> = {
  ERR_ZMTP_MECHANISM_MISMATCH: 'no-key',
  ERR_ZMTP_CRYPTOGRAPHIC: 'other-cluster',
};

/** Tells of those that ZeroMQ itself sends away from a port that needs a key, before anybody is asked (admission.ts). */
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
    authenticator.reportRejection(port, REASONS[error.code ?? ''] ?? 'protocol');
  }
}

function describeBindError(
  { endpoint }: NamedEndpoint,
  { code, message }: NodeJS.ErrnoException,
): string {
  switch (code) {
    case 'EADDRINUSE':
      return (
        'the port is in use; stop the process that listens on it (possibly another node; find it ' +
        `with lsof -i ${/:\d+/.exec(endpoint)}), or give this node another port`
      );
    case 'EADDRNOTAVAIL':
    case 'ENODEV': // what libzmq makes of a name that it cannot look up, and of IPv6 where there is none
      return 'the address is not local; use an address of this host, or start the node on the host that has it';
    case 'EACCES':
      return 'permission denied; give this node a port above 1023';
    default:
      return `${message}; give this node another address`;
  }
}

/**
 * Closes `socket`; resolves when ZeroMQ's own thread has let go of it, and its port is free.
 *
 * @param ended for a socket whose events are read already: when there will be no more of them.
 */
export async function closeSocket(socket: Socket, ended?: Promise<void>): Promise<void> {
  if (socket.closed) return ended;
  const end = ended ?? drainEvents(retryOnEintr(() => socket.events));
  // A socket that is closed does not hold its context any more, and one that is collected tells no end.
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
