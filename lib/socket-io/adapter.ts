import {
  Adapter,
  type BroadcastOptions,
  ClusterAdapterWithHeartbeat,
  type ClusterMessage,
  type ClusterResponse,
  MessageType,
  type Room,
} from 'socket.io-adapter';
import type { Channel } from '../client/client.ts';
import { Link } from './link.ts';

/** The methods of Socket.IO's default adapter, which reach only the sockets of this replica. */
const LOCAL = Adapter.prototype;

/** The part of Socket.IO's class `Namespace` that the adapter uses. */
export type Namespace = {
  readonly name: string;
  readonly adapter?: unknown;
  use(middleware: (socket: unknown, next: () => void) => void): unknown;
};

/**
 * The adapter of one namespace. Its base class waits until a call is published before it applies the
 * call to the local sockets, which may have changed rooms by then. This class applies it at once.
 */
export class ChannelAdapter extends ClusterAdapterWithHeartbeat {
  readonly #link: Link;
  #closed: Promise<void> | null = null;

  constructor(namespace: Namespace, channel: Channel, onError: (error: unknown) => void) {
    // The link reports absent replicas, because the base class would also count the time of an outage.
    super(namespace, { heartbeatTimeout: Infinity });
    // Socket.IO does not close an adapter that it replaces.
    if (namespace.adapter instanceof ChannelAdapter) void namespace.adapter.close();
    this.#link = new Link(channel, this.uid, {
      onMessage: (message) => this.onMessage(message as ClusterMessage),
      // A lost message may have announced a replica, so this asks all of them to announce themselves.
      onGap: () => super.init(),
      // The others must not wait for the responses of a replica that receives no requests.
      onEnd: () => void this.close(),
      onError,
    });
    // A dynamic namespace gets its adapter with its first socket, which must not miss events once it is connected.
    namespace.use((_socket, next) => void this.#link.opened.then(next));
    super.init();
  }

  /** The constructor does this work, because older versions of Socket.IO never call `init`. */
  override init(): void {}

  override close(): Promise<void> {
    if (this.#closed === null) {
      super.close();
      this.#closed = this.#link.close();
    }
    return this.#closed;
  }

  // These methods are not async, so that the caller gets the exceptions of the parser and of listeners.
  override broadcast(packet: unknown, options: BroadcastOptions): Promise<void> {
    this.#forward(MessageType.BROADCAST, options, { packet });
    return Promise.resolve(LOCAL.broadcast.call(this, packet, options));
  }

  override addSockets(options: BroadcastOptions, rooms: Room[]): Promise<void> {
    this.#forward(MessageType.SOCKETS_JOIN, options, { rooms });
    return Promise.resolve(LOCAL.addSockets.call(this, options, rooms));
  }

  override delSockets(options: BroadcastOptions, rooms: Room[]): Promise<void> {
    this.#forward(MessageType.SOCKETS_LEAVE, options, { rooms });
    return Promise.resolve(LOCAL.delSockets.call(this, options, rooms));
  }

  override disconnectSockets(options: BroadcastOptions, close: boolean): Promise<void> {
    this.#forward(MessageType.DISCONNECT_SOCKETS, options, { close });
    return Promise.resolve(LOCAL.disconnectSockets.call(this, options, close));
  }

  #forward(
    type: MessageType,
    { rooms, except = new Set(), flags }: BroadcastOptions,
    data: object,
  ): void {
    if (flags?.local) return;
    const opts = { rooms: [...rooms], except: [...except], flags };
    this.publish({ type, data: { ...data, opts } } as ClusterMessage);
  }

  /** `fetchSockets` and broadcasts with acknowledgements wait for this many replicas. */
  override async serverCount(): Promise<number> {
    await this.#link.waitForReplicas();
    return super.serverCount();
  }

  override fetchSockets(options: BroadcastOptions): Promise<unknown[]> {
    return options.flags?.local
      ? LOCAL.fetchSockets.call(this, options)
      : super.fetchSockets(options);
  }

  override async serverSideEmit(packet: unknown[]): Promise<void> {
    const wait = typeof packet.at(-1) === 'function' ? this.#link.waitForReplicas() : null;
    if (wait !== null) await wait;
    return super.serverSideEmit(packet);
  }

  override onMessage(message: ClusterMessage): void {
    if (message.type !== MessageType.BROADCAST || message.data.requestId !== undefined)
      return super.onMessage(message);
    // With `connectionStateRecovery`, the base class would append an offset to the event's arguments.
    super.onMessage({ type: MessageType.HEARTBEAT, uid: message.uid, nsp: message.nsp });
    const { rooms, except, flags } = message.data.opts;
    const options = { rooms: new Set(rooms), except: new Set(except), flags };
    LOCAL.broadcast.call(this, message.data.packet, options);
  }

  /** The offset is empty, because messages are not stored. */
  protected async doPublish(message: ClusterMessage): Promise<string> {
    this.#link.send(message);
    return '';
  }

  /** The other replicas ignore a response to a request that they did not make. */
  protected async doPublishResponse(_requester: string, response: ClusterResponse): Promise<void> {
    this.#link.send(response);
  }
}
