import type { Context } from 'zeromq';
import { scanMap } from '../protocol/msgpack/scan.ts';
import { MESSAGE_DEPTH_MAX, valueEnd } from '../protocol/msgpack/walk.ts';
import type { Authenticator, Principal } from './authenticator.ts';
import { listenAt } from './listen.ts';
import { countReceived } from './minor-collections.ts';
import type { ClientMessage, ClientRoute, Network, NodeEndpoints } from './network.ts';
import { receiveMessages } from './receive.ts';
import { ReplyQueues, type ReplyQueuesOptions } from './reply-queues.ts';
import { clientPortOptions, LINGER_MS, type NetworkLimits, NotifyingRouter } from './sockets.ts';

type ClientPortOptions = ReplyQueuesOptions & {
  readonly self: NodeEndpoints;
  readonly limits: NetworkLimits;
  readonly authenticator: Authenticator | null;
};

/**
 * Opens the ROUTER socket that receives client requests and sends the replies.
 * @throws {TransportError} if the port cannot be bound.
 */
export function openClientPort(context: Context, options: ClientPortOptions) {
  const { self, limits, authenticator } = options;
  const [socket, close] = listenAt(
    NotifyingRouter,
    context,
    clientPortOptions(limits),
    self,
    'client',
    authenticator,
  );
  const replies = new ReplyQueues(socket, options);
  return {
    fromClients: receiveMessages(socket, (frames) => {
      countReceived(frames);
      const message = readClientMessage(frames);
      if (message !== null) replies.onMessage(message.client);
      if (message === null || !authenticator?.serverKeyPair) return message;
      const client = new AuthenticatedRoute(message.client, authenticator);
      return { client, frames: message.frames };
    }),
    toClient: (client, frames) => replies.send(client, frames),
    isSlowClient: (client, unsentBytes, resultBytes) =>
      replies.isSlow(client, unsentBytes, resultBytes),
    close: async () => {
      const deadline = performance.now() + LINGER_MS;
      await replies.flush(deadline);
      if (!socket.closed) socket.linger = Math.max(0, Math.ceil(deadline - performance.now()));
      await close();
    },
  } satisfies Pick<Network, 'fromClients' | 'toClient' | 'isSlowClient' | 'close'>;
}

/** Looks up the principal on each use, because a key can be revoked while a request waits. */
class AuthenticatedRoute implements ClientRoute {
  readonly route: Buffer;
  readonly envelope: readonly Buffer[];
  readonly #authenticator: Authenticator;

  constructor({ route, envelope }: ClientRoute, authenticator: Authenticator) {
    this.route = route;
    this.envelope = envelope;
    this.#authenticator = authenticator;
  }

  get principal(): Principal {
    return this.#authenticator.findPrincipal(this.route);
  }

  get address(): string {
    return this.#authenticator.findAddress(this.route);
  }
}

/** Splits a message into its routing ID, optional envelope and request frames. */
function readClientMessage(received: Buffer[]): ClientMessage | null {
  const firstRequest = findFirstRequest(received);
  if (received.length <= firstRequest) return null;
  const envelope = firstRequest === 1 ? NO_ENVELOPE : received.slice(1, firstRequest);
  return {
    client: { route: received[0] as Buffer, envelope },
    frames: received.slice(firstRequest),
  };
}

const NO_ENVELOPE: readonly Buffer[] = [];

/**
 * Returns the index of the first request frame, which follows the empty delimiter frame if there is
 * one. An empty frame that comes last or follows a request is not a delimiter, and is later
 * rejected as a malformed request.
 */
function findFirstRequest(received: readonly Buffer[]): number {
  const emptyIndex = received.findIndex((frame, index) => index > 0 && frame.length === 0);
  if (emptyIndex === -1 || emptyIndex === received.length - 1) return 1;
  return received.slice(1, emptyIndex).some(isRequest) ? 1 : emptyIndex + 1;
}

function isRequest(frame: Buffer): boolean {
  const fields = scanMap(frame.subarray(0, Math.max(0, valueEnd(frame, 0, MESSAGE_DEPTH_MAX))));
  return typeof fields !== 'string' && fields.has('op');
}
