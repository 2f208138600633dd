import type { Context, EventOfType, Observer, Socket } from 'zeromq';
import { endpointProblem } from '../util/endpoint.ts';
import { TransportError } from '../util/errors.ts';
import { uninterrupted } from '../util/retry-eintr.ts';
import type { Reason } from './auth-metrics.ts';
import type { Access } from './authenticator.ts';
import type { Addresses } from './network.ts';
import type { Port } from './ports.ts';
import { messages } from './receive.ts';
import { BINDING, make, type SocketType } from './sockets.ts';

/** An endpoint and the setting that it comes from, for messages. */
export type NamedEndpoint = { readonly endpoint: string; readonly setting: string };

/** Where a node has one of its ports. */
export function placeOf<P extends Port>(node: Pick<Addresses, 'id' | P>, port: P): NamedEndpoint {
  return { endpoint: node[port], setting: `${port} of node ${node.id}` };
}

/** The system does not let us listen at `place`. */
export class ListenError extends TransportError {
  readonly place: NamedEndpoint;

  constructor(place: NamedEndpoint, cause: unknown) {
    const why = remedy(place, cause as NodeJS.ErrnoException);
    super(`cannot listen on ${place.endpoint} (${place.setting}): ${why}`, { cause });
    this.place = place;
  }
}

/** A sentence about an endpoint that is none, or null: ZeroMQ takes nonsense without a word. */
export function problemOf({ endpoint, setting }: NamedEndpoint): string | null {
  const problem = endpointProblem(endpoint);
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
  own: Partial<S>,
  self: Addresses,
  port: Port,
  access: Access | null,
): readonly [socket: S, close: () => Promise<void>] {
  const place = placeOf(self, port);
  const problem = problemOf(place);
  if (problem !== null) throw new TransportError(problem);
  // With keys the port is for those that have one. Both settings of ZAP are needed: without a domain nobody is asked,
  // and without `enforce` everybody may in when nobody is there to ask.
  const locked = access?.lock && {
    curveServer: true,
    curveSecretKey: access.lock.secretKey,
    zapDomain: port,
    zapEnforceDomain: true,
  };
  const socket = make(Type, context, {
    ...BINDING,
    ipv6: isIpv6(place.endpoint),
    ...own,
    ...locked,
  });
  try {
    // at once: while `bind` waits, every other call throws EBUSY
    socket.bindSync(place.endpoint);
    const ended = access?.lock ? watchStrangers(socket, port, access) : undefined;
    return [socket, () => closed(socket, ended)];
  } catch (cause) {
    socket.close();
    throw new ListenError(place, cause);
  }
}

/** What libzmq calls it when somebody comes without a key, or with one that is for another cluster. */
const REASONS: Readonly<Record<string, Reason>> = {
  ERR_ZMTP_MECHANISM_MISMATCH: 'no-key',
  ERR_ZMTP_CRYPTOGRAPHIC: 'other-cluster',
};

/** Tells of those that ZeroMQ itself sends away from a port that needs a key, before anybody is asked (admission.ts). */
async function watchStrangers(socket: Socket, port: Port, access: Access): Promise<void> {
  const events = uninterrupted(() => socket.events);
  for await (const event of messages(events, (one) => one)) {
    if (event.type === 'handshake:error:other') access.refuse(port, 'broken-off');
    if (event.type !== 'handshake:error:protocol') continue;
    const { error } = event as EventOfType<'handshake:error:protocol'>;
    access.refuse(port, REASONS[error.code ?? ''] ?? 'protocol');
  }
}

function remedy({ endpoint }: NamedEndpoint, { code, message }: NodeJS.ErrnoException): string {
  switch (code) {
    case 'EADDRINUSE':
      return `the port is in use; stop what listens there (a node or cluster that was started elsewhere? lsof -i ${/:\d+/.exec(endpoint)} tells), or give this node another port`;
    case 'EADDRNOTAVAIL':
    case 'ENODEV': // what libzmq makes of a name that it cannot look up, and of IPv6 where there is none
      return 'that address is not on this machine; give one that is, or start this node where it is';
    case 'EACCES':
      return 'this user may not listen there; give this node a port above 1023';
    default:
      return `${message}; give this node another address`;
  }
}

/**
 * Closes `socket`; resolves when ZeroMQ's own thread has let go of it, and its port is free.
 *
 * @param ended for a socket whose events are read already: when there will be no more of them.
 */
export async function closed(socket: Socket, ended?: Promise<void>): Promise<void> {
  if (socket.closed) return ended;
  const end = ended ?? lastOf(uninterrupted(() => socket.events));
  // A socket that is closed does not hold its context any more, and one that is collected tells no end.
  const needed = { context: socket.context };
  NEEDED.add(needed);
  socket.close();
  await end;
  NEEDED.delete(needed);
}

async function lastOf(events: Observer): Promise<void> {
  for await (const _ of messages(events, (event) => event));
}

const NEEDED = new Set<{ readonly context: Context }>();
